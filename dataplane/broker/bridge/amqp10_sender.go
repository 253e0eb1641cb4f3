package bridge

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	azure "github.com/Azure/go-amqp"

	"warren/dataplane/amqp/outbound"
	"warren/dataplane/amqp10/convert"
	"warren/dataplane/amqp10/wire"
	"warren/dataplane/message"
	"warren/dataplane/message/field"
	"warren/metadata/parameter"
)

// maxReceipts is how many messages of a Sender may lack their outcomes before Publish waits.
const maxReceipts = 4096

// Sender is a destination that speaks AMQP 1.0. Close it.
type Sender struct {
	link10
	// Edit, if not nil, changes each encoded message.
	Edit func([]byte) ([]byte, error)

	link     *azure.Sender
	receipts chan azure.SendReceipt
	stop     func() // ends awaitOutcomes, and waits for it
}

// Send attaches to an address. The terminus is durable, as that of RabbitMQ's shovels is.
func (d Dialer) Send(ctx context.Context, to parameter.URI, address, name string) (*Sender, error) {
	s := &Sender{link10: link10{URI: to}, receipts: make(chan azure.SendReceipt, maxReceipts)}
	refuse := func(*wire.Transfer, []byte) error { return errNoCredit }
	err := s.open(ctx, d, name, refuse, func(ctx context.Context) (err error) {
		s.link, err = s.session.NewSender(ctx, address, &azure.SenderOptions{
			TargetDurability: azure.DurabilityUnsettledState, SettlementMode: azure.SenderSettleModeUnsettled.Ptr(),
		})
		return err
	})
	if err != nil {
		return nil, err
	}
	var waiting sync.WaitGroup
	waiting.Go(s.awaitOutcomes)
	s.stop = sync.OnceFunc(func() {
		close(s.receipts)
		waiting.Wait()
	})
	return s, nil
}

// Publish sends a stored message, and waits for credit if need be.
func (s *Sender) Publish(c outbound.Content, _ bool) error {
	if err := s.Err(); err != nil {
		return err
	}
	body, err := c.ReadBody()
	if err != nil {
		return err
	}
	stored := message.Message{Exchange: c.Exchange, RoutingKey: c.RoutingKey, Properties: c.Properties, Body: body}
	encoded := slices.Concat(convert.Options{PlainReplyTo: true}.Render(&stored, false).Parts...)
	if s.Edit != nil {
		if encoded, err = s.Edit(encoded); err != nil {
			return fmt.Errorf("%w: %w", field.ErrUnsendable, err)
		}
	}
	receipt, err := s.link.SendWithReceipt(context.Background(), azure.NewMessage(encoded), nil) // see verbatim
	var refusal *azure.Error
	switch {
	case err == nil:
		s.receipts <- receipt
	case errors.As(err, &refusal) && refusal.Condition == azure.ErrCondMessageSizeExceeded:
		return fmt.Errorf("%w: %s", field.ErrUnsendable, refusal.Description)
	default:
		s.End(err)
	}
	return err
}

// awaitOutcomes takes only accepted for an arrival. Verdicts go by their order, so none follows a missing one.
func (s *Sender) awaitOutcomes() {
	var err error
	for receipt := range s.receipts {
		var outcome azure.DeliveryState
		if err == nil {
			outcome, err = receipt.Wait(context.Background())
		}
		if err != nil {
			s.End(err)
			continue
		}
		switch outcome.(type) {
		case *azure.StateAccepted:
			s.Decide(outbound.Confirmed)
		case *azure.StateReleased:
			s.Decide(outbound.Returned)
		default:
			s.Decide(outbound.Nacked)
		}
	}
}

// Close may be called again, but not during Publish.
func (s *Sender) Close() {
	s.link10.Close()
	s.stop()
}
