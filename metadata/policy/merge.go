package policy

import (
	"sort"
	"strings"
)

func sortRules(rules []Rule) {
	sort.Slice(rules, func(i, j int) bool {
		if rules[i].Priority != rules[j].Priority {
			return rules[i].Priority > rules[j].Priority
		}
		return rules[i].Name < rules[j].Name
	})
}

// Merge lays an operator policy's definition over a policy's definition, key by key, as RabbitMQ does. If both set a limit, the smaller
// wins. For ha-mode, the mode that mirrors most wins. For ha-params, the larger integer wins, an integer beats a list, and the longer list
// wins. For other keys the operator's value wins, unless settings says that the larger does.
func Merge(user, operator Definition) Definition {
	if len(operator) == 0 {
		return user
	}
	out := make(Definition, 0, len(user)+len(operator))
	for _, e := range user {
		if o, ok := operator.Raw(e.Key); ok {
			e.Value = mergeValue(e.Key, user, operator, e.Value, o)
		}
		out = append(out, e)
	}
	for _, e := range operator {
		if _, ok := user.Raw(e.Key); !ok {
			out = append(out, e)
		}
	}
	sort.Slice(out, func(i, j int) bool { return out[i].Key < out[j].Key })
	return out
}

// mergeValue chooses between the user's value u and the operator's value o, both JSON, for a key that both definitions set.
func mergeValue(key string, user, operator Definition, u, o string) string {
	if rule := settings[key].operator; rule == smallerWins || rule == largerWins {
		un, _ := user.Int(key)
		on, _ := operator.Int(key)
		// A negative limit means no limit, and the conversion to uint64 makes it the largest.
		if rule == smallerWins && uint64(un) < uint64(on) || rule == largerWins && un > on {
			return u
		}
		return o
	}
	switch key {
	case "ha-mode":
		// The modes are listed from the one that mirrors least to the one that mirrors most, so a mode's offset is its rank.
		rank := func(v string) int { return strings.Index(`"nodes" "exactly" "all"`, v) }
		if rank(u) > rank(o) {
			return u
		}
	case "ha-params":
		un, uInt := user.Int(key)
		on, oInt := operator.Int(key)
		ul, _ := user.Strings(key)
		ol, _ := operator.Strings(key)
		switch {
		case uInt && oInt && un > on, uInt && !oInt, !uInt && !oInt && len(ul) > len(ol):
			return u
		}
	}
	return o
}
