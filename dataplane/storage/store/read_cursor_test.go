package store

import (
	"bytes"
	"testing"

	"warren/dataplane/storage/backingqueue"
)

// A ReusingCursor reads a backlog into the same few buffers. The entries of an ordinary cursor stay intact after later reads.
func TestOnlyAReusingCursorOverwritesItsBuffer(t *testing.T) {
	onSmallDisk(t, func(t *testing.T, r *rig) {
		const messages, size = 2000, 1000
		q, _ := r.open(1)
		r.fillInSteps(q, messages, size)
		r.restart()
		q, _ = r.open(1)
		// overwritten reads all messages, and counts the bodies that have changed by the end.
		overwritten := func(c backingqueue.Cursor) (changed int) {
			defer c.Release()
			bodies := map[uint64][]byte{}
			for seq := uint64(1); seq <= messages; seq++ {
				e, ok, err := c.Get(seq)
				if !ok || err != nil || !bytes.Equal(e.Message.Body, testEntry(seq, size).Message.Body) {
					t.Fatalf("message %d is not read whole: %t, %v", seq, ok, err)
				}
				bodies[seq] = e.Message.Body
			}
			for seq, body := range bodies {
				if !bytes.Equal(body, testEntry(seq, size).Message.Body) {
					changed++
				}
			}
			return changed
		}
		if changed := overwritten(q.Cursor()); changed != 0 {
			t.Errorf("an ordinary cursor has overwritten %d bodies", changed)
		}
		if changed := overwritten(q.ReusingCursor()); changed < messages/2 {
			t.Errorf("a reusing cursor has used the memory of only %d of %d bodies again", changed, messages)
		}
	})
}
