package queueproxy

import (
	"context"
	"slices"
	"sync"

	"warren/dataplane/message"
	"warren/dataplane/origin"
)

// Publisher publishes the node's own messages on a channel that no client has, and collects their confirms. It numbers the publishes
// from 1. One goroutine uses it.
type Publisher struct {
	channel *Channel
	last    uint64 // the number of the newest publish
	answers publisherAnswers
}

// publisherAnswers is the Receiver of a Publisher's channel.
type publisherAnswers struct {
	arrived chan struct{} // has room for one signal

	mu         sync.Mutex
	unanswered map[uint64]bool
	refused    []uint64
}

// NewPublisher returns a Publisher on the channel that open makes, such as Table.NewInternalChannel.
func NewPublisher(open func(Receiver) *Channel) *Publisher {
	p := &Publisher{answers: publisherAnswers{arrived: make(chan struct{}, 1), unanswered: map[uint64]bool{}}}
	p.channel = open(&p.answers)
	return p
}

// Publish hands a message to its targets, of which there must be at least one, and returns the number of the publish. It waits while a
// target has no room, but not for the confirm. If ctx ends meanwhile, the message may still arrive.
func (p *Publisher) Publish(ctx context.Context, targets []*Proxy, m message.Message) (uint64, error) {
	p.last++
	p.answers.mu.Lock()
	p.answers.unanswered[p.last] = true
	p.answers.mu.Unlock()
	room := p.channel.Publish(targets, p.last, m)
	if room == nil {
		return p.last, nil
	}
	p.Flush()
	return p.last, awaitSignal(ctx, room)
}

// Flush sends the publishes that have been gathered.
func (p *Publisher) Flush() { p.channel.Flush() }

// AwaitAnswers waits until each publish is confirmed or refused, or returns the cause of ctx's end.
func (p *Publisher) AwaitAnswers(ctx context.Context) error {
	p.Flush()
	for !p.answers.complete() {
		if err := awaitSignal(ctx, p.answers.arrived); err != nil {
			return err
		}
	}
	return nil
}

// Confirmed reports whether all targets of a publish have confirmed it.
func (p *Publisher) Confirmed(number uint64) bool {
	p.answers.mu.Lock()
	defer p.answers.mu.Unlock()
	return !p.answers.unanswered[number] && !slices.Contains(p.answers.refused, number)
}

// Refused returns the numbers of the publishes that were refused so far, in ascending order.
func (p *Publisher) Refused() []uint64 {
	p.answers.mu.Lock()
	defer p.answers.mu.Unlock()
	return slices.Sorted(slices.Values(p.answers.refused))
}

// Close ends the channel, as Channel.Close does.
func (p *Publisher) Close(ctx context.Context) { p.channel.Close(ctx) }

func awaitSignal(ctx context.Context, signal <-chan struct{}) error {
	select {
	case <-signal:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

func (a *publisherAnswers) complete() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.unanswered) == 0
}

// Confirm implements Receiver.
func (a *publisherAnswers) Confirm(numbers []uint64, ok bool) {
	a.mu.Lock()
	for _, number := range numbers {
		delete(a.unanswered, number)
	}
	if !ok {
		a.refused = append(a.refused, numbers...)
	}
	a.mu.Unlock()
	select {
	case a.arrived <- struct{}{}:
	default:
	}
}

// Deliver implements Receiver. A Publisher consumes nothing.
func (*publisherAnswers) Deliver(*Proxy, []origin.Delivery) {}

// ConsumerCancelled implements Receiver.
func (*publisherAnswers) ConsumerCancelled(string, bool) {}
