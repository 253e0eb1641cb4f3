package bridge

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"warren/dataplane/base/deque"
	"warren/dataplane/broker/bridge/transfer"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/door/amqp10/convert"
	"warren/dataplane/message/amqp10wire"
	"warren/metadata/parameter"
)

// largestReceived is the maximum size of a message. AMQP 1.0 does not announce the size, so the run's memory window can count a message
// only when it is complete.
const largestReceived = 128<<20 + amqp10wire.MaxMetadata

var errNoCredit = errors.New("the broker has sent a message without credit")

// Receiver is a Source that speaks AMQP 1.0. It converts deliveries to Warren's stored form of messages, and tags them from 1. The caller
// must close it.
type Receiver struct {
	link10
	mode      transfer.Mode
	consumers int // how often Consume was called; the newest consumer's tag

	// Guarded by mu.
	prefetch uint64
	// granted is how many messages the broker was allowed to send, begun how many it has begun to send, and acked how many of those the run
	// has dealt with. begun is also the tag of the newest delivery.
	granted, begun, acked uint64 // running totals of messages, without aborted ones
	count                 uint32 // the standard's delivery-count
	draining              bool   // Cancel has asked the broker to use up or return its credit
	arriving              *partialMessage
	// unacked holds the broker's IDs of the deliveries from the tag acked+1 on. The ID is unset for a delivery that the broker has settled
	// itself.
	unacked deque.Deque[amqp10wire.Optional[uint32]]
	// kept holds, by tag, the IDs of the deliveries that leaveUnsettled has left unsettled. They are included in acked.
	kept map[uint64]amqp10wire.Optional[uint32]
	// withheld is how many deliveries were passed over, that is, left unsettled by leaveUnsettled, since the last Consume. As in AMQP
	// 0-9-1, they use up the prefetch.
	withheld uint64
}

// partialMessage is a message whose first frames have arrived.
type partialMessage struct {
	id         uint32
	settled    bool
	encoded    []byte
	unreadable error
}

// Receive connects to a broker and attaches a receiving link to an address.
func (d Dialer) Receive(ctx context.Context, from parameter.URI, address, name string, mode transfer.Mode) (*Receiver, error) {
	r := &Receiver{link10: link10{URI: from}, mode: mode}
	return r, r.open(ctx, d, name, r, &amqp10wire.Attach{
		Receiver: true, SendMode: amqp10wire.SendUnsettled, Target: &amqp10wire.Terminus{Kind: amqp10wire.KindTarget},
		Source: &amqp10wire.Terminus{Kind: amqp10wire.KindSource, Address: address, Durable: durableTerminus},
	})
}

// attached implements role. It refuses a broker that settles on sending if the run is to acknowledge only after confirms.
func (r *Receiver) attached(a *amqp10wire.Attach) error {
	r.count = a.InitialDeliveryCount
	if a.SendMode == amqp10wire.SendSettled && r.mode == transfer.OnConfirm {
		return errors.New("the broker forgets each message when it sends it (snd-settle-mode settled): " +
			"if messages may be lost, set the ack-mode on-publish")
	}
	return nil
}

// credit is how many more messages the broker may send. The caller holds mu.
func (r *Receiver) credit() uint32 { return uint32(r.granted - min(r.granted, r.begun)) }

// report implements role. It tells the broker how much credit it has.
func (r *Receiver) report() {
	r.sendFlow(r.count, r.credit(), r.draining, amqp10wire.Optional[uint32]{})
}

// flow implements role. It notes the credit that the broker has given up by advancing its delivery count. Unless the
// receiver has asked for that with a drain, the credit is granted again.
func (r *Receiver) flow(f *amqp10wire.Flow) {
	if f.LinkCredit.Value > 0 {
		return
	}
	if unused := f.DeliveryCount.Or(r.count) - r.count; unused > 0 && unused <= r.credit() {
		r.count += unused
		if !r.draining {
			wake(r.reportDue) // has the writer call report
		}
		r.draining = r.draining && unused < r.credit()
	}
	r.draining = r.draining && !f.Drain
}

// disposition implements role. It ignores the frame, because the receiver settles first.
func (r *Receiver) disposition(*amqp10wire.Disposition) error { return nil }

