package policy

import (
	"encoding/json"
	"slices"
)

// LimitValue is one member of a limits definition.
type LimitValue struct {
	Name  string
	Value int64
}

// ParseLimits reads a JSON object of limits (max-connections, …) with whole numbers as values. known lists the valid names. what is
// RabbitMQ's name for the object in error texts ("limits", "user-limits"). The error is ErrJSON or a *ValidationError.
func ParseLimits(text, what string, known ...string) ([]LimitValue, error) {
	v, err := decode(text)
	if err != nil {
		return nil, ErrJSON
	}
	object, ok := v.(map[string]any)
	if !ok {
		return nil, validationErrorf("%s should be an object, actually was %s", what, formatErlang(v))
	}
	var out []LimitValue
	var unknown []decodedEntry
	for _, name := range sortedKeys(object) {
		if !slices.Contains(known, name) {
			unknown = append(unknown, decodedEntry{name, object[name]})
			continue
		}
		n, err := whole(object[name])
		if err != nil {
			return nil, validationErrorf("%s should be a number, actually was %s", name, formatErlang(object[name]))
		}
		out = append(out, LimitValue{name, n})
	}
	if len(unknown) > 0 {
		return nil, validationErrorf("Unrecognised terms %s in %s", erlangPairs(unknown), what)
	}
	return out, nil
}

func whole(v any) (int64, error) {
	n, _ := v.(json.Number)
	return n.Int64()
}

func sortedKeys(m map[string]any) []string {
	names := make([]string, 0, len(m))
	for name := range m {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

// CompactJSON returns a JSON text without spaces and with sorted keys, or ErrJSON if the text is not JSON.
func CompactJSON(text string) (string, error) {
	v, err := decode(text)
	if err != nil {
		return "", ErrJSON
	}
	return encodeCompact(v), nil
}

// PatternFault returns the error in a pattern, in PCRE's words, and its offset. ok is false if the pattern is valid.
func PatternFault(pattern string) (text string, offset int, ok bool) {
	_, fault := compilePattern(pattern)
	if fault == nil {
		return "", 0, false
	}
	return fault.Text, fault.Offset, true
}
