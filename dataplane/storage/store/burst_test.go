package store

import (
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
)

func TestBacklogMovesAfterItsBurst(t *testing.T) {
	const size, files = 100_000, 40 // of a message and so of a file
	for name, tc := range map[string]struct {
		burst    int64
		consumed bool
		most     int64 // messages that the journal has room for during the burst; 0: all stay
	}{
		"within the limit": {burst: 2 * size * files},
		"beyond the limit": {burst: 10 * size, most: 11},
		"consumed":         {burst: 2 * size * files, consumed: true, most: 14},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, Options{JournalFileSize: size, JournalFiles: 2, Burst: tc.burst, Format: record.Version2})
				q, _ := r.open(1)
				for seq := uint64(1); seq <= files; seq++ {
					r.fill(q, seq, 1, size)
					if tc.consumed {
						if _, err := q.Remove([]backingqueue.Range{{First: seq, Last: seq}}); err != nil {
							t.Fatal(err)
						}
					}
					r.flush()
					if err := r.s.runJanitor(); err != nil {
						t.Fatal(err)
					}
					var bytes int64
					for _, f := range r.s.j.Files() {
						bytes += f.Size
					}
					if tc.most == 0 && bytes < int64(seq)*size || tc.most > 0 && bytes > tc.most*size {
						t.Fatalf("the journal has %d bytes after %d messages", bytes, seq)
					}
				}
				<-time.After(3 * burstPause) // what the janitor logs may begin another file
				if n := len(r.s.j.ClosedFiles()); n > 2 {
					t.Errorf("%d journal files after the burst", n)
				}
				if !tc.consumed {
					r.check(q, 1, files)
				}
			})
		})
	}
}
