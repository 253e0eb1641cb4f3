package mastership

import (
	"testing"
	"time"

	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// lone is a master that is alone in its view, and what it knows.
type lone struct {
	SecondCopyWait
	t       *testing.T
	q       state.Queue
	free    bool
	keptOut string
	node    Admissions
}

func newLone(t *testing.T, mirror state.MemberState, free bool) *lone {
	members := []state.Member{{Node: "a", State: state.MemberUp}, {Node: "b", State: mirror}}
	return &lone{t: t, q: state.Queue{ViewVersion: 1, Members: members}, free: free}
}

func (l *lone) at(second time.Duration, want Remedy) {
	l.t.Helper()
	got, _ := l.Decide(&l.q, SecondCopyInputs{
		Now: second * time.Second, Admissions: &l.node,
		KeptOut: func(n protocol.NodeID) bool { return n.Name == l.keptOut }, NodeIsFree: func() bool { return l.free },
	})
	if got != want {
		l.t.Fatalf("at %d s the remedy is %d, want %d", second, got, want)
	}
}

func TestLoneMasterWaitsOnceForAJoiningMirror(t *testing.T) {
	l := newLone(t, state.MemberAway, false)
	l.at(1, ConfirmAlone)
	l.q.Members[1].State = state.MemberJoining
	l.at(2, AwaitMirror)
	l.at(6, AwaitMirror)
	l.at(7, GiveUpOnMirror)
	l.at(8, ConfirmAlone)
	l.q.Members[1].Incarnation++
	l.at(9, AwaitMirror)
	l.q.Members[1].State = state.MemberAway
	l.at(10, ConfirmAlone)
}

func TestLoneMasterAsksOnceForAStandIn(t *testing.T) {
	l := newLone(t, state.MemberJoining, true)
	l.keptOut = "b"
	l.at(1, AskForStandIn)
	l.at(1, AwaitMirror)
	l.Answered(true)
	l.at(1, AwaitMirror) // the record has not arrived yet
	l.q.Members = append(l.q.Members, state.Member{Node: "c", State: state.MemberJoining})
	l.at(2, AwaitMirror)
	l.at(7, AskForStandIn) // c has not joined, and a further node is free
}

func TestSilentMetadataStopNoPublisherForLong(t *testing.T) {
	l := newLone(t, state.MemberAway, true)
	l.at(1, AskForStandIn)
	l.at(6, GiveUpOnStandIn)
	l.at(7, ConfirmAlone)
	l.Answered(false)
	l.at(8, AskForStandIn)
}

// The stand-in's node goes down before it joins, so the record has as many members as before.
func TestLostStandInIsAskedForAgainAtOnce(t *testing.T) {
	l := newLone(t, state.MemberAway, true)
	l.at(1, AskForStandIn)
	l.q.Members = append(l.q.Members, state.Member{Node: "c", State: state.MemberJoining})
	l.at(1, AwaitMirror)
	l.q.Members = l.q.Members[:2]
	l.at(2, AskForStandIn)
}

// The wait begins at 10 s. The requests 1 to 3 were made before it, and those from 5 on after it.
func TestWaitCountsFromTheLastAdmissionOfAnEarlierRequest(t *testing.T) {
	for name, tc := range map[string]struct {
		admitted map[time.Duration]Request // by second
		ends     time.Duration
	}{
		"no admissions":                 {nil, 15},
		"an admission before the wait":  {map[time.Duration]Request{9: 1}, 15},
		"earlier requests":              {map[time.Duration]Request{14: 1, 18: 2, 22: 3}, 27},
		"earlier requests out of order": {map[time.Duration]Request{14: 3, 18: 1, 22: 2}, 27},
		"earlier requests that stall":   {map[time.Duration]Request{12: 1, 18: 2}, 17},
		"later requests":                {map[time.Duration]Request{11: 5, 13: 6, 14: 7, 16: 8}, 15},
		"both":                          {map[time.Duration]Request{11: 5, 13: 2, 14: 6, 17: 7}, 18},
	} {
		for mirror, remedies := range map[state.MemberState][2]Remedy{
			state.MemberAway: {AskForStandIn, GiveUpOnStandIn}, state.MemberJoining: {AwaitMirror, GiveUpOnMirror},
		} {
			t.Run(name, func(t *testing.T) {
				l := newLone(t, mirror, mirror == state.MemberAway)
				l.node.last = 3
				for second := time.Duration(9); second <= tc.ends; second++ {
					if r, ok := tc.admitted[second]; ok {
						l.node.Admitted(r, second*time.Second)
					}
					switch {
					case second == 10:
						l.at(second, remedies[0])
					case second == tc.ends:
						l.at(second, remedies[1])
					case second > 10:
						l.at(second, AwaitMirror)
					}
				}
				l.at(tc.ends, ConfirmAlone)
			})
		}
	}
}

func TestAdmissionsTakeBoundedMemory(t *testing.T) {
	var a Admissions
	var now time.Duration
	for range 100_000 {
		now += 10 * time.Millisecond
		a.Admitted(a.NewRequest(), now)
	}
	if last := a.LastBefore(a.NewRequest()); len(a.recent) > maxAdmissions || last != now {
		t.Errorf("%d admissions are remembered, and the last was at %v, want %v", len(a.recent), last, now)
	}
}

func TestOfferIsAwaitedUntilItIsAccepted(t *testing.T) {
	l := newLone(t, state.MemberJoining, false)
	l.at(1, AwaitMirror)
	l.Offered(protocol.NodeID{Name: "c"})
	if node, _ := l.AwaitedOffer(); node != "b" {
		t.Errorf("the master awaits the offer of %q", node)
	}
	l.Offered(protocol.NodeID{Name: "b"})
	if node, ok := l.AwaitedOffer(); ok {
		t.Errorf("the master still awaits the offer of %q", node)
	}
}
