package store

import (
	"bytes"
	"encoding/binary"
	"testing"

	"warren/dataplane/storage/backingqueue"
)

// FuzzRecover: a store whose files were damaged anywhere opens, or refuses with an error, and what it gives back is what was stored. The input is a
// list of places (four bytes each) where a bit is flipped.
func FuzzRecover(f *testing.F) {
	f.Add([]byte{0, 0, 0, 9})
	f.Add([]byte{0, 0, 1, 200, 0, 0, 2, 17, 0, 0, 0, 0})
	f.Fuzz(func(t *testing.T, damage []byte) {
		r := newRig(t, Options{JournalFileSize: 64 << 10})
		q, _ := r.open(1)
		r.fill(q, 1, 20, 100)
		r.flush()
		r.stop()
		journals := r.files("data/journal")
		for ; len(damage) >= 4; damage = damage[4:] {
			at := binary.BigEndian.Uint32(damage)
			_ = r.fs.FlipBit("data/journal/"+journals[int(at>>16)%len(journals)], int64(at%4096), uint(at>>28)) // beyond the end: no damage
		}
		s, err := Open(r.o)
		if err != nil {
			return
		}
		defer s.Close()
		again, _, err := s.Open(1, backingqueue.Options{Durable: true})
		if err != nil {
			return
		}
		for seq := uint64(1); seq <= 20; seq++ {
			e, ok, err := again.Get(seq)
			if err == nil && ok && !bytes.Equal(e.Message.Body, testEntry(seq, 100).Message.Body) {
				t.Errorf("message %d came back as %x", seq, e.Message.Body)
			}
		}
	})
}
