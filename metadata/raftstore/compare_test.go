package raftstore

import (
	"slices"
	"testing"
)

func TestOutvoted(t *testing.T) {
	h := func(pairs ...any) map[uint64][]byte {
		m := map[uint64][]byte{}
		for i := 0; i < len(pairs); i += 2 {
			m[uint64(pairs[i].(int))] = []byte(pairs[i+1].(string))
		}
		return m
	}
	for name, c := range map[string]struct {
		states map[string]map[uint64][]byte
		odd    []string
		index  uint64
	}{
		"all agree":              {map[string]map[uint64][]byte{"a": h(1, "x", 2, "y"), "b": h(2, "y"), "c": h(1, "x")}, nil, 0},
		"no index in common":     {map[string]map[uint64][]byte{"a": h(1, "x"), "b": h(2, "y")}, nil, 0},
		"one differs":            {map[string]map[uint64][]byte{"a": h(5, "x"), "b": h(5, "y"), "c": h(5, "x")}, []string{"b"}, 5},
		"two, and nobody else":   {map[string]map[uint64][]byte{"a": h(5, "x"), "b": h(5, "y")}, nil, 5},
		"three, three states":    {map[string]map[uint64][]byte{"a": h(5, "x"), "b": h(5, "y"), "c": h(5, "z")}, nil, 5},
		"the newest one decides": {map[string]map[uint64][]byte{"a": h(5, "x", 9, "x"), "b": h(5, "y", 9, "x"), "c": h(5, "y", 9, "z")}, []string{"c"}, 9},
	} {
		if odd, index := findDivergentNodes(c.states); index != c.index || !slices.Equal(odd, c.odd) {
			t.Errorf("%s: %v at %d, want %v at %d", name, odd, index, c.odd, c.index)
		}
	}
}
