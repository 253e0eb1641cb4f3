package simulation

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestExceptionsAreDocumented(t *testing.T) {
	for _, e := range exceptions {
		page, err := os.ReadFile(filepath.Join("..", "..", "docs", e.page))
		must(t, err)
		if !strings.Contains(strings.Join(strings.Fields(string(page)), " "), e.limit) {
			t.Errorf("the checks let pass that %s, but docs/%s does not say: %s", e.passes, e.page, e.limit)
		}
	}
}

func checkStrict(t *testing.T) {
	if strict != "" && !slices.ContainsFunc(exceptions, func(e *exception) bool { return e.name == strict }) {
		t.Fatalf("STRICT names %q, which is no exception of exceptions.go", strict)
	}
}
