package mastership

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"warren/metadata/state"
)

// diskFacts names the fields of Disk for the table of TestEnter.
var diskFacts = []string{"found", "unwritten", "messages", "intact", "synchronised", "known-losses"}

// everyDisk calls f with each combination of facts that a store can show. A store is never both found and unwritten.
func everyDisk(f func(d Disk, facts map[string]bool)) {
	for bits := range 1 << len(diskFacts) {
		facts := map[string]bool{}
		for i, name := range diskFacts {
			facts[name], facts["!"+name] = bits>>i&1 == 1, bits>>i&1 == 0
		}
		if !facts["found"] || !facts["unwritten"] {
			f(Disk{facts["found"], facts["unwritten"], facts["messages"], facts["intact"], facts["synchronised"], facts["known-losses"], 1}, facts)
		}
	}
}

func describeEntry(e Entry) string {
	text := [...]string{Stay: "stay", Offer: "offer", Compete: "compete", ReportDamage: "report"}[e.Step]
	if r := e.Report; r != nil {
		for i, set := range []bool{r.Unwritten, r.Written, r.UnlessLast} {
			if set {
				text += []string{" unwritten", " written", " unless-last"}[i]
			}
		}
	}
	return text
}

// TestEnter is the table of all cases for the joining copy b. In each situation, the first rule whose facts hold gives the decision.
func TestEnter(t *testing.T) {
	type rule struct{ facts, want string }
	a, b := state.NodeIncarnation{Node: "a", Incarnation: 1}, state.NodeIncarnation{Node: "b", Incarnation: 1}
	type nodes = []state.NodeIncarnation
	// These rules end each situation in which b vouches for a queue that is down.
	damaged := []rule{
		{"found synchronised", "compete"},
		{"found messages known-losses", "report written unless-last"},
		{"found known-losses", "report unless-last"},
		{"messages", "report written"},
		{"", "report"},
	}
	for _, s := range []struct {
		name   string
		record state.Queue
		rules  []rule
	}{
		{"the queue runs", state.Queue{Status: state.QueueRunning, Master: "a"}, []rule{{"", "offer"}}},
		{"the record names b master", state.Queue{Status: state.QueueRunning, Master: "b"}, []rule{{"", "stay"}}},
		{"the master is no member", state.Queue{Status: state.QueueRunning, Master: "x"}, []rule{{"", "stay"}}},
		{
			"the queue runs, and b is in its reserve", state.Queue{Status: state.QueueRunning, Master: "a", Reserve: nodes{b}},
			[]rule{{"found intact", "offer"}, {"", "report"}},
		},
		{"b does not vouch", state.Queue{Status: state.QueueDown, LastSynchronised: nodes{a}}, []rule{{"", "stay"}}},
		{
			"b alone vouches", state.Queue{Status: state.QueueDown, LastSynchronised: nodes{b}},
			append([]rule{{"unwritten synchronised", "compete"}}, damaged...),
		},
		{
			"a and b vouch", state.Queue{Status: state.QueueDown, LastSynchronised: nodes{a, b}},
			append([]rule{{"unwritten messages", "report unwritten written"}, {"unwritten", "report unwritten"}}, damaged...),
		},
		{
			"a vouches, and b is in the reserve", state.Queue{Status: state.QueueDown, LastSynchronised: nodes{a}, Reserve: nodes{b}},
			append([]rule{{"unwritten messages", "report unwritten written"}, {"unwritten", "report unwritten"}}, damaged...),
		},
		{
			"b has reported that it is unwritten", state.Queue{Status: state.QueueDown, LastSynchronised: nodes{a, b}, Unwritten: nodes{b}},
			append([]rule{{"unwritten", "stay"}}, damaged...),
		},
		{
			"both have reported that", state.Queue{Status: state.QueueDown, LastSynchronised: nodes{a, b}, Unwritten: nodes{a, b}},
			append([]rule{{"unwritten synchronised", "compete"}}, damaged...),
		},
		{"b alone vouches, and a copy has had messages", state.Queue{Status: state.QueueDown, LastSynchronised: nodes{b}, Written: true}, damaged},
	} {
		q := s.record
		q.ID, q.Members = 7, []state.Member{up("a", 1), {Node: "b", Incarnation: 1, JoinIndex: 5, State: state.MemberJoining}}
		applied := map[rule]bool{}
		everyDisk(func(d Disk, facts map[string]bool) {
			got := Enter(&q, "b", d)
			if r := got.Report; r != nil && (r.Queue != 7 || r.Node != "b" || r.Incarnation != 1 || r.JoinIndex != 5) {
				t.Errorf("%s: the report %+v is not about b's copy", s.name, r)
			}
		rules:
			for _, r := range s.rules {
				for fact := range strings.FieldsSeq(r.facts) {
					if !facts[fact] {
						continue rules
					}
				}
				if applied[r] = true; describeEntry(got) != r.want {
					t.Errorf("%s, with %+v: %q, want %q", s.name, d, describeEntry(got), r.want)
				}
				return
			}
			t.Errorf("%s: no rule covers %+v", s.name, d)
		})
		if len(applied) != len(s.rules) {
			t.Errorf("%s: only these rules were reached: %v", s.name, applied)
		}
	}
}

