package pcre

import (
	"fmt"
	"strings"
	"testing"
)

// The figures are those of docs/reference/limits.md.
func TestPatternsAtTheirLimits(t *testing.T) {
	for most, pattern := range map[int]func(n int) string{
		250:   func(n int) string { return strings.Repeat("(", n) + strings.Repeat(")", n) },
		65535: func(n int) string { return fmt.Sprintf("a{%d}", n) },
		32:    func(n int) string { return "(?<" + strings.Repeat("n", n) + ">a)" },
	} {
		if _, err := Translate(pattern(most)); err != nil {
			t.Errorf("%.40s: %v", pattern(most), err)
		}
		if _, err := Translate(pattern(most + 1)); err == nil {
			t.Errorf("%.40s is accepted", pattern(most+1))
		}
	}
}