// transfer implements role. It adds a frame to the arriving message, and delivers the message after its last frame. A
// message that is too large or of an unknown format is delivered as unreadable.
func (r *Receiver) transfer(t *amqp10wire.Transfer, payload []byte) error {
	switch {
	case r.arriving != nil && t.DeliveryID.Or(r.arriving.id) != r.arriving.id:
		return errors.New("the broker has begun a message before the last one has ended")
	case r.arriving != nil:
	case r.granted == 0 || r.begun >= r.granted+amqpclient.PrefetchSlack: // RabbitMQ 3.13 exceeds its credit under load
		return errNoCredit
	case !t.DeliveryID.Set:
		return errors.New("the broker has sent a message without a delivery-id")
	default:
		r.arriving, r.begun, r.count = &partialMessage{id: t.DeliveryID.Value}, r.begun+1, r.count+1
	}
	a := r.arriving
	a.settled = a.settled || t.Settled
	switch {
	case t.Aborted:
		r.arriving, r.begun = nil, r.begun-1
		wake(r.reportDue)
		return nil
	case t.Format != 0:
		a.unreadable = fmt.Errorf("it has the unknown message format %#x", t.Format)
	case len(a.encoded)+len(payload) > largestReceived:
		a.encoded, a.unreadable = nil, fmt.Errorf("it has more than %d MiB", largestReceived>>20)
	case a.unreadable == nil:
		a.encoded = append(a.encoded, payload...)
	}
	if !t.More {
		r.unacked.Push(amqp10wire.Optional[uint32]{Value: a.id, Set: !a.settled})
		r.deliver(amqpclient.Delivery{Tag: r.begun, Unreadable: a.unreadable}, a.encoded)
		r.arriving = nil
	}
	return nil
}

// deliver converts a complete message and hands it to the run. It releases mu meanwhile, because it may wait for room in
// the window.
func (r *Receiver) deliver(d amqpclient.Delivery, encoded []byte) {
	r.mu.Unlock()
	defer r.mu.Lock()
	if d.Unreadable == nil {
		d.Content, d.Unreadable = contentOf(encoded)
	}
	r.Deliver(d)
}

// contentOf converts a message of AMQP 1.0 to the form in which Warren stores messages.
func contentOf(encoded []byte) (c amqpclient.Content, _ error) {
	m, err := amqp10wire.ParseMessage(encoded)
	if err != nil {
		return c, err
	}
	stored, _, err := convert.Options{}.Store(m)
	c.Properties, c.Body = stored.Properties, stored.Body
	c.Exchange, _ = amqp10wire.Text(m.Annotations.Get("x-exchange"))
	c.RoutingKey, _ = amqp10wire.Text(m.Annotations.Get("x-routing-key"))
	return c, err
}

// Consume implements Source. The link's credit follows the newest prefetch.
func (r *Receiver) Consume(_, _ string, prefetch int, _ door.Table) (string, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.consumers++
	r.prefetch, r.draining, r.withheld = uint64(prefetch), false, 0
	r.granted = max(r.granted, r.acked+r.prefetch)
	r.report()
	return strconv.Itoa(r.consumers), r.Err()
}

// Cancel implements Source. It drains the credit, so that no message is in flight afterwards. The source takes back any message that
// arrives after the timeout.
func (r *Receiver) Cancel(tag string) error {
	if tag != strconv.Itoa(r.consumers) {
		return nil
	}
	defer r.ExpectAnswer()()
	late := false
	defer time.AfterFunc(fullPrefetchTimeout, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		late = true
		r.changed.Broadcast()
	}).Stop()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.prefetch, r.draining = 0, r.credit() > 0
	if r.draining {
		r.report()
	}
	for (r.draining && r.credit() > 0 || r.arriving != nil) && !late && !r.endSent {
		r.changed.Wait()
	}
	r.draining = true // a later report must not leave credit with the broker
	return r.Err()
}

// leaveUnsettled leaves the oldest delivery, which has this tag, unsettled until Ack names it.
func (r *Receiver) leaveUnsettled(tag uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.kept == nil {
		r.kept = map[uint64]amqp10wire.Optional[uint32]{}
	}
	r.kept[tag] = r.unacked.Pop()
	r.acked++
	r.withheld++
}

// accept settles a range of deliveries. The caller holds mu.
func (r *Receiver) accept(first, last uint32) {
	r.send(&amqp10wire.Disposition{Receiver: true, First: first, Last: last, Settled: true, Outcome: amqp10wire.Outcome{State: amqp10wire.KindAccepted}})
}

// Ack implements Source. It accepts one delivery that was passed over, or else all others up to tag, since a run acknowledges
// those in order.
func (r *Receiver) Ack(tag uint64, _ bool) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if id := r.kept[tag]; id.Set {
		r.accept(id.Value, id.Value)
	}
	delete(r.kept, tag)
	for r.acked < tag {
		first := r.unacked.Pop()
		r.acked++
		if !first.Set {
			continue
		}
		last := first.Value
		// A range stops before the IDs wrap around, since not every broker could read that.
		for ; r.acked < tag && last+1 != 0 && *r.unacked.At(0) == amqp10wire.Some(last+1); r.acked++ {
			last = r.unacked.Pop().Value
		}
		r.accept(first.Value, last)
	}
	// The credit is topped up, so that prefetch messages may be unsettled, including those that were passed over.
	if due := r.acked - r.withheld + r.prefetch; due > r.granted {
		r.granted = due
		r.report()
	}
	return r.Err()
}
