package mastership

import (
	"testing"

	"warren/dataplane/mirror"
	"warren/metadata/state"
)

// viewOf is a record whose members are named by letters. The first is the master.
func viewOf(epoch uint64, nodes string) *state.Queue {
	q := &state.Queue{Epoch: epoch, Master: nodes[:1], Status: state.QueueRunning}
	for _, node := range nodes {
		q.Members = append(q.Members, state.Member{Node: string(node), State: state.MemberUp})
	}
	return q
}

func TestWhatANewMasterFlags(t *testing.T) {
	down := func(master string) *state.Queue {
		return &state.Queue{Epoch: 1, Master: master, Status: state.QueueDown, Members: []state.Member{{Node: master, State: state.MemberAway}}}
	}
	recovered := viewOf(2, "c")
	recovered.LastSynchronised = []state.NodeIncarnation{{Node: "c"}}
	inherited := down("c")
	inherited.MasterForgotten = true
	type records = []*state.Queue
	for name, c := range map[string]struct {
		records                                    records
		crashed, lossy, handedOver, held, repeated bool
	}{
		"a planned move":            {records: records{viewOf(1, "ac"), viewOf(2, "ca")}, handedOver: true},
		"a move whose end is lost":  {records: records{viewOf(1, "ac"), viewOf(2, "ca")}, held: true, repeated: true},
		"a move that is called off": {records: records{viewOf(1, "ca"), viewOf(2, "ca")}},
		"a failover":                {records: records{viewOf(1, "ac"), viewOf(2, "c")}, held: true, repeated: true},
		"a move after a failover": {
			records: records{viewOf(1, "abc"), viewOf(2, "bc"), viewOf(3, "cb")}, handedOver: true, repeated: true,
		},
		"its own queue after a stop":      {records: records{down("c"), recovered}},
		"its own queue after a crash":     {records: records{down("c"), recovered}, crashed: true, held: true, repeated: true},
		"its own queue with a loss":       {records: records{down("c"), viewOf(2, "c")}, lossy: true, held: true, repeated: true},
		"it sees the master forgotten":    {records: records{down("a"), down("c"), recovered}, held: true, repeated: true},
		"the master was forgotten before": {records: records{inherited, inherited, recovered}, held: true, repeated: true},
		"another's queue that is down":    {records: records{down("a"), recovered}, held: true, repeated: true},
	} {
		u := RedeliveryTracker{Self: "c", Crashed: c.crashed}
		for i := 1; i < len(c.records); i++ {
			u.Note(c.records[i-1], c.records[i])
		}
		if held, repeated := u.Begin(mirror.Term{HandedOver: c.handedOver, Lossy: c.lossy}); held != c.held || repeated != c.repeated {
			t.Errorf("%s: held messages %t, repeated ones %t", name, held, repeated)
		}
		if held, _ := u.Begin(mirror.Term{}); held {
			t.Errorf("%s: the next term of the same copy flags again", name)
		}
	}
}
