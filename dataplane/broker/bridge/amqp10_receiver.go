package bridge

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"

	azure "github.com/Azure/go-amqp"

	"warren/dataplane/amqp/outbound"
	"warren/dataplane/amqp10/convert"
	"warren/dataplane/amqp10/wire"
	"warren/dataplane/door"
	"warren/metadata/parameter"
)

// largestReceived bounds a message. AMQP 1.0 does not announce its size, so a window counts it only when it is whole.
const largestReceived = 128<<20 + wire.MaxMetadata

var errNoCredit = errors.New("the broker has sent a message without credit")

// Receiver is a Source that speaks AMQP 1.0. Its deliveries are stored messages, with tags from 1. Close it.
type Receiver struct {
	link10
	link              *azure.Receiver
	granted, received atomic.Uint64 // messages

	// Of the run.
	consumers       int
	prefetch, acked uint64

	// Of the connection's reader.
	partial    []byte
	unreadable error
}

// Receive attaches to an address. The terminus is durable, as that of RabbitMQ's shovels is.
func (d Dialer) Receive(ctx context.Context, from parameter.URI, address, name string) (*Receiver, error) {
	r := &Receiver{link10: link10{URI: from}}
	return r, r.open(ctx, d, name, r.receive, func(ctx context.Context) (err error) {
		r.link, err = r.session.NewReceiver(ctx, address, &azure.ReceiverOptions{
			Credit: -1, SourceDurability: azure.DurabilityUnsettledState,
			RequestedSenderSettleMode: azure.SenderSettleModeUnsettled.Ptr(),
		})
		return err
	})
}

func (r *Receiver) receive(t *wire.Transfer, payload []byte) error {
	switch {
	case r.received.Load() >= r.granted.Load():
		return errNoCredit
	case t.Aborted: // the library would miscount the credit
		return errors.New("the broker has aborted a delivery")
	case t.Format != 0:
		r.unreadable = fmt.Errorf("it has the unknown message format %#x", t.Format)
	case len(r.partial)+len(payload) > largestReceived:
		r.unreadable = fmt.Errorf("it has more than %d MiB", largestReceived>>20)
	case r.unreadable == nil:
		r.partial = append(r.partial, payload...)
	}
	if t.More {
		return nil
	}
	d := outbound.Received{Tag: r.received.Load() + 1, Unreadable: r.unreadable}
	if d.Unreadable == nil {
		d.Content, d.Unreadable = contentOf(r.partial)
	}
	r.partial, r.unreadable = nil, nil
	r.Deliver(d)
	r.received.Add(1)
	return nil
}

func contentOf(encoded []byte) (c outbound.Content, _ error) {
	m, err := wire.ParseMessage(encoded)
	if err != nil {
		return c, err
	}
	stored, _, err := convert.Options{}.Store(m)
	c.Properties, c.Body = stored.Properties, stored.Body
	c.Exchange, _ = wire.Text(m.Annotations.Get("x-exchange"))
	c.RoutingKey, _ = wire.Text(m.Annotations.Get("x-routing-key"))
	return c, err
}

// Consume implements Source. The link's credit follows the newest prefetch.
func (r *Receiver) Consume(_, _ string, prefetch int, _ door.Table) (string, error) {
	r.consumers++
	r.prefetch = uint64(prefetch)
	return strconv.Itoa(r.consumers), r.grant()
}

func (r *Receiver) grant() error {
	had, want := r.granted.Load(), r.acked+r.prefetch
	if want <= had {
		return nil
	}
	r.granted.Store(want)
	return r.link.IssueCredit(uint32(want - had))
}

// Cancel implements Source. It drains the credit, so that no message is on its way afterwards.
func (r *Receiver) Cancel(tag string) error {
	if tag != strconv.Itoa(r.consumers) {
		return nil
	}
	if r.prefetch = 0; r.received.Load() < r.granted.Load() {
		defer r.ExpectAnswer()()
		ctx, cancel := context.WithTimeout(context.Background(), owedTimeout)
		defer cancel()
		_ = r.link.DrainCredit(ctx, nil) // the source takes back what comes too late
	}
	return r.Err()
}

// Ack implements Source. It accepts all deliveries up to tag, since a run acknowledges in order.
func (r *Receiver) Ack(tag uint64, _ bool) error {
	for ; r.acked < tag; r.acked++ {
		m, err := r.link.Receive(context.Background(), nil) // the library has kept them, without their contents
		if err == nil {
			err = r.link.AcceptMessage(context.Background(), m)
		}
		if err != nil {
			return err
		}
	}
	return r.grant()
}
