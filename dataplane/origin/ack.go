package origin

import (
	"bytes"

	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

// keptAck is an acknowledgement or rejection that the node keeps, to repeat it to a new master, until it is stable (on the disks of the
// queue's copies). batch is the Number of the Ack that carried it in this session, or 0 before it was sent.
type keptAck struct {
	protocol.MessageRef // identifies the message to any master
	batch               uint64
	outcome             protocol.Outcome
}

// verdict holds the fields of a protocol.Ack that apply to all its deliveries. For a requeue, asked means that the client asked for it and
// did not merely go away, and unseen that no client got the deliveries. final is protocol.Ack.Final, and note holds headers that are added to
// the messages.
type verdict struct {
	outcome       protocol.Outcome
	asked, unseen bool
	final         bool
	cause         protocol.Cause
	note          []byte
}

// matches reports whether deliveries with this verdict can be added to ack.
func (v verdict) matches(ack *protocol.Ack) bool {
	return v.outcome == ack.Outcome && v.asked == ack.ByClient && v.unseen == ack.Unseen && v.cause == ack.Cause &&
		v.final == ack.Final && bytes.Equal(v.note, ack.Note)
}

// neverSeen is the verdict for deliveries that go back without having reached a client.
var neverSeen = verdict{outcome: protocol.Requeued, unseen: true}

// MarkUnseen says that the channel will not pass these deliveries on to its client. When they are requeued, by Requeue or CloseChannel,
// they keep their positions and do not count as delivery attempts.
func (a *Attachment) MarkUnseen(key Channel, ids []uint64) {
	ch := a.channels[key]
	if ch == nil {
		return
	}
	for _, id := range ids {
		if d, ok := ch.outstanding[id]; ok {
			d.unseen = true
			ch.outstanding[id] = d
		}
	}
}

// Annotate attaches headers (a protocol.Ack.Note) to the delivery that the channel settles next. The note is not repeated to a later
// master.
func (a *Attachment) Annotate(key Channel, id uint64, note []byte) {
	if ch := a.channels[key]; ch != nil {
		ch.noteDeliveryID, ch.note = id, note
	}
}

// settle ends deliveries of a channel, which may be nil, with a verdict; unknown IDs are ignored. A delivery that was marked unseen is
// requeued whatever the verdict is. Acknowledgements and rejections are sent if a session is open, and are kept until they are stable.
func (a *Attachment) settle(ch *channel, ids []uint64, all verdict) {
	if ch == nil || a.closed {
		return
	}
	if ch.noPenalty && all.outcome == protocol.Requeued { // the channel's consumers are not to blame; see RequeueWithoutPenalty
		all.cause = protocol.NoPenalty
	}
	for _, id := range ids {
		d, ok := ch.outstanding[id]
		if !ok {
			continue
		}
		delete(ch.outstanding, id)
		v := all
		if d.unseen {
			v = neverSeen
		}
		if id == ch.noteDeliveryID {
			v.note, ch.note = ch.note, nil
		}
		if v.outcome == protocol.Requeued {
			a.sendReturn(unsentReturn{ch.held(id, &d), v}, d.epoch == a.epoch) // a return is a requeue
			continue
		}
		ch.lastFinished = max(ch.lastFinished, id)
		var batch uint64
		if a.state == open {
			batch = a.sendAck(d.MessageRef, v, d.epoch == a.epoch)
		}
		a.keptAcks.Push(keptAck{MessageRef: d.MessageRef, batch: batch, outcome: v.outcome})
		a.settled++
	}
}

// sendAck adds a delivery to the Ack that is being batched, or to a new one if that is full or has another verdict. It returns the Ack's
// number, which is 0 for requeues. bySeq says that the present master made the delivery, so that the position alone identifies it.
func (a *Attachment) sendAck(n protocol.MessageRef, v verdict, bySeq bool) uint64 {
	ack := a.openAck
	if ack == nil || !v.matches(ack) || a.batchFull(a.openAckItems) {
		ack = &protocol.Ack{
			Header: a.head(), Outcome: v.outcome, ByClient: v.asked, Unseen: v.unseen, Cause: v.cause, Note: v.note, Final: v.final,
		}
		if v.outcome != protocol.Requeued {
			a.ackNumber++
			ack.Number = a.ackNumber
		} else {
			a.recent.acks++
		}
		a.openAck, a.openAckItems = ack, 0
		a.send(ack)
	}
	a.openAckItems++
	if !bySeq {
		ack.Refs = append(ack.Refs, n)
		return ack.Number
	}
	if k := len(ack.Seqs); k > 0 && ack.Seqs[k-1].Last+1 == n.Seq {
		ack.Seqs[k-1].Last = n.Seq
	} else {
		ack.Seqs = append(ack.Seqs, backingqueue.Range{First: n.Seq, Last: n.Seq})
	}
	return ack.Number
}

// dropStableAcks forgets the kept acknowledgements that were sent in the Acks up to the number upTo, which the master has
// reported as stable.
func (a *Attachment) dropStableAcks(upTo uint64) {
	for a.keptAcks.Len() > 0 {
		if b := a.keptAcks.At(0).batch; b == 0 || b > upTo {
			return
		}
		a.keptAcks.Pop()
	}
}

// Settled returns how many deliveries were acknowledged or rejected so far, and how many of those, counted from the
// first, are stable and so can never come again.
func (a *Attachment) Settled() (all, forGood uint64) {
	return a.settled, a.settled - uint64(a.keptAcks.Len())
}
