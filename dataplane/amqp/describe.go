package amqp

import (
	"sync/atomic"

	"warren/dataplane/info"
)

// shown is what others may see of a channel's state; the channel's goroutine writes it.
type shown struct {
	transactional, confirm atomic.Bool
	prefetch, global       atomic.Uint32
	publishes, acks        atomic.Int64
}

func (s *shown) transaction(t *tx) {
	acks := 0
	for _, one := range t.settled {
		acks += len(one.entries)
	}
	s.publishes.Store(int64(t.publishes.Len()))
	s.acks.Store(int64(acks))
}

// Describe implements door.Front.
func (ch *channel) Describe() info.Channel {
	d := info.Channel{
		Transactional: ch.shown.transactional.Load(),
		Confirm:       ch.shown.confirm.Load(), Prefetch: uint16(ch.shown.prefetch.Load()), GlobalPrefetch: uint16(ch.shown.global.Load()),
		Uncommitted: uint64(ch.shown.publishes.Load()), AcksOpen: uint64(ch.shown.acks.Load()),
	}
	o := &ch.out
	o.mu.Lock()
	defer o.mu.Unlock()
	d.Consumers, d.Unacknowledged = uint64(len(o.consumers)), uint64(o.unacked.Len())
	if d.Confirm {
		d.Unconfirmed = uint64(o.confirms.open)
	}
	return d
}
