package federation

import (
	"context"
	"fmt"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/transfer"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// Kinds of jobs.
const (
	QueueLink    = "federated queue"
	ExchangeLink = "federated exchange"
)

// Config is what links need of their node.
type Config struct {
	Dialer bridge.Dialer
	// Cluster is the cluster's name, which upstreams see.
	Cluster string
	// Doubt is for how long a node that was declared down may still be at work.
	Doubt time.Duration
	// View reads the metadata.
	View func(func(*state.State))
}

// key names a link's job.
func (l Link) key() bridge.Key {
	kind := QueueLink
	if l.Kind == state.KindExchange {
		kind = ExchangeLink
	}
	name := l.Name + " from " + l.Upstream.Name
	if l.Source() != l.Name { // a set may name one upstream several times
		name += " (" + l.Source() + ")"
	}
	return bridge.Key{Kind: kind, VHost: l.VHost, Name: name}
}

// Source is the name of the queue or exchange at the upstream.
func (l Link) Source() string {
	name := l.Upstream.Queue
	if l.Kind == state.KindExchange {
		name = l.Upstream.Exchange
	}
	if name == nil || *name == "" {
		return l.Name
	}
	return *name
}

// Job runs a link until it is not wanted any more.
func (c Config) Job(l Link) bridge.Job {
	j := bridge.Job{Key: l.key(), Version: l.Version, Retry: max(l.Upstream.ReconnectDelay, time.Second), About: l}
	if l.Doubt {
		j.Wait = c.Doubt
	}
	attempts := 0
	j.Run = func(ctx context.Context, p *bridge.Progress) error {
		r := &link{Config: c, Link: l, progress: p}
		uri := l.Upstream.URIs[attempts%len(l.Upstream.URIs)]
		attempts++
		return r.run(ctx, uri)
	}
	return j
}

// link is one attempt.
type link struct {
	Config
	Link
	progress *bridge.Progress
	up, here *bridge.Connection
}

func (l *link) run(ctx context.Context, uri parameter.URI) (err error) {
	name := fmt.Sprintf("Federation link (upstream: %s, policy of %s %s)", l.Upstream.Name, l.Kind, l.Name)
	if l.up, err = l.Dialer.Dial(ctx, uri, l.VHost, name); err != nil {
		return err
	}
	defer l.up.Close()
	if l.here, err = l.Dialer.Dial(ctx, parameter.URI{Local: true}, l.VHost, name); err != nil {
		return err
	}
	defer l.here.Close()
	if l.Kind == state.KindExchange {
		return l.followExchange(ctx)
	}
	return l.followQueue(ctx)
}

// move passes messages of an upstream queue on until ctx ends, and leaves there what has not been passed on.
func (l *link) move(ctx context.Context, queue string, args amqp.Table, address func(*amqp.Delivery) bridge.Letter) error {
	in, err := l.up.Channel()
	if err != nil {
		return err
	}
	defer in.Close() // returns what is not acknowledged
	flow := bridge.Flow{
		Source: in, Reopen: l.here.Channel, Window: l.Upstream.Prefetch, Mode: transfer.ModeOf(l.Upstream.AckMode), Count: -1,
		Address: address, Moved: l.progress.Moved, Refused: l.progress.Refused,
	}
	if flow.Destination, err = l.here.Channel(); err != nil {
		return err
	}
	defer func() { _ = flow.Destination.Close() }() // nothing is under way in it
	if err := in.Qos(l.Upstream.Prefetch, 0, false); err != nil {
		return err
	}
	if flow.Deliveries, err = in.Consume(queue, l.Upstream.ConsumerTag, false, false, false, false, args); err != nil {
		return fmt.Errorf("consume queue '%s' at the upstream: %w", queue, err)
	}
	return flow.Run(ctx)
}

// copy is a message with the header that says where it has been; visit is the new entry.
func (l *link) copy(d *amqp.Delivery, visit amqp.Table) amqp.Publishing {
	p := bridge.Copy(d)
	if !l.Upstream.TrustUserID {
		p.UserId = ""
	}
	visit["uri"], visit["redelivered"] = l.up.URI.Redacted(), d.Redelivered
	before, _ := p.Headers["x-received-from"].([]any)
	bridge.SetHeader(&p, "x-received-from", append([]any{visit}, before...))
	return p
}
