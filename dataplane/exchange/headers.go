package exchange

import (
	"cmp"
	"math"
	"slices"
	"strings"
)

// headersRule is a binding of a headers exchange: x-match all (default), any, all-with-x, any-with-x. Arguments that begin
// with "x-" count only in the -with-x forms.
type headersRule struct {
	any    bool
	fields []field
	to     target
	serial uint64     // orders the rules of an exchange by their age
	keys   []fieldKey // under which headersIndex lists the rule
}

type field struct {
	name  string
	value any
}

// newHeadersRule makes the rule for a binding.
func newHeadersRule(b Binding) *headersRule {
	r := &headersRule{to: b.target()}
	match, _ := b.Args["x-match"].(string)
	r.any = strings.HasPrefix(match, "any")
	withX := strings.HasSuffix(match, "-with-x")
	for _, name := range sortedKeys(b.Args) {
		if name == "x-match" || strings.HasPrefix(name, "x-") && !withX {
			continue
		}
		r.fields = append(r.fields, field{name, b.Args[name]})
	}
	return r
}

// matches reports whether the headers satisfy the rule. A field with the value nil only requires that the header exists.
func (r *headersRule) matches(headers map[string]any) bool {
	for _, f := range r.fields {
		v, there := headers[f.name]
		ok := there && (f.value == nil || equal(f.value, v))
		if ok && r.any {
			return true
		}
		if !ok && !r.any {
			return false
		}
	}
	return !r.any
}

// fieldKey stands for a header in headersIndex. Values that are equal have the same key, but different values may share one too.
type fieldKey struct {
	kind   fieldKind
	name   string
	text   string
	number float64
}

type fieldKind uint8

const (
	noField  fieldKind = iota // the key of the rules that every message matches
	anyValue                  // the rule only asks for the header, or for a value that is neither text nor number
	textValue
	numberValue
)

func keyOf(name string, value any) fieldKey {
	switch v := value.(type) {
	case string:
		return fieldKey{kind: textValue, name: name, text: v}
	case []byte:
		return fieldKey{kind: textValue, name: name, text: string(v)}
	}
	number, isNumber := float(value)
	if bits, negative, isInteger := integer(value); isInteger && negative {
		number, isNumber = float64(int64(bits)), true
	} else if isInteger {
		number, isNumber = float64(bits), true
	}
	if isNumber && !math.IsNaN(number) { // a map would never find NaN again
		return fieldKey{kind: numberValue, name: name, number: number}
	}
	return fieldKey{kind: anyValue, name: name}
}

// headersIndex holds the rules of a headers exchange, and finds the few that a message may match. Each list is sorted by serial.
type headersIndex struct {
	all     []*headersRule
	byID    map[bindingID]*headersRule
	byField map[fieldKey][]*headersRule
	serial  uint64
}

// add adds a rule. A rule that needs any of its fields is listed under each. A rule that needs all is listed only under the field that
// the fewest rules share so far.
func (x *headersIndex) add(id bindingID, r *headersRule) {
	if x.byID == nil {
		x.byID, x.byField = map[bindingID]*headersRule{}, map[fieldKey][]*headersRule{}
	}
	for _, f := range r.fields {
		r.keys = append(r.keys, keyOf(f.name, f.value))
	}
	switch {
	case r.any:
	case len(r.keys) == 0:
		r.keys = []fieldKey{{kind: noField}}
	default:
		r.keys = []fieldKey{slices.MinFunc(r.keys, func(a, b fieldKey) int { return cmp.Compare(len(x.byField[a]), len(x.byField[b])) })}
	}
	x.serial++
	r.serial, x.byID[id], x.all = x.serial, r, append(x.all, r)
	for _, key := range r.keys {
		x.byField[key] = append(x.byField[key], r)
	}
}

// remove removes a rule that add has added.
func (x *headersIndex) remove(id bindingID) {
	r := x.byID[id]
	without := func(rules []*headersRule) []*headersRule {
		i, _ := slices.BinarySearchFunc(rules, r, bySerial)
		return slices.Delete(rules, i, i+1)
	}
	delete(x.byID, id)
	x.all = without(x.all)
	for _, key := range r.keys {
		x.byField[key] = without(x.byField[key])
		if len(x.byField[key]) == 0 {
			delete(x.byField, key)
		}
	}
}

func bySerial(a, b *headersRule) int { return cmp.Compare(a.serial, b.serial) }

// candidates returns the rules that s.headers may match, oldest first. A rule may be listed twice. The result is valid until the next call.
func (x *headersIndex) candidates(s *Scratch) []*headersRule {
	if len(x.all) <= 2*len(s.headers) { // trying every rule takes fewer lookups
		return x.all
	}
	s.rules = append(s.rules[:0], x.byField[fieldKey{kind: noField}]...)
	for name, value := range s.headers {
		s.rules = append(s.rules, x.byField[fieldKey{kind: anyValue, name: name}]...)
		if key := keyOf(name, value); key.kind != anyValue {
			s.rules = append(s.rules, x.byField[key]...)
		}
	}
	slices.SortFunc(s.rules, bySerial)
	return s.rules
}