// TestLeaveView is the table of all cases for the failed copy a. A member is written as its node, with * if it is synchronised, ? if it is
// joining, - if it is away, and + if it belongs to a later incarnation.
func TestLeaveView(t *testing.T) {
	for _, c := range []struct{ master, members, want string }{
		{"b", "b* c*", "nothing"},
		{"b", "a? b* c*", "nothing"},
		{"b", "a- b* c*", "nothing"},
		{"b", "a+ b*", "nothing"},
		{"a", "a*", "nothing"},
		{"a", "a* b? c-", "nothing"},
		{"b", "a* b*", "drop a"},
		{"b", "a b* c*", "drop a"},
		{"a", "a* b*", "a is unsynchronised"},
		{"a", "a* b c*", "a is unsynchronised"},
		{"a", "a* b c", "drop b"},
		{"a", "b*- c a*", "drop c"},
	} {
		q := &state.Queue{ID: 7, Master: c.master, ViewVersion: 3}
		for text := range strings.FieldsSeq(c.members) {
			m := up(text[:1], 1+uint64(strings.Count(text, "+")))
			m.JoinIndex, m.Synchronised = uint64(text[0]), strings.Contains(text, "*")
			if strings.Contains(text, "?") {
				m.State = state.MemberJoining
			} else if strings.Contains(text, "-") {
				m.State = state.MemberAway
			}
			q.Members = append(q.Members, m)
		}
		var want state.Command
		if node, drops := strings.CutPrefix(c.want, "drop "); drops {
			want = &state.DropMirror{Queue: 7, Node: node, JoinIndex: uint64(node[0]), View: 3}
		} else if c.want != "nothing" {
			want = &state.MirrorUnsynchronised{Queue: 7, Node: "a", Incarnation: 1, JoinIndex: 'a', Reason: "the copy has failed", UnlessLast: true}
		}
		if got := LeaveView(q, id("a", 1)); !reflect.DeepEqual(got, want) {
			t.Errorf("master %s, members %s: %+v, want %s", c.master, c.members, got, c.want)
		}
	}
}

func TestFailedCopyGivesAProvisionalPromotionBack(t *testing.T) {
	old := up("old", 1)
	old.State = state.MemberAway
	for _, members := range [][]state.Member{{old, up("a", 1)}, {old, up("a", 1), up("c", 1)}} {
		q := &state.Queue{
			ID: 7, Master: "a", Members: members, Status: state.QueueRunning, Epoch: 2, LastLossEpoch: 2,
			LossyPromotion: &state.LossyPromotion{Predecessor: "old"}, PromotionUndo: &state.PromotionUndo{},
		}
		want := &state.MirrorUnsynchronised{Queue: 7, Node: "a", Incarnation: 1, JoinIndex: members[1].JoinIndex, Reason: "the copy has failed"}
		if got := LeaveView(q, id("a", 1)); !reflect.DeepEqual(got, want) {
			t.Errorf("with %d members: %+v", len(members), got)
		}
	}
}

