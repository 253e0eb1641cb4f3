package amqpclient

import (
	"errors"
	"fmt"
	"math"

	"warren/dataplane/door/amqp/codec"
)

// This file protects the node from a faulty broker. Input that nothing else would bound ends the broker's connection.

const (
	// maxUnwrittenMethods limits the acknowledgements and other methods that pile up while a broker does not read.
	maxUnwrittenMethods = 1 << 18
	// PrefetchSlack is by how many messages a broker may exceed a prefetch count, as happens when it redelivers after a failover. The byte
	// limit of a Window alone would admit millions of empty messages.
	PrefetchSlack = 1 << 16
)

// ErrUnread ends a connection with more than maxUnwrittenMethods unsent methods.
var ErrUnread = errors.New("the broker goes on sending, and does not read the answers")

// RecoverPanic runs code that handles a broker's input, and returns a panic as an error. Otherwise bad input would crash this node, and
// then each node that takes over the shovel or link.
func RecoverPanic(handle func() error) (err error) {
	defer func() {
		if cause := recover(); cause != nil {
			err = fmt.Errorf("internal error: %v", cause)
		}
	}()
	return handle()
}

// requests records which messages a channel has asked its broker for, so that admit can refuse all others.
type requests struct {
	prefetch               uint64 // the sum of all prefetch counts that the channel has set
	gets                   uint64 // the basic.get requests since the last get-ok
	lastDelivered, settled uint64 // the highest delivery tags that were received and that were settled
	largestSent            uint64 // the size of the largest body that was published; no return can be larger
}

// recordSent records the requests and acknowledgements in a method that the channel sends.
func (r *requests) recordSent(m codec.Method) {
	switch m := m.(type) {
	case *codec.BasicQos:
		r.prefetch += uint64(m.PrefetchCount)
		if m.PrefetchCount == 0 { // 0 means no limit
			r.prefetch += math.MaxUint32
		}
	case *codec.BasicGet:
		r.gets++
	case *codec.BasicAck:
		r.settled = max(r.settled, min(m.DeliveryTag, r.lastDelivered))
	case *codec.BasicNack:
		r.settled = max(r.settled, min(m.DeliveryTag, r.lastDelivered))
	}
}

// admit refuses a message that was not asked for, before its body takes memory.
func (r *requests) admit(m codec.Method, size uint64) error {
	asked := false
	switch m.(type) {
	case *codec.BasicDeliver:
		r.lastDelivered++
		asked = r.prefetch > 0 && r.lastDelivered-r.settled <= r.prefetch+PrefetchSlack
	case *codec.BasicGetOk:
		asked = r.gets > 0
		r.lastDelivered, r.gets = r.lastDelivered+1, 0
	case *codec.BasicReturn:
		asked = size <= r.largestSent
	}
	if !asked {
		return fmt.Errorf("the broker sent a message with %s that was not asked for", m.Name())
	}
	return nil
}
