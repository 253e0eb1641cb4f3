package store

import "testing"

func TestCompleteEndsWhereQueuesMayHaveVanished(t *testing.T) {
	for name, tc := range map[string]struct {
		setAside bool
		before   uint64 // the incarnation that was up last
		complete bool
	}{
		"a restart":             {before: 1, complete: true},
		"an older version ran":  {before: 2},
		"a queue was set aside": {before: 1, setAside: true, complete: true},
	} {
		r := newRig(t, Options{})
		r.s.Begin(1, 0)
		q, _ := r.open(1)
		r.fill(q, 1, 1, 100)
		if err := q.Close(); err != nil {
			t.Fatal(err)
		}
		if tc.setAside {
			if _, err := r.s.SetAsideAs(1, Label{}); err != nil {
				t.Fatal(err)
			}
		}
		r.restart()
		r.s.Begin(3, tc.before)
		if r.s.CompleteSince(1) != tc.complete || !r.s.CompleteSince(3) {
			t.Errorf("%s: complete since the first incarnation: %t, since this one: %t", name, r.s.CompleteSince(1), r.s.CompleteSince(3))
		}
		if r.s.WasSetAside(1) != tc.setAside || r.s.WasSetAside(2) {
			t.Errorf("%s: set aside are the queue: %t, another one: %t", name, r.s.WasSetAside(1), r.s.WasSetAside(2))
		}
	}
}
