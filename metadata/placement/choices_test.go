package placement

import (
	"slices"
	"strings"
	"testing"
)

func TestMasterGoesToADrainedNodeOnlyForItsOwnClient(t *testing.T) {
	for _, c := range []struct{ nodes, client, want string }{
		{"a! b* c~ d:5", "x", "d"},
		{"a! b* c~ d:5", "a", "d"},
		{"a! b* c~ d:5", "b", "d"},
		{"a! b* c~ d:5", "c", "c"},
		{"a:2 b:1 c:1", "x", "b"},
	} {
		if got, _ := Master(Rule{}, MinMasters, c.client, 0, nodes(c.nodes)); got != c.want {
			t.Errorf("among %s, for a client of %s: the master is %s, want %s", c.nodes, c.client, got, c.want)
		}
	}
}

func TestOfEqualFreshCopiesTheLastByNameIsDropped(t *testing.T) {
	_, drop := Adjust(Rule{Mode: ModeExactly, Count: 2}, "a", copies("a+ c. b. d."), nodes("a b c d"))
	if !slices.Equal(drop, []string{"d", "c"}) {
		t.Errorf("dropped %v, want d and c", drop)
	}
}

func TestMasterStaysUntilAListedNodeIsSynchronised(t *testing.T) {
	if to, ok := MoveTo(Rule{Mode: ModeNodes, Nodes: []string{"b", "c"}}, "a", copies("a+ b- c/ d+")); ok {
		t.Errorf("the master moves to %s", to)
	}
}

func TestMoveKeepsZonesUnlessItCrowdsOne(t *testing.T) {
	for _, c := range []struct {
		from, to string
		keeps    bool
	}{{"a1", "a3", true}, {"a1", "b2", true}, {"b1", "d1", true}, {"b1", "c2", false}, {"b1", "a3", false}} {
		if got := KeepsZones(held("a1 a2 b1 c1"), c.from, c.to, zoned("a1 a2 a3 b1 b2 c1 c2 d1")); got != c.keeps {
			t.Errorf("from %s to %s: %t, want %t", c.from, c.to, got, c.keeps)
		}
	}
}

func TestOnlyAMirrorInTheViewOfACrowdedZoneIsMisplaced(t *testing.T) {
	exactly := Rule{Mode: ModeExactly, Count: 3}
	joining := held("a1 a2 a3")
	joining[1].InView = false
	for name, c := range map[string]struct {
		rule        Rule
		copies      []Copy
		nodes, from string
	}{
		"crowded":           {exactly, held("a1 a2 b1"), "a1 a2 b1 c1", "a2"},
		"not in the view":   {exactly, joining, "a1 a2 a3 b1", "a3"},
		"one copy more":     {exactly, held("a1 a2 b1"), "a1 a2 b1 b2", ""},
		"no free node":      {exactly, held("a1 a2 a3"), "a1 a2 a3", ""},
		"nodes are by name": {Rule{Mode: ModeNodes}, held("a1 a2 b1"), "a1 a2 b1 c1", ""},
	} {
		if from, _, ok := Misplaced(c.rule, "a1", c.copies, zoned(c.nodes)); from != c.from || ok != (c.from != "") {
			t.Errorf("%s: misplaced is %q (%t), want %q", name, from, ok, c.from)
		}
	}
}

func TestFullSeatsGoOnlyToAZoneWithTwoVotersFewer(t *testing.T) {
	all := zoned("a1 a2 a3 b1 b2 c1 c2")
	all[6].Up = false
	for _, c := range []struct {
		voters string
		seats  int
		want   string
	}{{"a1 a2 b1", 5, "c1 b2 a3"}, {"a1 a2 b1", 3, "c1"}, {"a1 b1 c1", 3, ""}, {"a1 a2 a3 b1", 3, ""}} {
		if got := strings.Join(Candidates(strings.Fields(c.voters), c.seats, all), " "); got != c.want {
			t.Errorf("with the voters %s and %d seats the candidates are %q, want %q", c.voters, c.seats, got, c.want)
		}
	}
}

func TestVoterThatIsDownGivesUpItsSeatFirst(t *testing.T) {
	if got := SurplusVoter([]string{"a", "b", "c", "d"}, "a", nodes("a! b! c d")); got != "b" {
		t.Errorf("%s gives up its seat, want b", got)
	}
}
