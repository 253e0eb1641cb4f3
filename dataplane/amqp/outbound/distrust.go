package outbound

import (
	"errors"
	"fmt"
	"math"

	"warren/dataplane/amqp/codec"
)

// Whatever a broker sends, at most its connection fails. So it may not send what nothing here would bound.

const (
	// maxUnwrittenMethods bounds the acknowledgements and answers for a broker that does not read.
	maxUnwrittenMethods = 1 << 18
	// PrefetchSlack is by how many messages a broker may exceed a prefetch, as one does that delivers them again after
	// a failover. A window alone would take millions of empty ones.
	PrefetchSlack = 1 << 16
)

// ErrUnread ends a connection whose answers pile up.
var ErrUnread = errors.New("the broker goes on sending, and does not read the answers")

// RecoverPanic runs code that handles a broker's input, and returns its panic as an error. Otherwise the node would end, and
// then each node that takes the job over.
func RecoverPanic(handle func() error) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("internal error: %v", cause)
		}
	}()
	return handle()
}

// requests is which messages a channel has asked its broker for.
type requests struct {
	prefetch       uint64 // of all its consumers so far
	gets           uint64 // that have brought no message
	taken, settled uint64 // messages, which are numbered like their tags
	largestSent    uint64 // body
}

// note is called with each method that the channel's user sends.
func (r *requests) note(m codec.Method) {
	switch m := m.(type) {
	case *codec.BasicQos:
		r.prefetch += uint64(m.PrefetchCount)
		if m.PrefetchCount == 0 {
			r.prefetch += math.MaxUint32
		}
	case *codec.BasicGet:
		r.gets++
	case *codec.BasicAck:
		r.settled = max(r.settled, min(m.DeliveryTag, r.taken))
	case *codec.BasicNack:
		r.settled = max(r.settled, min(m.DeliveryTag, r.taken))
	}
}

// admit refuses a message that was not asked for, before its body takes memory.
func (r *requests) admit(m codec.Method, size uint64) error {
	asked := false
	switch m.(type) {
	case *codec.BasicDeliver:
		r.taken++
		asked = r.prefetch > 0 && r.taken-r.settled <= r.prefetch+PrefetchSlack
	case *codec.BasicGetOk:
		asked = r.gets > 0
		r.taken, r.gets = r.taken+1, 0
	case *codec.BasicReturn:
		asked = size <= r.largestSent
	}
	if !asked {
		return fmt.Errorf("the broker sent a message with %s that was not asked for", m.Name())
	}
	return nil
}
