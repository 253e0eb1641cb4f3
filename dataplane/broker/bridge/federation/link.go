package federation

import (
	"context"
	"errors"
	"fmt"
	"time"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/bridge/transfer"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/property"
	"warren/dataplane/queue"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// These are the values of bridge.Key.Kind for federation links.
const (
	QueueLink    = "federated queue"
	ExchangeLink = "federated exchange"
)

// Config is what federation links need of their node.
type Config struct {
	Dialer bridge.Dialer
	// Cluster is the cluster's name, which upstreams see.
	Cluster string
	// OwnSite is the site that a new link gets (state.OwnSite). An existing link may have another.
	OwnSite string
	// TakeoverDelay is how long a node that was declared down may still be running a link.
	TakeoverDelay time.Duration
	// View reads the metadata.
	View func(func(*state.State))
	// RecordProgress replicates the progress of an upstream's links.
	RecordProgress bridge.ProgressRecorder
	// Sources records in the metadata where links have declared queues, so that any node can clean up after them.
	Sources bridge.Sources
	// Demand reports whether a queue, whose master is on this node, has consumers that wait for messages.
	Demand func(ctx context.Context, id uint64) (queue.Demand, error)
}

// Key names a link's job.
func (l Link) Key() bridge.Key {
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

// Job returns the job that runs a link until the link is no longer defined.
func (c Config) Job(l Link) bridge.Job {
	j := bridge.Job{Key: l.Key(), Version: l.Version, Retry: max(l.Upstream.ReconnectDelay, time.Second), Details: l}
	var site *bridge.Site
	// The link of an exchange has a buffer, which is a queue of its own at the upstream. The link waits while its previous node may still
	// be running it, and cleans the buffer up when it ends, unless the upstream's definition keeps the queue.
	if l.Kind == state.KindExchange {
		j = j.WithHistory(l.Record, c.TakeoverDelay, c.RecordProgress)
		site = bridge.NewSite(l.Record, c.Cluster)
	}
	if l.Kind == state.KindExchange && !l.Upstream.KeepQueue {
		j.Clean = (&cleaner{link: link{Config: c, Link: l, site: site}}).clean
	}
	// Successive attempts take the upstream's URIs in turn. They share sizes, the average size of the messages, by which the prefetch is
	// chosen.
	attempts, sizes := 0, &bridge.SizeEstimator{}
	j.Run = func(ctx context.Context, p *bridge.Progress) error {
		r := &link{Config: c, Link: l, progress: p, sizes: sizes, site: site}
		uri := l.Upstream.URIs[attempts%len(l.Upstream.URIs)]
		attempts++
		return r.run(ctx, uri)
	}
	return c.Sources.Record(j, l.Record, l.source, l.inUse)
}

// link is the state of one attempt to run a Link. up is its connection to the upstream, and here its connection to this node.
type link struct {
	Config
	Link
	progress *bridge.Progress
	sizes    *bridge.SizeEstimator
	site     *bridge.Site // nil for the link of a queue
	up, here *bridge.Connection
}

func (l *link) name() string { return l.ConnectionName() }

// ConnectionName is the name that the link gives its connections.
func (l Link) ConnectionName() string {
	return fmt.Sprintf("Federation link (upstream: %s, policy of %s %s)", l.Upstream.Name, l.Kind, l.Name)
}

// run makes one attempt: it connects to the upstream and to this node, and federates the queue or exchange. The link of an exchange starts
// over whenever it needs another buffer.
func (l *link) run(ctx context.Context, uri parameter.URI) (err error) {
	if l.up, err = l.Dialer.Dial(ctx, uri, l.VHost, l.name()); err != nil {
		return err
	}
	defer l.up.Close()
	if l.here, err = l.Dialer.Dial(ctx, parameter.URI{IsLocal: true}, l.VHost, l.name()); err != nil {
		return err
	}
	defer l.here.Close()
	if l.Kind != state.KindExchange {
		return l.followQueue(ctx)
	}
	for {
		if err := l.followExchange(ctx); !errors.Is(err, errOtherBuffer) {
			return err
		}
	}
}

// flow returns the bridge.Flow from the upstream's queue with the given name to this node, without a limit on the number of messages.
// address turns each delivery into the message that is published here.
func (l *link) flow(in *amqpclient.Channel, name string, address func(*amqpclient.Delivery) bridge.OutgoingMessage) *bridge.Flow {
	return &bridge.Flow{
		Source: in, Queue: name, Tag: l.Upstream.ConsumerTag, Window: l.Upstream.Prefetch, Sizes: l.sizes, Open: l.here.Channel,
		Mode: transfer.ModeOf(l.Upstream.AckMode), Count: -1, Address: address, OnMoved: func(int) {},
		Progress: l.progress, OnRefused: l.progress.Refused,
		Redial: func(ctx context.Context) (*bridge.Connection, error) {
			return l.Dialer.DialAny(ctx, l.Upstream.URIs, 0, l.VHost, l.name())
		},
	}
}

const receivedFrom = "x-received-from"

// letter builds the outgoing message for a delivery, and adds visit to its header x-received-from, which records the message's path.
func (l *link) letter(d *amqpclient.Delivery, p *property.Editor, exchange, key string, visit door.Table) bridge.OutgoingMessage {
	if !l.Upstream.TrustUserID {
		p.Delete(property.UserID)
	}
	visit["uri"], visit["redelivered"] = l.up.URI.Redacted(), d.Redelivered
	p.PrependHeader(receivedFrom, visit)
	out := bridge.OutgoingMessage{Content: amqpclient.Content{Exchange: exchange, RoutingKey: key, Body: d.Body}}
	out.Properties, out.Err = p.Bytes()
	return out
}
