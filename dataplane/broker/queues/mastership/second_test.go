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
}

func newLone(t *testing.T, mirror state.MemberState, free bool) *lone {
	members := []state.Member{{Node: "a", State: state.MemberUp}, {Node: "b", State: mirror}}
	return &lone{t: t, q: state.Queue{ViewVersion: 1, Members: members}, free: free}
}

func (l *lone) at(second time.Duration, want Remedy) {
	l.t.Helper()
	got, _ := l.Decide(&l.q, SecondCopyInputs{
		Now: second * time.Second, KeptOut: func(n protocol.NodeID) bool { return n.Name == l.keptOut }, NodeIsFree: func() bool { return l.free },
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
	l.at(7, ConfirmAlone)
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
	l.at(6, ConfirmAlone)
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
