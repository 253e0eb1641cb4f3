package mastership

import (
	"slices"
	"testing"
	"time"

	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// at is the report of a member that answered.
func at(received, persisted uint64) Report {
	return Report{Answered: true, Received: received, Persisted: persisted}
}

// Who holds up the ring, by what the members report.
func TestCulprit(t *testing.T) {
	silent := Report{}
	sending, mayStillBeSaving := at(9, 9), at(9, 5)
	sending.Sending, mayStillBeSaving.Unsaved = true, 100<<20
	behind := at(5, 5)
	behind.Sending = true
	for _, tc := range []struct {
		name                           string
		received, persisted, last, own uint64
		reports                        []Report
		want                           Verdict
		member                         int
	}{
		{"the first does not answer", 5, 5, 9, 9, []Report{silent, at(5, 5)}, Drop, 0},
		{"the second does not answer", 5, 5, 9, 9, []Report{at(9, 9), silent}, Drop, 1},
		{"one is silent, though all was received", 9, 5, 9, 9, []Report{at(9, 9), silent}, Drop, 1},
		{"the stream ends at the second", 5, 5, 9, 9, []Report{at(9, 9), at(5, 5), at(5, 5)}, Drop, 1},
		{"the stream does not reach the first", 5, 5, 9, 9, []Report{at(5, 5), at(5, 5)}, Drop, 0},
		{"a slow disk", 9, 5, 9, 9, []Report{at(9, 9), at(9, 5)}, Drop, 1},
		{"the slower of two disks", 9, 5, 9, 9, []Report{at(9, 4), at(9, 5)}, Drop, 0},
		{"the master's own disk", 9, 5, 9, 5, []Report{at(9, 9), at(9, 9)}, MoveMaster, 0},
		{"all have everything, and the news is lost", 5, 5, 9, 9, []Report{at(9, 9), at(9, 9)}, Drop, 1},
		{"all have everything, and the news is on its way", 5, 5, 9, 9, []Report{sending, at(9, 9)}, Wait, 0},
		{"received by all is on its way", 5, 9, 9, 9, []Report{at(9, 9)}, Wait, 0},
		{"alone with a slow disk", 9, 5, 9, 5, nil, MoveMaster, 0},
		{"a slow link to the second", 5, 5, 9, 9, []Report{sending, at(5, 5), at(5, 5)}, Wait, 0},
		{"a slow link behind the one who is stuck", 5, 5, 9, 9, []Report{at(9, 9), behind, at(5, 5)}, Drop, 1},
		{"a disk with much to save", 9, 5, 9, 9, []Report{at(9, 9), mayStillBeSaving}, Wait, 0},
	} {
		p := Progress{Last: tc.last, Received: tc.received, Persisted: tc.persisted}
		v, member := culprit(p, 5*time.Second, at(tc.last, tc.own), tc.reports)
		if v != tc.want || member != tc.member {
			t.Errorf("%s: verdict %d about member %d, want %d about %d", tc.name, v, member, tc.want, tc.member)
		}
	}
	stuck := Progress{Last: 9, Received: 5, Persisted: 5}
	if v, _ := culprit(stuck, 0, sending, []Report{at(5, 5)}); v != Wait {
		t.Errorf("the master's link is slow: verdict %d", v)
	}
	if v, _ := culprit(Progress{Last: 9, Received: 9, Persisted: 5}, 11*time.Second, at(9, 9), []Report{mayStillBeSaving}); v != Drop {
		t.Errorf("a disk that has had time for all: verdict %d", v)
	}
}

// Members are asked only when nothing has moved for the timeout, once at a time, and judged by what was true when they were asked.
func TestRingWatch(t *testing.T) {
	const timeout = 5 * time.Second
	stuck := Progress{Last: 9, Received: 5, Persisted: 5}
	behind := []Report{at(9, 9), at(5, 5)}
	now := time.Unix(1000, 0)
	look := func(w *RingWatch, after time.Duration, p Progress, view uint64) bool {
		now = now.Add(after)
		return w.CheckStalled(now, p, view, timeout)
	}
	asked := func(t *testing.T) *RingWatch {
		t.Helper()
		w := &RingWatch{}
		if look(w, 0, stuck, 1) || look(w, timeout-1, stuck, 1) {
			t.Fatal("asked before the timeout")
		}
		if !look(w, 1, stuck, 1) {
			t.Fatal("not asked after the timeout")
		}
		return w
	}
	t.Run("a member is behind", func(t *testing.T) {
		w := asked(t)
		if look(w, timeout, stuck, 1) {
			t.Error("asked again before the answer")
		}
		if v, i := w.Decide(stuck, 1, at(9, 9), behind); v != Drop || i != 1 {
			t.Errorf("verdict %d about member %d", v, i)
		}
		if look(w, 0, stuck, 1) || !look(w, timeout, stuck, 1) {
			t.Error("the next question is not a timeout later")
		}
	})
	t.Run("messages sent since are no standstill", func(t *testing.T) {
		w := asked(t)
		all := Progress{Last: 20, Received: 9, Persisted: 9}
		if v, _ := w.Decide(all, 1, at(9, 9), []Report{at(9, 9), at(9, 9)}); v != Wait {
			t.Errorf("verdict %d about a ring that has passed on what was stuck", v)
		}
	})
	t.Run("progress during the question", func(t *testing.T) {
		w := asked(t)
		moved := Progress{Last: 9, Received: 7, Persisted: 7}
		look(w, time.Second, moved, 1) // stands still again, at another place
		if v, _ := w.Decide(moved, 1, at(9, 9), behind); v != Wait {
			t.Errorf("verdict %d by reports from before the progress", v)
		}
	})
	t.Run("another view during the question", func(t *testing.T) {
		w := asked(t)
		look(w, time.Second, stuck, 2)
		if v, _ := w.Decide(stuck, 2, at(9, 9), behind); v != Wait {
			t.Errorf("verdict %d by reports of an older view", v)
		}
	})
	t.Run("an idle ring", func(t *testing.T) {
		w := &RingWatch{}
		idle := Progress{Last: 9, Received: 9, Persisted: 9}
		for range 3 {
			if look(w, timeout, idle, 1) {
				t.Error("asked though nothing is under way")
			}
		}
		look(w, 0, stuck, 1)
		w.MarkIdle()
		if look(w, timeout, stuck, 1) {
			t.Error("the standstill was counted from before the rest")
		}
	})
}

// While the link to a member is busy it is not dropped, but asked again.
func TestRingWatchSlowLink(t *testing.T) {
	const timeout = 5 * time.Second
	stuck := Progress{Last: 9, Received: 5, Persisted: 5}
	sending := at(9, 9)
	sending.Sending = true
	now := time.Unix(1000, 0)
	var w RingWatch
	for _, tc := range []struct {
		after time.Duration
		own   Report
		want  Verdict
	}{{timeout, sending, Wait}, {timeout, sending, Wait}, {timeout, at(9, 9), Drop}} {
		if w.CheckStalled(now, stuck, 1, timeout) || w.CheckStalled(now.Add(tc.after-1), stuck, 1, timeout) {
			t.Fatal("asked before the timeout")
		}
		now = now.Add(tc.after)
		if !w.CheckStalled(now, stuck, 1, timeout) {
			t.Fatal("not asked after the timeout")
		}
		if v, _ := w.Decide(stuck, 1, tc.own, []Report{at(5, 5)}); v != tc.want {
			t.Errorf("verdict %d, want %d", v, tc.want)
		}
	}
}

// A mirror that holds up the ring again and again is kept out longer each time, up to five minutes; one that did well for as long begins
// anew.
func TestKeepOut(t *testing.T) {
	var w RingWatch
	n := protocol.NodeID{Name: "b", Incarnation: 1}
	now := time.Unix(1000, 0)
	if w.IsKeptOut(now, n) {
		t.Error("kept out without a reason")
	}
	var got []time.Duration
	for joined := range uint64(8) {
		w.KeepOut(now, n, joined) // an attempt that was not committed
		pause := w.KeepOut(now, n, joined)
		got = append(got, pause)
		if !w.IsKeptOut(now.Add(pause-1), n) || w.IsKeptOut(now.Add(pause), n) {
			t.Errorf("not kept out for just %v", pause)
		}
		now = now.Add(pause + time.Minute)
	}
	s := time.Second
	if want := []time.Duration{5 * s, 10 * s, 20 * s, 40 * s, 80 * s, 160 * s, 300 * s, 300 * s}; !slices.Equal(got, want) {
		t.Errorf("kept out for %v, want %v", got, want)
	}
	if pause := w.KeepOut(now.Add(keepOutMax), n, 8); pause != keepOutMin {
		t.Errorf("after five good minutes: %v", pause)
	}
	w.Forget(n)
	if w.IsKeptOut(now.Add(keepOutMax), n) {
		t.Error("kept out after its incarnation was over")
	}
}

// The stream runs in order of age, from the master's successor on.
func TestDownstream(t *testing.T) {
	q := record("b", up("a", 1), up("b", 1), member("x", state.MemberAway), up("c", 1), member("y", state.MemberJoining), up("d", 1))
	var got []string
	for _, m := range Downstream(q) {
		got = append(got, m.Node)
	}
	if want := []string{"c", "d", "a"}; !slices.Equal(got, want) {
		t.Errorf("downstream of b: %v, want %v", got, want)
	}
	if got := Downstream(&state.Queue{Master: "b"}); got != nil {
		t.Errorf("downstream in an empty view: %v", got)
	}
}

func TestQueueThatCannotConfirmKeepsNoMirrorOutForLong(t *testing.T) {
	w, now, mirror := &RingWatch{}, time.Unix(1000, 0), protocol.NodeID{Name: "b"}
	for joined := range uint64(5) {
		w.KeepOut(now, mirror, joined)
	}
	short := &state.Queue{Type: state.Quorum, Voters: 3}
	for _, after := range []time.Duration{keepOutMin - 1, keepOutMin} {
		w.ReadmitNeeded(now.Add(after), short)
		if w.IsKeptOut(now.Add(after), mirror) != (after < keepOutMin) {
			t.Errorf("the pause is wrong after %v", after)
		}
	}
}
