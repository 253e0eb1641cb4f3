package policy

import (
	"testing"
)

func TestPatternsArePCRE(t *testing.T) {
	for pattern, name := range map[string]string{`^job[[:digit:]]+$`: "job42", `^orders\_in$`: "orders_in", `^\Qa.b\E$`: "a.b", `^caf..$`: "café"} {
		m, err := NewMatcher(pattern)
		if err != nil {
			t.Fatal(err)
		}
		if ok, err := m.Match(name); !ok || err != nil {
			t.Errorf("%s on %q: got %v, %v; want a match", pattern, name, ok, err)
		}
	}
}

func TestStoredPatternThatPCRERefusesKeepsWorking(t *testing.T) {
	const pattern = `(?<=o+)r`
	if _, err := NewMatcher(pattern); err == nil {
		t.Error("a new pattern was accepted that PCRE refuses")
	}
	m, err := StoredMatcher(pattern)
	if err != nil {
		t.Fatal(err)
	}
	if ok, err := m.Match("orders"); !ok || err != nil {
		t.Errorf("got %v, %v; want a match", ok, err)
	}
}
