package policy

import (
	"strings"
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

func TestDialectChange(t *testing.T) {
	names := []string{"job42", "café", "orders"}
	for pattern, want := range map[string]struct {
		change string
		flag   bool
	}{
		`^(?!amq\.).*`:      {"", false},
		`^café$`:            {"", false},
		`^job[[:digit:]]+$`: {`it matches "job42"`, true},
		`^x[[:digit:]]+$`:   {"has a construct", true},
		`^\w+$`:             {`it does not match "café"`, false},
		`^\Qa\E`:            {"", true},
		`(?<=o+)r`:          {"PCRE refuses it", false},
	} {
		got := DialectChange(pattern, names)
		if !strings.Contains(got, want.change) || (got == "") != (want.change == "") || NeedsPCRE(pattern) != want.flag {
			t.Errorf("%s: got %q and %v, want %+v", pattern, got, NeedsPCRE(pattern), want)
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
