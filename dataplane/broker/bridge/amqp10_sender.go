package bridge

import (
	"context"
	"fmt"
	"slices"

	"warren/dataplane/base/deque"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/door/amqp10/convert"
	"warren/dataplane/message"
	"warren/dataplane/message/amqp10wire"
	"warren/dataplane/message/field"
	"warren/metadata/parameter"
)

// Sender is a destination that speaks AMQP 1.0, to which a run publishes. The embedded link10 owns the connection, and calls the Sender's
// methods of the interface role with mu held. The caller must close the Sender.
type Sender struct {
	link10
	// Edit, if not nil, changes each encoded message.
	Edit func([]byte) ([]byte, error)

	maxSize uint64 // of a message; 0: no limit

	// Guarded by mu.
	count, credit uint32 // the standard's delivery-count and link-credit
	drain         bool   // the broker wants the credit used up or given back
	// verdicts holds the broker's answers to the deliveries from the ID oldest on, or 0 where the answer is outstanding. The run gets them
	// in that order.
	verdicts deque.Deque[amqpclient.Verdict]
	oldest   uint32
	reason   error // of the last refusal; nil if the broker gave none
}

// Send connects to a broker and attaches a sending link to an address.
func (d Dialer) Send(ctx context.Context, to parameter.URI, address, name string) (*Sender, error) {
	s := &Sender{link10: link10{URI: to}}
	return s, s.open(ctx, d, name, s, &amqp10wire.Attach{
		SendMode: amqp10wire.SendUnsettled, Source: &amqp10wire.Terminus{Kind: amqp10wire.KindSource},
		Target: &amqp10wire.Terminus{Kind: amqp10wire.KindTarget, Address: address, Durable: durableTerminus},
	})
}

// attached implements role. It accepts any settle mode, since the mode that a receiver names is only a wish.
func (s *Sender) attached(a *amqp10wire.Attach) error {
	s.maxSize = a.MaxMessageSize
	return nil
}

// flow implements role. It takes the credit that the broker grants, and schedules the answer to a drain.
func (s *Sender) flow(f *amqp10wire.Flow) {
	if f.LinkCredit.Set {
		s.credit = amqp10wire.Remaining(f.LinkCredit.Value, s.count-f.DeliveryCount.Value)
	}
	s.drain = f.Drain
	if s.drain {
		wake(s.reportDue) // until then the run may use the credit
	}
}

// report implements role. During a drain it first gives up the unused credit.
func (s *Sender) report() {
	if s.drain {
		s.count, s.credit = s.count+s.credit, 0
	}
	s.sendFlow(s.count, s.credit, s.drain, amqp10wire.Some[uint32](0))
}

// transfer implements role. It fails, because the broker must not send messages on this link.
func (s *Sender) transfer(*amqp10wire.Transfer, []byte) error { return errNoCredit }

// lacksCredit reports whether Publish would have to wait for link credit or for the session's window. News signals when
// that may have changed.
func (s *Sender) lacksCredit() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.endSent && (s.credit == 0 || s.remoteWindow == 0)
}

// Publish sends a message that is in Warren's stored form. It waits while the link has no credit, or the session's window or the send
// buffer is full.
func (s *Sender) Publish(c amqpclient.Content, _ bool) error {
	if err := s.Err(); err != nil {
		return err
	}
	rest, err := s.encode(c)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for t := (amqp10wire.Transfer{More: true}); t.More; {
		// Only a message's first frame, which has no delivery ID yet, needs link credit. endSent means that this side has ended the session
		// or the connection.
		for !s.endSent && (s.credit == 0 && !t.DeliveryID.Set || s.remoteWindow == 0 || len(s.out) > sendBuffer) {
			s.changed.Wait()
		}
		if s.endSent {
			return s.Err()
		}
		if !t.DeliveryID.Set {
			t.DeliveryID, s.count, s.credit = amqp10wire.Some(s.oldest+uint32(s.verdicts.Len())), s.count+1, s.credit-1
			s.verdicts.Push(0)
		}
		size := min(len(rest), s.maxPayload)
		t.More = size < len(rest)
		s.out, rest = append(amqp10wire.AppendFrame(s.out, 0, &t, size), rest[:size]...), rest[size:]
		wake(s.pending)
		s.remoteWindow, s.nextOutgoing = s.remoteWindow-1, s.nextOutgoing+1
		if s.nextOutgoing%(sessionWindow/2) == 0 {
			wake(s.reportDue) // it renews the outgoing window
		}
	}
	return nil
}

