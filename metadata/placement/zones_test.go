package placement

import (
	"slices"
	"strings"
	"testing"
)

// zoned are nodes that are up, whose zones are the first letters of their names.
func zoned(names string) (nodes []Node) {
	for name := range strings.FieldsSeq(names) {
		nodes = append(nodes, Node{Name: name, Up: true, Zone: name[:1]})
	}
	return nodes
}

// held are synchronised copies, the oldest first.
func held(names string) (copies []Copy) {
	for i, name := range strings.Fields(names) {
		copies = append(copies, Copy{Node: name, InView: true, Synchronised: true, JoinIndex: uint64(i + 1)})
	}
	return copies
}

func TestCopiesSpreadOverZones(t *testing.T) {
	nodes, exactly := zoned("a1 a2 b1 b2 c1 c2"), func(n int) Rule { return Rule{Mode: ModeExactly, Count: n} }
	if got := Mirrors(exactly(4), "a2", nodes); !slices.Equal(got, []string{"b1", "c1", "a1"}) {
		t.Errorf("mirrors on %v, want b1 c1 a1", got)
	}
	if _, drop := Adjust(exactly(3), "a1", held("a1 a2 b1 b2 c1"), nodes); !slices.Equal(drop, []string{"b2", "a2"}) {
		t.Errorf("a smaller rule drops %v, want b2 a2", drop)
	}
	if got, _ := StandIn(append(held("a1 b1"), Copy{Node: "c1", Away: true}), nodes); got != "c2" {
		t.Errorf("%s stands in for c1, want c2", got)
	}
	for copies, want := range map[string]string{"a1 a2": "a2 b1", "a1 b1 b2": "b1 c1", "a1 b1 c1": "", "a1 a2 b1 c1": ""} {
		got := ""
		if from, to, ok := Misplaced(exactly(len(held(copies))), "a1", held(copies), nodes); ok {
			got = from + " " + to
		}
		if got != want {
			t.Errorf("copies on %s: the move is %q, want %q", copies, got, want)
		}
	}
	if KeepsZones(held("a1 b1"), "b1", "a2", nodes) || !KeepsZones(held("a1 b1"), "b1", "c1", nodes) {
		t.Error("b1 may move to c1, and not to a2")
	}
}

func TestReseat(t *testing.T) {
	nodes := zoned("a1 a2 b1 b2 c1 c2")
	for ring, want := range map[string]string{"a1 b1 c1 a2 b2 c2": "b1 b2 c1 c2", "a1 b1 b2 a2": "", "a1 b1 c1": "", "b1 a1 b2 a2": "b1 b2"} {
		if got := strings.Join(Reseat(strings.Fields(ring), "a1", nodes), " "); got != want {
			t.Errorf("ring %s: %q enter again, want %q", ring, got, want)
		}
	}
}

func TestVotersSpreadOverZones(t *testing.T) {
	nodes := zoned("a1 a2 a3 b1 b2 c1")
	for voters, want := range map[string]string{"a1 b1": "c1 a2 a3 b2", "a1 a2 b1": "c1", "a1 b1 c1": ""} {
		if got := strings.Join(Candidates(strings.Fields(voters), 3, nodes), " "); got != want {
			t.Errorf("voters %s: the candidates are %q, want %q", voters, got, want)
		}
	}
	if got := SurplusVoter([]string{"a1", "a2", "b1", "c1"}, "a2", nodes); got != "a1" {
		t.Errorf("%s gives up its vote, want a1", got)
	}
}
