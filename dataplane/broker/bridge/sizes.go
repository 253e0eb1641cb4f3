package bridge

import (
	"errors"

	"warren/dataplane/stream"
)

var errOverflow = errors.New("the source has sent more large messages than may be held; it gets the rest back")

// Sizes remembers how large the messages of a job are, from one run to the next.
//
// RabbitMQ sends as many messages as the prefetch allows, and closes a connection that has not been read for 30 seconds.
// It then counts a delivery for each of them, as does any broker for those that overflow a window. So after the
// first time, a run asks for no more than its window holds.
type Sizes struct{ mean int64 }

func (s *Sizes) note(size int64) {
	if s == nil {
		return
	}
	if s.mean == 0 {
		s.mean = size
	}
	s.mean += (size - s.mean) / 16
}

func (r *run) fromStream() bool {
	_, named := r.Arguments[stream.OffsetHeader]
	return named
}

// fitting is how many messages the run asks its source for.
func (r *run) fitting() int {
	if r.Sizes == nil || r.Sizes.mean == 0 || r.fromStream() {
		return r.Window
	}
	return int(max(1, min(int64(r.Window), r.held.Size()/r.Sizes.mean)))
}

// widen asks for more messages at a time when they have become much smaller.
func (r *run) widen() error {
	if r.consumer == "" || r.Count >= 0 || r.prefetch == r.Window || r.fitting() < min(4*r.prefetch, r.Window) {
		return nil
	}
	return r.subscribe()
}