// encode converts a stored message to AMQP 1.0. A message that Edit refuses or that is too large fails with
// field.ErrUnsendable.
func (s *Sender) encode(c amqpclient.Content) ([]byte, error) {
	if err := s.checkSize(c.BodySize()); err != nil { // checked before a spooled body is read into memory
		return nil, err
	}
	body, err := c.ReadBody()
	if err != nil {
		return nil, err
	}
	stored := message.Message{Exchange: c.Exchange, RoutingKey: c.RoutingKey, Properties: c.Properties, Body: body}
	encoded := slices.Concat(convert.Options{PlainReplyTo: true}.Render(&stored, false).Parts...)
	if s.Edit != nil {
		if encoded, err = s.Edit(encoded); err != nil {
			return nil, fmt.Errorf("%w: %w", field.ErrUnsendable, err)
		}
	}
	if s.brokerNeedsBody {
		encoded = amqp10wire.WithBody(encoded)
	}
	return encoded, s.checkSize(len(encoded))
}

// checkSize refuses a message above the broker's max-message-size.
func (s *Sender) checkSize(size int) error {
	if s.maxSize > 0 && uint64(size) > s.maxSize {
		return fmt.Errorf("%w: it exceeds the destination's max-message-size of %d bytes", field.ErrUnsendable, s.maxSize)
	}
	return nil
}

// verdictOf translates the broker's disposition to a verdict; only the outcome accepted counts as a confirm. It returns 0
// while the outcome is open. The error is the broker's reason for a refusal, if it has given one.
func verdictOf(d *amqp10wire.Disposition) (amqpclient.Verdict, error) {
	switch {
	case d.State == amqp10wire.KindAccepted:
		return amqpclient.Confirmed, nil
	case d.State == amqp10wire.KindReleased:
		return amqpclient.Returned, nil
	case d.State == amqp10wire.KindRejected && d.Error != nil:
		return amqpclient.Nacked, refusal(d.Error.Error())
	case d.State == amqp10wire.KindRejected:
		return amqpclient.Nacked, nil
	case d.State == amqp10wire.KindModified:
		return amqpclient.Nacked, refusal("the outcome is modified")
	case d.Settled:
		return amqpclient.Nacked, refusal("it was settled without an outcome")
	}
	return 0, nil
}

// disposition implements role. It records the verdict for a range of deliveries, and passes verdicts on to the run in the
// order of the publishes.
func (s *Sender) disposition(d *amqp10wire.Disposition) error {
	verdict, reason := verdictOf(d)
	if !d.Receiver || verdict == 0 {
		return nil
	}
	// Delivery IDs wrap around, so their differences are taken as signed 32-bit numbers.
	first, span := int64(int32(d.First-s.oldest)), int64(int32(d.Last-d.First))
	if span < 0 {
		return fmt.Errorf("the broker's disposition ends at %d, before it begins at %d", d.Last, d.First)
	}
	for i := max(first, 0); i <= first+span && i < int64(s.verdicts.Len()); i++ {
		known, id := s.verdicts.At(int(i)), s.oldest+uint32(i)
		if *known != 0 {
			continue
		}
		*known = verdict
		if verdict != amqpclient.Confirmed {
			s.reason = reason
		}
		if !d.Settled { // the broker settles second
			s.send(&amqp10wire.Disposition{First: id, Last: id, Settled: true, Outcome: amqp10wire.Outcome{State: d.State}})
		}
	}
	for ; s.verdicts.Len() > 0 && *s.verdicts.At(0) != 0; s.oldest++ {
		s.AddVerdict(s.verdicts.Pop())
	}
	return nil
}

// lastReason is the broker's reason for its latest refusal, or nil.
func (s *Sender) lastReason() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.reason
}
