package queueproxy

import (
	"time"

	"warren/dataplane/base/deque"
	"warren/dataplane/message"
	"warren/dataplane/origin"
)

// This file turns the answers of queues into confirms for a channel's publisher. A publish that went to several queues has a tally, which
// collects their answers. A repeat is a publish that the channel sends again after a queue has refused it. Repeats are numbered apart from
// the channel's other publishes.

// numbering translates the numbers that a queue's proxy gives a channel's publishes into the channel's sequence
// numbers. seqs[i] is for the publish base+i. Its seq is 0 if nobody waits for the confirm. It is wasAnswered if the
// answer has come before that of an earlier publish, as a refusal can.
type numbering struct {
	base uint64
	seqs deque.Deque[numbered]
}

// numbered is a publish that a queue has not answered yet.
type numbered struct {
	seq       uint64
	arrivedAt time.Duration // when the publish arrived; see arrivalTime
}

// numbering returns the numbering of the channel's repeats, or that of its other publishes.
func (u *queueUse) numbering(repeats bool) *numbering {
	if repeats {
		return &u.repeated
	}
	return &u.published
}

// wasAnswered stands in the place of a publish that was answered before an earlier one.
const wasAnswered = ^uint64(0)

// answer is one queue's answer to a publish.
type answer uint8

const (
	answerTaken answer = iota
	answerRefused
	answerDeleted // the queue was deleted before it answered
)

// confirmTally gathers the answers of all queues to one publish, which is confirmed if every queue has accepted it.
type confirmTally struct {
	// missing counts the queues that have not answered yet.
	missing int
	refused bool
	// needsQueue is set while no queue has taken a mandatory message.
	needsQueue bool

	// message and took, the queues that have accepted it, are set only if the channel expects resends (ExpectResends).
	message *message.Message
	took    []*Proxy
}

// notePublished notes, under the proxy's lock, that the proxy took a publish.
func (c *Channel) notePublished(p *Proxy, h *heldPublish) {
	if h.seq != 0 {
		p.prepareConfirmTiming(h)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.queueUses[p].numbering(h.repeat).seqs.Push(numbered{h.seq, h.arrivedAt})
}

// answered handles one queue's answer to the publishes that o names. It notifies the Receiver of each publish for which all queues have
// answered now, and times the confirms. It is called under the proxy's lock.
func (c *Channel) answered(p *Proxy, o *origin.Output, a answer) {
	c.mu.Lock()
	repeats := o.Channel != c.key // repeats are published under another key than the channel's
	q := c.queueUses[p].numbering(repeats)
	var taken, refused []uint64
	timer := confirmTimer{proxy: p}
	for n := max(o.First, q.base); n <= o.Last && n < q.base+uint64(q.seqs.Len()); n++ {
		at := q.seqs.At(int(n - q.base))
		seq := at.seq
		at.seq = wasAnswered
		if seq == 0 || seq == wasAnswered {
			continue
		}
		if a == answerRefused && c.retryLater(p, heldPublish{seq: seq, m: o.Refused[n-o.First], arrivedAt: at.arrivedAt, repeat: true}) {
			continue
		}
		complete, all := c.count(p, seq, a)
		if a == answerTaken {
			timer.add(at.arrivedAt, complete && all)
		}
		if a == answerTaken && repeats {
			c.retries.pauses.Reset()
		}
		switch {
		case !complete:
		case all:
			taken = append(taken, seq)
		default:
			refused = append(refused, seq)
		}
	}
	for q.seqs.Len() > 0 && q.seqs.At(0).seq == wasAnswered {
		q.seqs.Pop()
		q.base++
	}
	c.mu.Unlock()
	timer.flush()
	if len(taken) > 0 {
		c.to.Confirm(taken, true)
	}
	if len(refused) > 0 {
		c.to.Confirm(refused, false)
	}
}

// count adds the answer of one queue to the tally of a publish. The result complete is true if all its queues have answered. The result all
// is true if the publish is to be confirmed. It is called with mu held.
func (c *Channel) count(p *Proxy, seq uint64, a answer) (complete, all bool) {
	ok := a == answerTaken || (a == answerDeleted && c.confirmsDeleted(p))

	v := c.confirmTallies[seq]
	// With the last answer, the publish needs no deadline for retries any more.
	if c.retries != nil && (v == nil || v.missing == 1) {
		delete(c.retries.deadlines, seq)
	}
	if v == nil {
		return true, ok // it went to one queue
	}
	v.missing--
	v.refused = v.refused || !ok
	v.needsQueue = v.needsQueue && a != answerTaken

	if ok && v.message != nil {
		v.took = append(v.took, p)
	}
	if v.missing > 0 {
		return false, false
	}
	if v.refused && v.message != nil {
		c.resends.note(v)
	}
	delete(c.confirmTallies, seq)
	return true, !v.refused && !v.needsQueue
}

// confirmsDeleted reports whether a publish is confirmed if its queue is deleted before it answers. Normally it is, like a publish that is
// routed to no queue. It is refused in two cases:
//
//   - The publisher is a shovel or federation link (resends). After a confirm it would remove the message from its source, whereas after a
//     refusal it publishes the message again, which may find another queue.
//   - The queue was deleted with a virtual host that can be undeleted. That virtual host must return with every confirmed message.
func (c *Channel) confirmsDeleted(p *Proxy) bool { return c.resends == nil && !p.inKeptVhost }

// countDeletedQueue counts the answer of a queue that was deleted after the publish seq had been routed, and tells the Receiver
// if that was the last answer.
func (c *Channel) countDeletedQueue(p *Proxy, seq uint64) {
	c.mu.Lock()
	complete, all := c.count(p, seq, answerDeleted)
	c.mu.Unlock()
	if complete {
		c.to.Confirm([]uint64{seq}, all)
	}
}
