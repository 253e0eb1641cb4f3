package pcre

import (
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/dlclark/regexp2"
)

const recorded = "testdata/erlang.txt"

// subjects are the names that each pattern is tried on.
var subjects = []string{
	"", "a", "A", "b", "ab", "aB", "aa", "aab", "abab", "ba", "abc", "a.b", "axb", "a b", "a-b", "a_b", "a]", "[a]", "a\n", "\n", "a\nb", "\r\n", "\v",
	"job42", "job:]", "orders_in", "amq.gen-1", "1", "8", "é", "É", "café", "日本", "\xe9", "\xc9", "\xa0", "a{,2}", "<a>", "\\", "\x01", "-", "^",
}

// answer is "error", or a digit for each subject: 1 if the pattern matches.
func answer(t *testing.T, pattern string) (string, error) {
	t.Helper()
	translation, err := Translate(pattern)
	if err != nil {
		return "error", err
	}
	re, err := regexp2.Compile(translation.Expression, regexp2.None)
	if err != nil {
		t.Fatalf("%q became %q: %v", pattern, translation.Expression, err)
	}
	var out strings.Builder
	for _, s := range subjects {
		ok, _ := re.MatchRunes(Subject(s)) // it has no time limit
		out.WriteString(map[bool]string{false: "0", true: "1"}[ok])
	}
	return out.String(), nil
}

// recordedAnswers returns the patterns of the file, and Erlang's answers.
func recordedAnswers(t *testing.T) (patterns, answers []string) {
	t.Helper()
	text, err := os.ReadFile(recorded)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		pattern, want, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		patterns, answers = append(patterns, pattern), append(answers, want)
	}
	return patterns, answers
}

func TestRecordedAnswers(t *testing.T) {
	patterns, answers := recordedAnswers(t)
	for i, pattern := range patterns {
		got, err := answer(t, pattern)
		if fault, ok := err.(*Error); ok {
			got = "error " + fault.Text + " " + strconv.Itoa(fault.Offset)
		}
		if got != answers[i] {
			t.Errorf("%s\n got %s\nwant %s", pattern, got, answers[i])
		}
	}
}

func TestWhatCannotBeExpressedIsRefused(t *testing.T) {
	for _, pattern := range []string{`(a(?R)?)`, `(a)(?1)`, `(?|(a)|(b))`, `(?(?=a)a|b)`, `a(*SKIP)b`, `(*UTF8)a`, `\X`, `(?C1)`, "a\x00b", `(?J)a`, `(?X)a`} {
		if _, err := Translate(pattern); err == nil || !strings.Contains(err.Error(), "is not supported") {
			t.Errorf("%q: got %v, want a refusal", pattern, err)
		}
	}
	if _, err := Translate(strings.Repeat("(", 1<<20)); err == nil || !strings.Contains(err.Error(), "too deeply nested") {
		t.Errorf("deep nesting: %v", err)
	}
}

func FuzzTranslate(f *testing.F) {
	f.Add(`^(?<n>a|[[:digit:]\Qx\E-]){1,2}+\k<n>$`)
	f.Fuzz(func(t *testing.T, pattern string) {
		if translation, err := Translate(pattern); err == nil {
			if _, err := regexp2.Compile(translation.Expression, regexp2.None); err != nil {
				t.Errorf("%q became %q: %v", pattern, translation.Expression, err)
			}
		}
	})
}
