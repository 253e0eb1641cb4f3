package mirror

import (
	"iter"

	"warren/dataplane/queue"
)

// DeathMarks implements queue.Backing. It yields the positions of the messages that wait to be dead-lettered, which are marked by a
// delivery count above queue.DeathMark.
func (b backing) DeathMarks() iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for c := range b.r.returns.all() {
			if c.count > queue.DeathMark && !yield(c.seq) {
				return
			}
		}
	}
}
