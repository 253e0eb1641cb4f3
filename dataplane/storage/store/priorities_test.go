package store

import "testing"

// The backlog is long enough for its first half to be in packs, and its end is in the journal.
func TestPrioritiesAreKnownWithoutReading(t *testing.T) {
	const messages = 1000
	for _, indexed := range []bool{true, false} {
		r := newRig(t, Options{JournalFileSize: 50_000})
		if indexed {
			r.s.IndexPriorities()
		}
		q, _ := r.open(1)
		for seq := uint64(1); seq <= messages; seq++ {
			e := testEntry(seq, 1000)
			e.Message.Priority = uint8(seq)
			if _, err := q.Append(e); err != nil {
				t.Fatal(err)
			}
		}
		r.fill(q, messages+1, 1, 1000)
		r.tended()
		countUnknown := func() (unknown int) {
			for seq := uint64(1); seq <= messages; seq++ {
				if priority, known := q.Priority(seq); !known {
					unknown++
				} else if priority != uint8(seq) {
					t.Fatalf("indexed %t: message %d has the priority %d", indexed, seq, priority)
				}
			}
			return unknown
		}
		if n := countUnknown(); n > 0 {
			t.Errorf("indexed %t: %d priorities are unknown before a restart", indexed, n)
		}
		r.restart()
		q, _ = r.open(1)
		if n := countUnknown(); (indexed && n > 0) || (!indexed && n < messages/2) {
			t.Errorf("indexed %t: %d priorities are unknown after a restart", indexed, n)
		}
		for seq := uint64(1); seq <= messages; seq++ {
			if _, _, err := q.Get(seq); err != nil {
				t.Fatal(err)
			}
		}
		if n := countUnknown(); n > 0 {
			t.Errorf("indexed %t: %d priorities are unknown after all messages were read", indexed, n)
		}
	}
}
