package removed

import (
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// replayed remembers which messages were replayed, so that a second replay does not double them. A node also remembers that of messages
// which it does not have itself. Each record of the log is a list of marks.
type replayed struct {
	log    recordLog
	loaded bool
	marks  []mark
}

// mark lists messages of one queue and epoch that were replayed together.
type mark struct {
	Queue backingqueue.ID   `msgpack:"q"`
	Epoch uint64            `msgpack:"e"`
	At    clock.Even        `msgpack:"t"`
	Seqs  *roaring64.Bitmap `msgpack:"s"`
}

func (r *replayed) load() (err error) {
	if !r.loaded {
		_, err = readLog(&r.log, func(marks *[]mark, _ extent) { r.marks = append(r.marks, *marks...) })
		r.loaded = err == nil
	}
	return err
}

// MarkReplayed durably records that messages of a queue have been replayed. The positions must be ascending.
func (v *View) MarkReplayed(queue backingqueue.ID, positions []Position) error {
	s := v.shelf
	var marks []mark
	for _, p := range positions {
		if len(marks) == 0 || marks[len(marks)-1].Epoch != p.Epoch {
			marks = append(marks, mark{queue, p.Epoch, s.now, roaring64.New()})
		}
		marks[len(marks)-1].Seqs.Add(p.Seq)
	}
	for _, m := range marks {
		m.Seqs.RunOptimize()
	}
	s.countReplayed(queue, positions)
	r := &s.replayed
	r.marks = append(r.marks, marks...)
	batch, _ := r.log.encode(nil, marks)
	if err := r.log.write(batch); err != nil {
		return fmt.Errorf("record replayed messages: %w", err)
	}
	return nil
}

// countReplayed adds replayed messages to the files whose shares span their positions.
func (s *Shelf) countReplayed(queue backingqueue.ID, positions []Position) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.files {
		for _, byOperator := range []bool{false, true} {
			if sh := f.shares[shareID{queue, byOperator}]; sh != nil {
				from, _ := slices.BinarySearchFunc(positions, sh.first, Position.Compare)
				to, _ := slices.BinarySearchFunc(positions, Position{sh.last.Epoch, sh.last.Seq + 1}, Position.Compare)
				f.replayed += min(to-from, sh.messages)
			}
		}
	}
}

// Replayed returns by epoch the positions from first to last that are marked in a queue.
func (v *View) Replayed(queue backingqueue.ID, first, last Position) map[uint64]*roaring64.Bitmap {
	r := &v.shelf.replayed
	found := map[uint64]*roaring64.Bitmap{}
	for _, m := range r.marks {
		if m.Queue != queue || (Position{m.Epoch, m.Seqs.Maximum()}).Compare(first) < 0 || (Position{m.Epoch, m.Seqs.Minimum()}).Compare(last) > 0 {
			continue
		}
		if found[m.Epoch] == nil {
			found[m.Epoch] = roaring64.New()
		}
		found[m.Epoch].Or(m.Seqs)
	}
	if seqs := found[first.Epoch]; seqs != nil {
		seqs.RemoveRange(0, first.Seq)
	}
	if seqs := found[last.Epoch]; seqs != nil && last.Seq < seqs.Maximum() {
		seqs.RemoveRange(last.Seq+1, seqs.Maximum()+1)
	}
	return found
}

// expireReplayed drops the marks that are older than the keeping time, and so than their messages. A node that keeps nothing still
// remembers marks for the others. The caller holds s.work.
func (s *Shelf) expireReplayed() {
	const leastMillis = 24 * 3600_000
	r := &s.replayed
	if r.load() != nil {
		return // the next search reports the failure
	}
	before := len(r.marks)
	r.marks = slices.DeleteFunc(r.marks, func(m mark) bool { return m.At < min(s.oldest, s.now.Add(-leastMillis)) })
	if len(r.marks) < before {
		_ = r.log.replace(r.marks) // after a failure, the next start reads the old marks once more
	}
}
