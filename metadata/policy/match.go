package policy

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/dlclark/regexp2"

	"warren/metadata/base/pcre"
)

// MatchTimeout limits one match, in nanoseconds. A pattern that backtracks for longer is refused.
const MatchTimeout = 50_000_000

// matchTries is how often a match is tried. MatchTimeout counts elapsed time, so on a busy machine it may expire before the match has run
// at all.
const matchTries = 3

// maxRetainedFrames is the largest backtracking stack that a Matcher retains after a match.
const maxRetainedFrames = 1 << 12

// ErrTimeout: matching a name took longer than MatchTimeout, each time.
var ErrTimeout = errors.New("policy: the pattern takes too long to match")

// memoryError reports a match that was not started because it could take too much memory. It counts as ErrTimeout, since callers treat both
// alike.
type memoryError struct {
	pattern string
	length  int
}

func (e memoryError) Error() string {
	return fmt.Sprintf("policy: the pattern %q takes too much memory on %d bytes", e.pattern, e.length)
}

func (memoryError) Unwrap() error { return ErrTimeout }

// Matcher is a compiled pattern. It may be used by several goroutines at once.
type Matcher struct {
	pattern string
	re      *regexp2.Regexp
	prefix  string // see requiredPrefix
	// onBytes: re matches the bytes of a name, not its characters.
	onBytes bool
	// translation is zero for a pattern that an older version has stored in regexp2's own dialect (legacyMatcher).
	translation pcre.Translation
}

// NewMatcher compiles a pattern with the meaning that it has in PCRE; it is searched in the name, not anchored. The error is a
// *ValidationError with PCRE's words.
func NewMatcher(pattern string) (*Matcher, error) {
	m, fault := compilePattern(pattern)
	if fault != nil {
		return nil, patternError(fault.Text, fault.Offset)
	}
	return m, nil
}

func compilePattern(pattern string) (*Matcher, *pcre.Error) {
	translation, err := pcre.Translate(pattern)
	if fault, ok := errors.AsType[*pcre.Error](err); ok {
		return nil, fault
	}
	re, err := regexp2.Compile(translation.Expression, regexp2.None)
	if err != nil {
		return nil, &pcre.Error{Text: "the pattern is not supported"}
	}
	re.MatchTimeout = MatchTimeout
	return &Matcher{pattern: pattern, re: re, prefix: requiredPrefix(pattern), onBytes: true, translation: translation}, nil
}

// plainStart finds the plain characters after a leading ^ in a pattern without alternatives. The last one is left out, because a quantifier
// may follow it.
var plainStart = regexp.MustCompile(`^\^([\w-]*)[\w-][^|]*$`)

// requiredPrefix returns a text with which every name that matches a pattern begins. A site with a policy for each queue has thousands of
// such patterns, and comparing the prefix is much cheaper than running one.
func requiredPrefix(pattern string) string {
	if found := plainStart.FindStringSubmatch(pattern); found != nil {
		return found[1]
	}
	return ""
}

// Match says whether the pattern is found in the name. ErrTimeout if that takes too long, or could take too much memory.
func (m *Matcher) Match(name string) (bool, error) {
	if !strings.HasPrefix(name, m.prefix) {
		return false, nil
	}
	frames := m.translation.Frames(len(name)) // an estimate of the size of the backtracking stack
	if !pcre.FitsMemoryLimit(frames) {
		return false, memoryError{m.pattern, len(name)}
	}
	re := m.re
	if frames > maxRetainedFrames {
		re = m.throwawayRegexp()
	}
	subject := m.subject(name)
	for range matchTries {
		if ok, err := re.MatchRunes(subject); err == nil {
			return ok, nil
		}
	}
	return false, fmt.Errorf("%w: %q on %q", ErrTimeout, m.pattern, name)
}

// throwawayRegexp compiles a throwaway copy of the pattern for one match that needs a large stack, because a regexp2.Regexp keeps its stacks as
// long as it lives.
func (m *Matcher) throwawayRegexp() *regexp2.Regexp {
	re := regexp2.MustCompile(m.translation.Expression, regexp2.None) // it was compiled before
	re.MatchTimeout = MatchTimeout
	return re
}

const patternText = "pattern should be regular expression but is invalid: "

// patternError words an error of the regular expression compiler as RabbitMQ prints PCRE's: {"text",Offset}, broken after
// 80 columns as Erlang's ~p does.
func patternError(text string, offset int) error {
	tuple := fmt.Sprintf("{%s,%d}", quote(text), offset)
	if len(patternText)+len(tuple) > 80 {
		tuple = fmt.Sprintf("{%s,\n%*s%d}", quote(text), len(patternText)+1, "", offset)
	}
	return validationErrorf("%s", patternText+tuple)
}

// Rule is a policy as Choose sees it.
type Rule struct {
	Name     string
	Matcher  *Matcher
	ApplyTo  ApplyTo
	Priority int64
}

// Sort brings rules into the order in which Choose tries them: highest priority first, ties by name.
func Sort(rules []Rule) {
	sortRules(rules)
}

// Choose is the first of the sorted rules that applies to the kind (ApplyToExchanges, ApplyToClassic or ApplyToQuorum) and matches the
// name (metadata.md, Effective policy). ok is false if none does. ErrTimeout names the rule that took too long.
func Choose(rules []Rule, kind ApplyTo, name string) (chosen string, ok bool, err error) {
	for _, r := range rules {
		if !r.ApplyTo.fits(kind) {
			continue
		}
		hit, err := r.Matcher.Match(name)
		if err != nil {
			return "", false, fmt.Errorf("policy '%s': %w", r.Name, err)
		}
		if hit {
			return r.Name, true, nil
		}
	}
	return "", false, nil
}

// subject converts a name into the runes that the compiled pattern expects; see onBytes.
func (m *Matcher) subject(name string) []rune {
	if m.onBytes {
		return pcre.Subject(name)
	}
	return []rune(name)
}
