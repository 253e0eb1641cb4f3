package policy

import (
	"errors"
	"runtime"
	"strings"
	"testing"
)

func TestPatternsKeepNoLargeStacks(t *testing.T) {
	live := func() int64 {
		runtime.GC()
		var stats runtime.MemStats
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc)
	}
	matchers := make([]*Matcher, 10)
	for i := range matchers {
		var err error
		if matchers[i], err = NewMatcher("^(?:" + strings.Repeat("()", 100) + "a)*$"); err != nil {
			t.Fatal(err)
		}
	}
	before := live()
	for _, m := range matchers {
		if ok, err := m.Match(strings.Repeat("a", 255)); !ok && !errors.Is(err, ErrTimeout) { // a busy machine may run out of time
			t.Fatalf("no match: %v", err)
		}
	}
	if kept := live() - before; kept > 1<<20 {
		t.Errorf("ten patterns keep %d bytes after a match", kept)
	}
	if _, err := matchers[0].Match(strings.Repeat("a", 7000)); err == nil || !strings.Contains(err.Error(), "too much memory") {
		t.Errorf("a long subject got %v", err)
	}
}

func TestGroupsInLookaheadsAreMatched(t *testing.T) {
	for _, pattern := range []string{
		`^((?!(amq\.)+).)*$`, `^((?!(\w+\.)*tmp).)*$`, `^((?=(\w+\.)*\w+$)\w+\.?)+$`, `^((?!(\w|\.)*tmp).)*$`,
	} {
		m, err := NewMatcher(pattern)
		if err != nil {
			t.Fatalf("%s: %v", pattern, err)
		}
		if ok, err := m.Match(strings.Repeat("name.", 50) + "names"); !ok {
			t.Errorf("%s does not match: %v", pattern, err)
		}
	}
}

func TestMemoryIsBoundedByTheNameThatIsMatched(t *testing.T) {
	for _, pattern := range []string{`(?:(?:()){4000}.)*`, `(?:(?=(?:(?=(.)*).)*).)*`} {
		m, err := NewMatcher(pattern)
		if err != nil {
			t.Fatalf("%s: %v", pattern, err)
		}
		if ok, err := m.Match("abc"); !ok {
			t.Errorf("%s does not match a short name: %v", pattern, err)
		}
		if _, err := m.Match(strings.Repeat("a", 255)); !errors.Is(err, ErrTimeout) || !strings.Contains(err.Error(), "too much memory") {
			t.Errorf("%s on a long name: %v", pattern, err)
		}
	}
}
