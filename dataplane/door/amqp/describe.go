package amqp

import (
	"sync/atomic"

	"warren/dataplane/base/info"
)

// channelStats is a copy of the channel's settings and transaction counters that other goroutines may read for listings. Only the
// channel's goroutine writes it.
type channelStats struct {
	transactional, confirm atomic.Bool
	prefetch, global       atomic.Uint32
	publishes, acks        atomic.Int64
}

// setTxCounts sets the counters of uncommitted publishes and acknowledgements from t.
func (s *channelStats) setTxCounts(t *tx) {
	acks := 0
	for _, one := range t.settled {
		acks += len(one.entries)
	}
	s.publishes.Store(int64(t.publishes.Len()))
	s.acks.Store(int64(acks))
}

// Describe implements door.ChannelFrontend.
func (ch *channel) Describe() info.Channel {
	d := info.Channel{
		Transactional: ch.stats.transactional.Load(),
		Confirm:       ch.stats.confirm.Load(), Prefetch: uint16(ch.stats.prefetch.Load()), GlobalPrefetch: uint16(ch.stats.global.Load()),
		Uncommitted: uint64(ch.stats.publishes.Load()), AcksOpen: uint64(ch.stats.acks.Load()),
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
