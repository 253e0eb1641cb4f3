package federation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/declare"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/property"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// bindingsEvery is how often the local exchange's bindings are compared with those made at the upstream.
const bindingsEvery = 250 * time.Millisecond

var errOtherBuffer = errors.New("the link needs another queue")

// followExchange federates an exchange. It keeps a queue at the upstream (the buffer) bound with the local exchange's bindings, and
// publishes that queue's messages to the local exchange.
func (l *link) followExchange(ctx context.Context) error {
	if err := l.ensureExchange(); err != nil {
		return fmt.Errorf("upstream: %w", err)
	}
	in, err := l.up.Channel()
	if err != nil {
		return err
	}
	defer in.Close()
	control := in
	if !l.Upstream.SingleChannel {
		if control, err = l.up.Channel(); err != nil {
			return err
		}
		defer control.Close()
	}
	b, err := l.openBuffer(ctx, control)
	if err != nil {
		return err
	}
	if err := l.retireEarlier(ctx, b); err != nil {
		return err
	}
	if b.interim { // b only stood in until the queue with the proper name was gone
		return errOtherBuffer
	}
	flow := l.flow(in, b.name, l.addressToExchange)
	flow.OwnQueue = true
	flow.OnStarted = l.reportConnected
	return bridge.RunWithWatcher(ctx, func(ctx context.Context) error { return l.followBindings(ctx, b, nil) }, flow.Run)
}

func (l *link) reportConnected() { l.progress.Connected(l.up.URI.Redacted(), l.Name) }

// addressToExchange addresses a message to the local exchange. It drops a message that has reached max-hops, or has passed through this exchange
// before.
func (l *link) addressToExchange(d *amqpclient.Delivery) bridge.OutgoingMessage {
	p := property.Edit(d.Properties)
	header, _ := p.Header(receivedFrom)
	visits, _ := header.([]any)
	returns := slices.ContainsFunc(visits, func(v any) bool {
		visit, _ := v.(door.Table)
		site, named := visit[door.SiteProperty]
		sameCluster := visit["cluster-name"] == l.Cluster && (!named || site == l.OwnSite)
		return sameCluster && visit["vhost"] == l.VHost && visit["exchange"] == l.Name
	})
	if returns || len(visits) >= l.Upstream.MaxHops {
		return bridge.OutgoingMessage{Drop: true}
	}
	visit := door.Table{"exchange": l.Source(), "cluster-name": l.up.Cluster(), "vhost": l.up.VHost}
	if site := l.up.Site(); site != "" {
		visit[door.SiteProperty] = site
	}
	return l.letter(d, p, l.Name, d.RoutingKey, visit)
}

// ensureExchange declares the source exchange at the upstream, like the local one, unless it exists.
func (l *link) ensureExchange() error {
	d := door.ExchangeDeclare{Name: l.Source(), Durable: true, Passive: true}
	var args []byte
	l.View(func(s *state.State) {
		if x, ok := s.Exchange(l.VHost, l.Name); ok {
			d.Type, d.Durable, d.AutoDelete, args = x.Type, x.Durable, x.AutoDelete, x.Arguments
		}
	})
	send := func(ch *amqpclient.Channel) error { return ch.ExchangeDeclare(d) }
	err := l.up.Do(send)
	if !amqpclient.HasReplyCode(err, door.NotFound) {
		return err
	}
	d.Passive = false
	if d.Arguments, err = declare.Arguments(args); err == nil {
		err = l.up.Do(send)
	}
	if err != nil {
		return fmt.Errorf("declare exchange '%s': %w", d.Name, err)
	}
	return nil
}

// rebinder returns a Rebinder that repeats the link's bindings at the upstream.
func (l *link) rebinder() *bridge.Rebinder {
	return &bridge.Rebinder{Source: l.up, Progress: l.progress, Dial: func(ctx context.Context) (*bridge.Connection, error) {
		return l.Dialer.Dial(ctx, l.up.URI, l.VHost, l.name())
	}}
}

// followBindings keeps a buffer's bindings equal to those of the local exchange. waiting names the queues that must not expire while an
// earlier buffer is emptied. It is nil if the buffer itself is being consumed.
func (l *link) followBindings(ctx context.Context, b *buffer, waiting []string) error {
	again := l.rebinder()
	defer again.Close()
	for {
		if !retry.Sleep(ctx, bindingsEvery) {
			return nil
		}
		if waiting == nil && l.bufferIsOutdated(b) {
			return errOtherBuffer
		}
		again.Renew(ctx, waiting)
		if err := cmp.Or(b.control.Err(), l.bind(b, l.bindings())); err != nil {
			return err
		}
		if again.Due(len(b.bound)) {
			again.Rebind(ctx, func(ch *amqpclient.Channel) error { return l.bind(&buffer{name: b.name, control: ch}, b.bound) })
			var links int // several upstreams may lead to one broker
			l.View(func(s *state.State) { links = len(linksOfExchange(s, l.VHost, l.Name)) })
			again.CheckExtraConsumers(ctx, b.name, max(links, 1)) // reports consumers of the buffer beyond this cluster's own
		}
	}
}

// binding identifies a binding by its routing key and its encoded arguments.
type binding struct{ key, arguments string }

// bindings returns the bindings of the local exchange.
func (l *link) bindings() map[binding]bool {
	var all []*state.Binding
	l.View(func(s *state.State) { all = s.BindingsFrom(l.VHost, l.Name) })
	wanted := map[binding]bool{}
	for _, b := range all {
		if !isMark(b) {
			wanted[binding{b.RoutingKey, string(b.Arguments)}] = true
		}
	}
	return wanted
}

// isMark reports whether a binding only records state of an MQTT session. Such a binding is not propagated, because the upstream's topic
// permissions might refuse its key.
func isMark(b *state.Binding) bool {
	if b.RoutingKey != state.MarkKey { // avoids decoding the arguments of all other bindings
		return false
	}
	arguments, err := declare.Arguments(b.Arguments)
	return err == nil && b.IsMark(arguments)
}

// bind gives a buffer the wanted bindings. A stale binding made by an earlier link remains, and only brings messages that the local
// exchange drops.
func (l *link) bind(b *buffer, wanted map[binding]bool) error {
	change := func(id binding, verb string, f func(door.Binding) error) error {
		args, err := declare.Arguments([]byte(id.arguments))
		if err == nil {
			err = f(door.Binding{Source: l.Source(), Destination: b.name, RoutingKey: id.key, Arguments: args})
		}
		if err != nil {
			return fmt.Errorf("%s with key '%s' at the upstream: %w", verb, id.key, err)
		}
		return nil
	}
	for id := range wanted {
		if b.bound[id] {
			continue
		}
		if err := change(id, "bind", func(x door.Binding) error { return b.control.QueueBind(x, l.Upstream.BindNoWait) }); err != nil {
			return err
		}
	}
	for id := range b.bound {
		if wanted[id] {
			continue
		}
		if err := change(id, "unbind", b.control.QueueUnbind); err != nil {
			return err
		}
	}
	b.bound = wanted
	return nil
}
