package policy

import (
	"testing"

	"warren/metadata/base/must"
)

func TestRequiredPrefixExcludesNoNameThatMatches(t *testing.T) {
	for _, c := range []struct{ pattern, prefix, matching string }{
		{`^jobs-12$`, "jobs-1", "jobs-12"},
		{`^jobs?`, "job", "job"},
		{`^jobs(?#comment)*`, "job", "job"},
		{`^ab(?i)c`, "a", "abC"},
		{`^jobs|mail`, "", "email"},
		{"^jobs\n|mail", "", "email"},
		{`(?i)^jobs`, "", "JOBS"},
		{`jobs`, "", "my-jobs"},
	} {
		m, err := NewMatcher(c.pattern)
		must.Succeed(t, err)
		if matches, _ := m.Match(c.matching); !matches || m.prefix != c.prefix {
			t.Errorf("%q has the prefix %q, and matches %q: %t", c.pattern, m.prefix, c.matching, matches)
		}
	}
}
