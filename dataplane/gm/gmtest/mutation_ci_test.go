//go:build ci

package gmtest

import (
	"os"
	"strings"
	"testing"
)

// TestMutations proves that the checkers can fail: each broken rule is noticed at its seed, and the true rules pass there.
func TestMutations(t *testing.T) {
	doc, err := os.ReadFile("doc.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range mutations {
		if l := line(m.rule.String(), m.text, m.seed, m.sees); !strings.Contains(string(doc), l+"\n") {
			t.Errorf("the package documentation lacks the line\n%s", l)
		}
		if m.seed == 0 {
			continue
		}
		_, err := Run(m.seed, Options{Mutation: m.rule})
		v, ok := err.(Violation)
		if !ok || v.Rule != m.sees {
			t.Errorf("%v: seed %d shows %v, want a violation of %s", m.rule, m.seed, err, m.sees)
		}
		if _, err := Run(m.seed, Options{}); err != nil {
			t.Errorf("seed %d without mutation: %v", m.seed, err)
		}
	}
}
