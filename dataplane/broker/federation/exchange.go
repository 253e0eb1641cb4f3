package federation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	warren "warren/dataplane/amqp"
	"warren/dataplane/broker/bridge"
	"warren/metadata/state"
)

// bindingsEvery is how often the bindings here are compared with those at the upstream.
const bindingsEvery = 250 * time.Millisecond

// followExchange keeps a queue at the upstream with the bindings that the exchange has here, and publishes its messages to the exchange.
func (l *link) followExchange(ctx context.Context) error {
	exchange := l.Source()
	ch, err := l.up.Channel()
	if err != nil {
		return err
	}
	var kind string
	l.View(func(s *state.State) {
		if x, ok := s.Exchange(l.VHost, l.Name); ok {
			kind = x.Type
		}
	})
	if err := l.ensureExchange(exchange, kind); err != nil {
		return fmt.Errorf("upstream: %w", err)
	}
	args := amqp.Table{"x-internal-purpose": "federation"}
	if l.Upstream.Expires > 0 {
		args["x-expires"] = l.Upstream.Expires
	}
	if l.Upstream.MessageTTL > 0 {
		args["x-message-ttl"] = l.Upstream.MessageTTL
	}
	queue := fmt.Sprintf("federation: %s -> %s:%s:%s", exchange, l.Cluster, l.VHost, l.Name)
	if _, err := ch.QueueDeclare(queue, true, false, false, false, args); err != nil {
		return fmt.Errorf("declare queue '%s' at the upstream (after a change of expires or message-ttl, delete it there): %w", queue, err)
	}
	bound := map[binding]amqp.Table{}
	if err := l.bind(ch, queue, exchange, bound); err != nil {
		return err
	}
	l.progress.Connected(l.up.URI.Redacted(), l.Name)
	run, stop := context.WithCancel(ctx)
	defer stop()
	following := make(chan error, 1)
	go func() {
		defer stop()
		following <- l.followBindings(run, ch, queue, exchange, bound)
	}()
	err = l.move(run, queue, nil, l.forward)
	stop()
	return cmp.Or(<-following, err)
}

// forward addresses a message to the exchange here, unless it has come far enough or has been here before.
func (l *link) forward(d *amqp.Delivery) bridge.Letter {
	visits, _ := d.Headers["x-received-from"].([]any)
	returns := slices.ContainsFunc(visits, func(v any) bool {
		visit, _ := v.(amqp.Table)
		return visit["cluster-name"] == l.Cluster && visit["vhost"] == l.VHost && visit["exchange"] == l.Name
	})
	cluster, _ := l.up.Properties["cluster_name"].(string)
	return bridge.Letter{
		Drop: returns || len(visits) >= l.Upstream.MaxHops, Exchange: l.Name, Key: d.RoutingKey,
		Publishing: l.copy(d, amqp.Table{"exchange": l.Source(), "cluster-name": cluster, "vhost": l.up.Config.Vhost}),
	}
}

// ensureExchange declares an exchange like the one here unless there is one.
func (l *link) ensureExchange(name, kind string) error {
	ch, err := l.up.Channel()
	if err != nil {
		return err
	}
	var refused *amqp.Error
	err = ch.ExchangeDeclarePassive(name, kind, true, false, false, false, nil)
	if !errors.As(err, &refused) || refused.Code != amqp.NotFound {
		return errors.Join(err, ch.Close())
	}
	if ch, err = l.up.Channel(); err != nil {
		return err
	}
	if err := ch.ExchangeDeclare(name, kind, true, false, false, false, nil); err != nil {
		return fmt.Errorf("declare exchange '%s': %w", name, err)
	}
	return ch.Close()
}

func (l *link) followBindings(ctx context.Context, ch *amqp.Channel, queue, exchange string, bound map[binding]amqp.Table) error {
	for {
		select {
		case <-time.After(bindingsEvery):
		case <-ctx.Done():
			return nil
		}
		if err := l.bind(ch, queue, exchange, bound); err != nil {
			return err
		}
	}
}

// binding is the key and the encoded arguments of one.
type binding struct{ key, arguments string }

// bind brings the bindings at the upstream in line with those here; bound are those that it made. What an earlier link bound and nobody here
// wants any more brings messages that the exchange drops.
func (l *link) bind(ch *amqp.Channel, queue, exchange string, bound map[binding]amqp.Table) error {
	var all []*state.Binding
	l.View(func(s *state.State) { all = s.BindingsFrom(l.VHost, l.Name) })
	wanted := map[binding]bool{}
	for _, b := range all {
		id := binding{b.RoutingKey, string(b.Arguments)}
		wanted[id] = true
		if _, ok := bound[id]; ok {
			continue
		}
		args := bridge.Arguments(warren.DescribeTable(b.Arguments))
		if err := ch.QueueBind(queue, b.RoutingKey, exchange, false, args); err != nil {
			return fmt.Errorf("bind with key '%s' at the upstream: %w", b.RoutingKey, err)
		}
		bound[id] = args
	}
	for id, args := range bound {
		if wanted[id] {
			continue
		}
		if err := ch.QueueUnbind(queue, id.key, exchange, args); err != nil {
			return fmt.Errorf("unbind key '%s' at the upstream: %w", id.key, err)
		}
		delete(bound, id)
	}
	return nil
}
