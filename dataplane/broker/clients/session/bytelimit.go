package session

import (
	"sync"
	"sync/atomic"

	"warren/dataplane/door"
	"warren/dataplane/message/field"
)

// byteLimit enforces door.PrefetchBytes on the channel of a shovel or federation link, by wrapping the channel's sink. A prefetch count
// alone would let large messages fill the memory while the destination is slow. While that many bytes are unsettled, written deliveries are
// not reported to the queues. The queues then run out of credit, and read no further message from their disks.
type byteLimit struct {
	door.Sink
	limit atomic.Int64 // 0: none

	mu        sync.Mutex
	sizes     map[door.Token]int64 // the bytes of each unsettled delivery
	unsettled int64                // the sum of sizes
	withheld  map[string]int       // by consumer tag: the written deliveries that have not been reported
}

// consume takes the limit from a consumer's arguments.
func (b *byteLimit) consume(r door.Consume) {
	if bytes, ok := field.Integer(r.Arguments[door.PrefetchBytes]); ok && bytes > 0 && !r.NoAck {
		b.limit.Store(bytes)
	}
}

// Deliver implements door.Sink.
func (b *byteLimit) Deliver(ds []door.Delivery) {
	if b.limit.Load() > 0 {
		b.count(ds)
	}
	b.Sink.Deliver(ds)
}

// count adds deliveries to the unsettled bytes.
func (b *byteLimit) count(ds []door.Delivery) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.sizes == nil {
		b.sizes = map[door.Token]int64{}
	}
	for i := range ds {
		size := int64(len(ds[i].Message.Properties) + len(ds[i].Message.Body))
		b.sizes[ds[i].Token] += size
		b.unsettled += size
	}
}

// withholdsCredit reports whether the limit is reached. If so, it remembers that so many deliveries of the consumer were written, and
// the caller must not report them to their queue yet. b may be nil.
func (b *byteLimit) withholdsCredit(tag string, messages int) bool {
	if b == nil || b.limit.Load() == 0 {
		return false
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.unsettled < b.limit.Load() {
		return false
	}
	if b.withheld == nil {
		b.withheld = map[string]int{}
	}
	b.withheld[tag] += messages
	return true
}

// settled subtracts settled deliveries. If the channel is below its limit again, it returns the withheld counts by consumer tag,
// which the caller now reports. b may be nil.
func (b *byteLimit) settled(tokens []door.Token) (read map[string]int) {
	if b == nil || b.limit.Load() == 0 {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, t := range tokens {
		b.unsettled -= b.sizes[t]
		delete(b.sizes, t)
	}
	if b.unsettled < b.limit.Load() {
		read, b.withheld = b.withheld, nil
	}
	return read
}