// TestDepart is the table of all cases for the copy a. Only a queue that keeps holders readmits a copy.
func TestDepart(t *testing.T) {
	const notLate, unknownPosition = -1, 0
	for _, c := range []struct {
		continuedAt int
		remains     Remains
		readmit     bool
		quarantine  string
	}{
		{notLate, Remains{}, false, ""},
		{notLate, Remains{MayHoldLost: true}, true, ""},
		{notLate, Remains{Doubted: true}, true, "all"},
		{notLate, Remains{Doubted: true, MayHoldLost: true}, true, "all"},
		{unknownPosition, Remains{}, true, "all"},
		{unknownPosition, Remains{MayHoldLost: true}, true, "all"},
		{unknownPosition, Remains{Doubted: true}, true, "all"},
		{unknownPosition, Remains{Doubted: true, MayHoldLost: true}, true, "all"},
		{9, Remains{}, true, "from 9 "},
		{9, Remains{MayHoldLost: true}, true, "from 9 "},
		{9, Remains{Doubted: true}, true, "from 9 all"},
		{9, Remains{Doubted: true, MayHoldLost: true}, true, "from 9 all"},
	} {
		for _, keepsHolders := range []bool{false, true} {
			q := &state.Queue{Durable: keepsHolders, LateCopies: []state.LateCopy{{Node: "b", Next: 4}}}
			if c.continuedAt != notLate {
				q.LateCopies = append(q.LateCopies, state.LateCopy{Node: "a", Next: uint64(c.continuedAt)})
			}
			got, quarantine := Depart(q, "a", c.remains), ""
			if got.QuarantineEnd != nil {
				quarantine = fmt.Sprintf("from %d ", got.QuarantineEnd.Next)
			}
			if got.QuarantineAll {
				quarantine += "all"
			}
			if got.AskReadmission != (c.readmit && keepsHolders) || quarantine != c.quarantine {
				t.Errorf("%+v, holders are kept: %t: readmission %t, quarantine %q", c, keepsHolders, got.AskReadmission, quarantine)
			}
		}
	}
}

func TestFormerLateCopyQuarantinesItsEndOnlyIfItHasForgottenTheRecovery(t *testing.T) {
	q := &state.Queue{FormerLateCopies: []state.LateCopy{{Node: "a", Epoch: 5, Next: 9}}}
	for epoch, want := range map[uint64]bool{4: true, 5: false} {
		if got := Depart(q, "a", Remains{Epoch: epoch}); (got.QuarantineEnd != nil) != want {
			t.Errorf("a copy of epoch %d: %+v", epoch, got)
		}
	}
}

func TestOnlyAnIntactCopyReportsThatItIsFromBeforeTheLastLoss(t *testing.T) {
	q := &state.Queue{
		Status: state.QueueDown, Master: "b", Epoch: 2, LastLossEpoch: 2, LastSynchronised: []state.NodeIncarnation{{Node: "b", Incarnation: 1}},
		Members: []state.Member{{Node: "b", Incarnation: 2, State: state.MemberJoining}},
	}
	for disk, want := range map[Disk]bool{
		{Found: true, Intact: true, LastEpoch: 1}: true,
		{Found: true, Intact: true, LastEpoch: 2}: false,
		{Found: true, LastEpoch: 1}:               false,
		{Intact: true}:                            false,
	} {
		if got := Enter(q, "b", disk).Report.BeforeLastLoss; got != want {
			t.Errorf("with %+v, BeforeLastLoss is %v", disk, got)
		}
	}
}
