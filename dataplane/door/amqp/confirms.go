package amqp

import (
	"warren/dataplane/door/amqp/codec"
)

// The states of a publish in the confirms tracker. confirmSent means that its answer was sent ahead of earlier publishes.
const (
	confirmWaiting uint8 = iota
	confirmAcked
	confirmNacked
	confirmSent
)

// confirmFrame is a basic.ack or basic.nack to the publisher.
type confirmFrame struct {
	tag            uint64
	multiple, nack bool
}

func (f confirmFrame) method() codec.Method {
	if f.nack {
		return &codec.BasicNack{DeliveryTag: f.tag, Multiple: f.multiple}
	}
	return &codec.BasicAck{DeliveryTag: f.tag, Multiple: f.multiple}
}

// confirms tracks the publishes of a channel in confirm mode, and turns the backend's answers, which come in any order, into few
// frames.
//
// Consecutive equal answers, starting at the oldest open publish, go out as one frame with the flag multiple. An answer that comes
// ahead of an earlier publish (whose queue is slower) goes out alone and at once, as in RabbitMQ. A frame with multiple never
// covers a publish that was answered alone before, because clients that put answers in order again (such as amqp091-go) would
// count that publish twice. The tracker is used under the lock of its outbox.
type confirms struct {
	base   uint64   // the lowest publish whose answer was not sent
	states []uint8  // a ring buffer with the states of the publishes base, base+1, …
	head   int      // where base is in states
	n      int      // publishes from base on
	early  []uint64 // the publishes that were answered since the last flush
	open   int      // publishes not yet answered by the backend
	dirty  bool     // there are answers that flush has not seen
}

// add registers the next publish and returns its sequence number. Numbers begin at 1.
func (c *confirms) add() uint64 {
	if c.base == 0 {
		c.base = 1
	}
	if c.n == len(c.states) {
		grown := make([]uint8, max(64, 2*len(c.states)))
		k := copy(grown, c.states[c.head:])
		copy(grown[k:], c.states[:c.head])
		c.states, c.head = grown, 0
	}
	c.states[(c.head+c.n)%len(c.states)] = confirmWaiting
	c.n++
	c.open++
	return c.base + uint64(c.n) - 1
}

// answer records the backend's ack (ok) or nack of a publish. It returns false, and changes nothing, if the publish is unknown or
// has been answered already.
func (c *confirms) answer(seq uint64, ok bool) bool {
	if seq < c.base || seq >= c.base+uint64(c.n) {
		return false
	}
	at := &c.states[(c.head+int(seq-c.base))%len(c.states)]
	if *at != confirmWaiting {
		return false
	}
	*at = confirmAcked
	if !ok {
		*at = confirmNacked
	}
	c.open--
	c.dirty = true
	c.early = append(c.early, seq)
	return true
}

// reset forgets all publishes so far without sending their answers, as a commit needs. The numbering goes on.
func (c *confirms) reset() {
	c.base += uint64(c.n)
	c.n, c.head, c.open, c.dirty, c.early = 0, 0, 0, false, c.early[:0]
}

// flush appends the frames for the answers that came since the last flush: first one frame for each run of equal answers from base
// on, and then one for each answer that is ahead of an unanswered publish.
func (c *confirms) flush(out []confirmFrame) []confirmFrame {
	if !c.dirty {
		return out
	}
	c.dirty = false
	first := uint64(0) // the first publish of the current run of equal answers; 0: no run has begun
	var state uint8
	// end closes the current run. base has already moved past the run, whose last publish is therefore base-1.
	end := func() {
		if first != 0 {
			out = append(out, confirmFrame{tag: c.base - 1, multiple: c.base-1 > first, nack: state == confirmNacked})
		}
		first = 0
	}
	for c.n > 0 {
		at := c.states[c.head]
		if at == confirmWaiting {
			break
		}
		if first != 0 && at != state {
			end()
		}
		if at != confirmSent && first == 0 {
			first, state = c.base, at
		}
		c.base++
		c.n--
		c.head = (c.head + 1) % len(c.states)
	}
	end()
	for _, seq := range c.early {
		if seq < c.base {
			continue
		}
		at := &c.states[(c.head+int(seq-c.base))%len(c.states)]
		out = append(out, confirmFrame{tag: seq, nack: *at == confirmNacked})
		*at = confirmSent
	}
	c.early = c.early[:0]
	return out
}
