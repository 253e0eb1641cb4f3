package mastership

import (
	"strings"
	"testing"
	"time"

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

func nobody(state.Member) bool { return false }

// When the copy on c cannot know what the last master delivered.
func TestDoubt(t *testing.T) {
	const lease = 3 * time.Second
	for _, tc := range []struct {
		name, views, unproved string
		apart                 time.Duration
		want                  uint64
	}{
		{"the master crashes", "abc bc", "", 0, 0},
		{"the master falls silent", "abc bc", "a", 0, 1},
		{"and its successor crashes", "abc bc c", "a", 0, 1},
		{"a mirror falls silent", "abc ac", "b", 0, 0},
		{"and the master crashes within a lease", "abc ac c", "b", lease - 1, 2},
		{"or later", "abc ac c", "b", lease, 0},
		{"or at once", "abc c", "b", 0, 1},
		{"or moves", "abc ac ca", "b", 0, 0},
		{"a mirror stops, then the master crashes", "abc ac c", "", 0, 0},
		{"this copy was the master", "cab ab", "c", 0, 0},
	} {
		d, views := Doubt{Self: "c", Lease: lease}, strings.Fields(tc.views)
		unproved := func(m state.Member) bool { return m.Node == tc.unproved }
		for i := range uint64(len(views) - 1) {
			d.Note(time.Duration(i)*tc.apart, viewOf(i, views[i]), viewOf(i+1, views[i+1]), unproved, nobody)
		}
		if d.Epoch != tc.want {
			t.Errorf("%s: in doubt from epoch %d, want %d", tc.name, d.Epoch, tc.want)
		}
	}
}

// A master that continues from its own disk trusts it unless the process crashed.
func TestDoubtAfterARestart(t *testing.T) {
	recovered := viewOf(2, "c")
	recovered.LastSynchronised = []state.Place{{Node: "c"}}
	for crashed, want := range map[bool]uint64{true: 2, false: 0} {
		d := Doubt{Self: "c", Crashed: crashed}
		if d.Note(0, viewOf(1, "c"), recovered, nobody, nobody); d.Epoch != want {
			t.Errorf("crashed %v: in doubt from epoch %d", crashed, d.Epoch)
		}
	}
}

// A mirror that continues a queue which was down does not know how the last master ended.
func TestDoubtOfAMirrorThatRecovers(t *testing.T) {
	d, down := Doubt{Self: "c"}, viewOf(1, "ac")
	down.Status = state.QueueDown
	if d.Note(0, down, viewOf(2, "c"), nobody, nobody); d.Epoch != 2 {
		t.Errorf("in doubt from epoch %d", d.Epoch)
	}
}

func TestDoubtAfterTwoFailures(t *testing.T) {
	const lease = 3 * time.Second
	for _, tc := range []struct {
		views string
		apart time.Duration
		want  bool
	}{
		{"abc bc", 0, false}, {"abc c", 0, true}, {"abc ac c", lease - 1, true}, {"abc ac c", lease, false},
		{"abc bc c", 0, true}, {"abc cb c", 0, true}, {"abcd acd ac", 0, false},
	} {
		d, views := Doubt{Self: "c", Lease: lease}, strings.Fields(tc.views)
		for i := range uint64(len(views) - 1) {
			d.Note(time.Duration(i)*tc.apart, viewOf(i, views[i]), viewOf(i+1, views[i+1]), nobody, func(state.Member) bool { return true })
		}
		if (d.Epoch > 0) != tc.want {
			t.Errorf("%+v: in doubt from epoch %d", tc, d.Epoch)
		}
	}
}
