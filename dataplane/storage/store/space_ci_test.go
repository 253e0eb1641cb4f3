//go:build ci

package store

import (
	"testing"

	"warren/dataplane/storage/backingqueue"
)

// TestFillAndDrain: a disk is filled to the brim and drained, again and again: some room is always left, and all of it comes back, whether
// the queue is purged, drained bit by bit or deleted.
func TestFillAndDrain(t *testing.T) {
	r, low := smallDisk(t)
	for round := range 6 {
		q, _ := r.open(1)
		told := low.Load()
		first := max(q.Stats().NextSeq, 1)
		next := r.fillUp(q, 10_000)
		disk, err := r.fs.Space("")
		if err != nil || next-first < 2000 || disk.Free == 0 || low.Load() == told {
			t.Fatalf("round %d: %d messages fit, %d bytes are free, OnLow was called %d times, %v", round, next-first, disk.Free, low.Load()-told, err)
		}
		r.flush()
		switch round % 3 {
		case 0:
			if _, err := q.Remove([]backingqueue.Range{{First: 0, Last: next}}); err != nil {
				t.Fatal(err)
			}
		case 1:
			for seq := first; seq < next; seq += 50 {
				if _, err := q.Remove([]backingqueue.Range{{First: seq, Last: seq + 49}}); err != nil {
					t.Fatal(err)
				}
			}
		case 2:
			if err := q.Delete(); err != nil {
				t.Fatal(err)
			}
		}
		r.awaitFree(roomy)
		if round%3 != 2 {
			if err := q.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// TestStartOnAFullDisk: somebody else has filled the disk to the last byte while the node was down. It starts, its messages can be read
// and removed, and what they took comes back.
func TestStartOnAFullDisk(t *testing.T) {
	t.Run("with the reserve", func(t *testing.T) { startOnAFullDisk(t, func(*Store) {}) })
	t.Run("the reserve was given back before", func(t *testing.T) {
		startOnAFullDisk(t, func(s *Store) {
			for s.releaseReserve() {
			}
		})
	})
}
