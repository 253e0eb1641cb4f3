package policy

import (
	"github.com/dlclark/regexp2"
)

// This file keeps old policies working. The first releases compiled patterns in regexp2's own dialect, which is .NET's, and so accepted
// some that PCRE refuses.

// legacyMatcher compiles a pattern as those releases did, and returns nil if they would have refused it.
func legacyMatcher(pattern string) *Matcher {
	re, err := regexp2.Compile(pattern, regexp2.None)
	if err != nil {
		return nil
	}
	re.MatchTimeout = MatchTimeout
	return &Matcher{pattern: pattern, re: re}
}

// StoredMatcher is NewMatcher for a pattern in the metadata. A pattern that only an older version could have accepted keeps its old
// meaning, because a policy that does not compile would stop all declarations in its virtual host.
func StoredMatcher(pattern string) (*Matcher, error) {
	m, err := NewMatcher(pattern)
	if err != nil {
		if legacy := legacyMatcher(pattern); legacy != nil {
			return legacy, nil
		}
	}
	return m, err
}
