package copyaccess

import (
	"context"

	"warren/dataplane/base/memory"
	"warren/dataplane/door/outgoing"
	"warren/dataplane/stream"
)

// streamRoom reserves the memory (room) for the batches of messages that one consumer reads from a stream. If the pools are full, the
// reader does not wait, but reads only what its consumer takes at once, within the memory.ConsumerAllowance. It waits only for a message that is
// larger than that.
type streamRoom struct {
	pools *memory.Pools
	who   string

	needs   int64  // the length of the next body, if it did not fit into the last batch
	ahead   int64  // bytes taken from pools.Streams
	release func() // releases the room for a single large message; may be nil
}

// take gives back the room of the last batch, finds room for the next, and returns that batch's limits. It reads a whole batch
// ahead if the pools have room, and otherwise only the wanted messages. It waits only if the last batch has named a message that
// is too large for that.
func (s *streamRoom) take(ctx context.Context, wanted int) (stream.Limit, error) {
	s.releaseRoom()
	// There are three cases. A whole batch is read ahead if the pools have room. Otherwise the reader uses its allowance, which needs no
	// room in a pool. If the last batch stopped at a body that did not fit (needs), the reader waits for room for that message alone.
	if !memory.IsLarge(s.needs) && !s.pools.Small.Full() && s.pools.Streams.TryTake(stream.BatchBytes) {
		s.ahead = stream.BatchBytes
		return stream.Limit{Messages: stream.BatchMessages, Bytes: stream.BatchBytes, Body: memory.MaxSmallBody}, nil
	}
	if s.needs == 0 {
		return stream.Limit{Messages: wanted, Bytes: memory.ConsumerAllowance, Body: memory.ConsumerAllowance}, nil
	}
	var err error
	s.release, err = s.pools.Deliveries(s.needs).Lease(ctx, s.needs, s.who, outgoing.ReservationTimeout)
	return stream.Limit{Messages: 1, Bytes: s.needs, Body: s.needs}, err
}

// keep gives back the room that the batch b does not use, and notes the size of a message that did not fit.
func (s *streamRoom) keep(b *stream.Batch) {
	s.needs = b.NeededBytes
	if len(b.Records) == 0 {
		s.releaseRoom()
	} else if s.ahead > 0 {
		bytes := b.Bytes()
		s.pools.Streams.Release(s.ahead - bytes)
		s.ahead = bytes
	}
}

// releaseRoom returns all of the reader's room to the pools.
func (s *streamRoom) releaseRoom() {
	s.pools.Streams.Release(s.ahead)
	if s.release != nil {
		s.release()
	}
	s.ahead, s.release = 0, nil
}
