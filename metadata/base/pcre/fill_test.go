package pcre_test

import (
	"testing"

	"warren/metadata/base/pcre"
	"warren/metadata/policy"
)

func TestFilledValueMatchesOnlyItself(t *testing.T) {
	for _, tc := range []struct{ pattern, value, own, other string }{
		{`^{v}$`, "ann.lee", "ann.lee", "ann-lee"},
		{`^{v}$`, "a|.*", "a|.*", "b"},
		{`^{v}$`, `CORP\dan`, `CORP\dan`, "CORP1an"},
		{`^{v}$`, "zoë(", "zoë(", "zoe("},
		{`^{v}$`, "{v}", "{v}", "v"},
		{`^\Q{v}.\E.$`, `a.\E.*`, `a.\E.*.x`, `a.\E.*xx`},
		{`^\\Q{v}$`, "a.", `\Qa.`, `\Qab`},
		{`^[{v}]$`, "a-z", "-", "m"},
		{`(?x) ^ {v} $`, "a b#c", "a b#c", "ab"},
		{`^\{v}$`, "d", "{v}", "1"},
	} {
		filled := pcre.Fill(tc.pattern, map[string]string{"{v}": tc.value})
		m, err := policy.NewMatcher(filled)
		if err != nil {
			t.Fatalf("%s: %v", filled, err)
		}
		own, _ := m.Match(tc.own)
		other, _ := m.Match(tc.other)
		if !own || other {
			t.Errorf("%s matches %q: %t, and %q: %t", filled, tc.own, own, tc.other, other)
		}
	}
}
