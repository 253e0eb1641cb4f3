package policy

import (
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/dlclark/regexp2"
)

// Versions without state.FeaturePatterns read patterns in regexp2's own dialect, which is .NET's.

// legacyMatcher compiles a pattern as those versions do; nil: they refuse it.
func legacyMatcher(pattern string) *Matcher {
	re, err := regexp2.Compile(pattern, regexp2.None)
	if err != nil {
		return nil
	}
	re.MatchTimeout = MatchTimeout
	return &Matcher{pattern: pattern, re: re}
}

// StoredMatcher is NewMatcher for a pattern in the metadata. One that only an older version could have accepted keeps
// the meaning that it had there: a policy that does not compile would stop all declarations in its virtual host.
func StoredMatcher(pattern string) (*Matcher, error) {
	m, err := NewMatcher(pattern)
	if err != nil {
		if legacy := legacyMatcher(pattern); legacy != nil {
			return legacy, nil
		}
	}
	return m, err
}

// NeedsPCRE reports whether an older version would refuse a valid pattern, or read it in another way.
func NeedsPCRE(pattern string) bool {
	_, dialect, fault := compilePattern(pattern)
	return fault == nil && (dialect || legacyMatcher(pattern) == nil)
}

// DialectChange says how a pattern that an older version has stored differs in PCRE; "" if it does not. names are those
// that the pattern is applied to.
func DialectChange(pattern string, names []string) string {
	legacy := legacyMatcher(pattern)
	now, dialect, fault := compilePattern(pattern)
	switch {
	case legacy == nil:
		return ""
	case fault != nil:
		return fmt.Sprintf("PCRE refuses it (%v); it keeps its meaning, but cannot be set again", fault)
	}
	for _, name := range names {
		if !dialect && !strings.ContainsFunc(name, func(r rune) bool { return r >= utf8.RuneSelf }) {
			continue // the dialects agree on ASCII
		}
		was, errWas := legacy.Match(name)
		is, errIs := now.Match(name)
		switch {
		case errWas != nil || errIs != nil:
			return "it takes too long to compare"
		case is && !was:
			return fmt.Sprintf("it matches %q, which it did not", name)
		case was && !is:
			return fmt.Sprintf("it does not match %q, which it did", name)
		}
	}
	if dialect {
		return "it has a construct that older versions read in another way, such as [[:digit:]]"
	}
	return ""
}
