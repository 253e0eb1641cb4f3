package session

import (
	"context"
	"testing"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/metadata/state"
)

func TestOpen(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		r.meta.Must(&state.PutUser{User: state.User{Name: "nobody"}})
		for _, c := range []struct{ user, vhost, text string }{
			{"guest", "nosuch", "vhost nosuch not found"},
			{"nobody", "/", "access to vhost '/' refused for user 'nobody'"},
		} {
			_, err := r.service.Open(door.ConnectionInfo{User: door.User{Name: c.user}, VHost: c.vhost})
			refused(t, c.user+" opens "+c.vhost, err, door.NotAllowed, c.text)
		}
		if a, b := r.connect("guest"), r.connect("guest"); a.Number() == b.Number() || a.Info().VHost != "/" {
			t.Errorf("connections %d and %d of vhost %q", a.Number(), b.Number(), a.Info().VHost)
		}
	})
}

// Each operation needs the permissions that RabbitMQ asks for. The user may configure, write and read only what begins with c, w and r.
func TestPermissions(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		r.user("u", "^c", "^w", "^r")
		all := r.client()
		for _, name := range []string{"c", "w", "r"} {
			all.declare(name, nil)
			if err := all.ExchangeDeclare(context.Background(), door.ExchangeDeclare{Name: name, Type: "direct", Durable: true}); err != nil {
				t.Fatal(err)
			}
		}
		c := r.open(r.connect("u"))
		ctx := context.Background()
		do := map[string]func(name string) error{
			"declare a queue": func(name string) error {
				_, err := c.QueueDeclare(ctx, door.QueueDeclare{Name: name, Durable: true})
				return err
			},
			"delete a queue": func(name string) error {
				_, err := c.QueueDelete(ctx, door.QueueDelete{Name: name + "-not-there"})
				return err
			},
			"declare an exchange": func(name string) error {
				return c.ExchangeDeclare(ctx, door.ExchangeDeclare{Name: name, Type: "direct", Durable: true})
			},
			"delete an exchange": func(name string) error {
				return c.ExchangeDelete(ctx, door.ExchangeDelete{Name: name + "-not-there"})
			},
			"publish": func(name string) error {
				_, err := c.Publish(door.Publish{Message: message.Message{Exchange: name}})
				return err
			},
			"consume": func(name string) error { return c.Consume(ctx, door.Consume{Queue: name, Tag: name}) },
			"get": func(name string) error {
				_, _, err := c.Get(ctx, name, true)
				return err
			},
			"purge": func(name string) error {
				_, err := c.QueuePurge(ctx, name)
				return err
			},
			"bind a queue":      func(name string) error { return c.QueueBind(ctx, door.Binding{Source: "r", Destination: name}) },
			"unbind a queue":    func(name string) error { return c.QueueUnbind(ctx, door.Binding{Source: "r", Destination: name}) },
			"bind an exchange":  func(name string) error { return c.ExchangeBind(ctx, door.Binding{Source: "r", Destination: name}) },
			"bind to an source": func(name string) error { return c.ExchangeBind(ctx, door.Binding{Source: name, Destination: "w"}) },
		}
		needs := map[string]string{
			"declare a queue": "c", "delete a queue": "c", "declare an exchange": "c", "delete an exchange": "c",
			"publish": "w", "bind a queue": "w", "unbind a queue": "w", "bind an exchange": "w",
			"consume": "r", "get": "r", "purge": "r", "bind to an source": "r",
		}
		for what, f := range do {
			for _, name := range []string{"c", "w", "r"} {
				err := f(name)
				if name == needs[what] {
					if err != nil {
						t.Errorf("%s %s: %v", what, name, err)
					}
					continue
				}
				refused(t, what+" "+name, err, door.AccessRefused, "in vhost '/' refused for user 'u'")
			}
		}
	})
}

// Who declares a queue could otherwise read or write through its dead letter exchange what he may not.
func TestPermissionsOfTargets(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		r.user("u", ".*", "^w", "^r")
		c := r.open(r.connect("u"))
		ctx := context.Background()
		queue := func(name, exchange string) error {
			_, err := c.QueueDeclare(ctx, door.QueueDeclare{Name: name, Arguments: door.Table{"x-dead-letter-exchange": exchange}})
			return err
		}
		exchange := func(name, alternate string) error {
			return c.ExchangeDeclare(ctx, door.ExchangeDeclare{Name: name, Type: "fanout", Arguments: door.Table{"alternate-exchange": alternate}})
		}
		for what, f := range map[string]func(name, target string) error{"queue": queue, "exchange": exchange} {
			refused(t, what+" that he may not read", f("x", "w"), door.AccessRefused, "access to "+what+" 'x'")
			refused(t, what+" with a target that he may not write", f("r", "x"), door.AccessRefused, "access to exchange 'x'")
			for range 2 {
				if err := f("r", "w"); err != nil {
					t.Errorf("%s: %v", what, err)
				}
			}
		}
	})
}

// A dead letter exchange that is no name is a fault of the declaration, whatever its user may do.
func TestTargetThatIsNoName(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		r.user("u", ".*", "", "")
		c := r.open(r.connect("u"))
		_, err := c.QueueDeclare(context.Background(), door.QueueDeclare{Name: "q", Arguments: door.Table{"x-dead-letter-exchange": int32(1)}})
		refused(t, "a number", err, door.PreconditionFailed, "invalid type 'signedint' for arg 'x-dead-letter-exchange'")
	})
}

// The default exchange is amq.default in permissions; an empty pattern allows nothing.
func TestPermissionPatterns(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		for _, c := range []struct {
			write   string
			allowed bool
		}{{".*", true}, {"^amq.default$", true}, {"amq", true}, {"", false}, {"^$", false}, {"^x$", false}, {"(", false}} {
			r := newRig(t)
			r.meta.Must(&state.PutUser{User: state.User{Name: "u"}})
			r.meta.Must(&state.SetPermission{Permission: state.Permission{User: "u", Vhost: "/", Write: c.write}})
			_, err := r.open(r.connect("u")).Publish(door.Publish{Message: message.Message{RoutingKey: "nosuch"}})
			if (err == nil) != c.allowed {
				t.Errorf("pattern %q: %v", c.write, err)
			}
		}
	})
}

// Permissions hold for connections that are open already.
func TestPermissionsChange(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		r.user("u", ".*", ".*", ".*")
		c := r.open(r.connect("u"))
		publish := func() error {
			_, err := c.Publish(door.Publish{Message: message.Message{Exchange: "amq.fanout"}})
			return err
		}
		if err := publish(); err != nil {
			t.Fatal(err)
		}
		r.user("u", ".*", "^other$", ".*")
		refused(t, "publish without permission", publish(), door.AccessRefused, "access to exchange 'amq.fanout' in vhost '/' refused for user 'u'")
		c.declare("q", nil)
		r.user("u", "^other$", ".*", ".*")
		_, err := c.QueueDeclare(context.Background(), door.QueueDeclare{Name: "q"})
		refused(t, "declare without permission", err, door.AccessRefused, "configure access to queue 'q'")
		r.meta.Must(&state.ClearPermission{User: "u", Vhost: "/"})
		refused(t, "publish without any permission", publish(), door.AccessRefused, "access to exchange 'amq.fanout'")
	})
}

// Topic permissions restrict routing keys, of topic exchanges only. {username} stands for the user.
func TestTopicPermissions(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		r.user("u", ".*", ".*", ".*")
		r.meta.Must(&state.SetTopicPermission{Permission: state.TopicPermission{
			User: "u", Vhost: "/", Exchange: "amq.topic", Write: "^{username}\\.", Read: "^read\\.",
		}})
		r.meta.Must(&state.SetTopicPermission{Permission: state.TopicPermission{
			User: "u", Vhost: "/", Exchange: "amq.direct", Write: "^$", Read: "^$",
		}})
		for name, write := range map[string]string{"z": "^z$", "odd": "("} {
			r.meta.Must(&state.DeclareExchange{Vhost: "/", Name: name, Type: "topic"})
			r.meta.Must(&state.SetTopicPermission{Permission: state.TopicPermission{User: "u", Vhost: "/", Exchange: name, Write: write}})
		}
		r.meta.Must(&state.DeclareExchange{Vhost: "/", Name: "free", Type: "topic"})
		c := r.open(r.connect("u"))
		ctx := context.Background()
		c.declare("q", nil)
		publish := func(exchange, key string) error {
			_, err := c.Publish(door.Publish{Message: message.Message{Exchange: exchange, RoutingKey: key}})
			return err
		}
		for _, key := range [][2]string{{"amq.topic", "u.x"}, {"amq.direct", "v.x"}, {"amq.fanout", "v.x"}, {"", "q"}, {"free", "v.x"}, {"z", "z"}} {
			if err := publish(key[0], key[1]); err != nil {
				t.Errorf("publish to %q: %v", key, err)
			}
		}
		refused(t, "a pattern that is none", publish("odd", "x"), door.AccessRefused, "access to topic 'x' in exchange 'odd'")
		refused(t, "publish", publish("amq.topic", "v.x"), door.AccessRefused, "access to topic 'v.x' in exchange 'amq.topic' in vhost '/' refused for user 'u'")
		for _, header := range []string{"CC", "BCC"} {
			p, err := property.Append(nil, property.List{Present: property.Headers, Headers: door.Table{header: []any{"u.y", "v.x"}}})
			if err != nil {
				t.Fatal(err)
			}
			_, err = c.Publish(door.Publish{Message: message.Message{Exchange: "amq.topic", RoutingKey: "u.x", Properties: p}})
			refused(t, header, err, door.AccessRefused, "access to topic 'v.x' in exchange 'amq.topic' in vhost '/' refused for user 'u'")
		}
		if err := c.QueueBind(ctx, door.Binding{Source: "amq.topic", Destination: "q", RoutingKey: "read.#"}); err != nil {
			t.Errorf("bind: %v", err)
		}
		err := c.QueueBind(ctx, door.Binding{Source: "amq.topic", Destination: "q", RoutingKey: "u.#"})
		refused(t, "bind", err, door.AccessRefused, "read access to topic 'u.#'")
	})
}

func TestTopicPermissionsOfDelayedExchanges(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		r.user("u", ".*", ".*", ".*")
		c, ctx := r.open(r.connect("u")), context.Background()
		c.declare("q", nil)
		for _, routing := range []string{"topic", "direct"} {
			d := door.ExchangeDeclare{Name: routing, Type: "x-delayed-message", Durable: true, Arguments: door.Table{"x-delayed-type": routing}}
			if err := c.ExchangeDeclare(ctx, d); err != nil {
				t.Fatal(err)
			}
			r.meta.Must(&state.SetTopicPermission{Permission: state.TopicPermission{User: "u", Vhost: "/", Exchange: routing, Write: "^own", Read: "^own"}})
			for _, key := range []string{"own", "other"} {
				noProperties := []byte{0, 0}
				_, published := c.Publish(door.Publish{Message: message.Message{Exchange: routing, RoutingKey: key, Properties: noProperties}})
				bound := c.QueueBind(ctx, door.Binding{Source: routing, Destination: "q", RoutingKey: key})
				if want := key == "own" || routing == "direct"; (published == nil) != want || (bound == nil) != want {
					t.Errorf("key %s, routed by %s: publish %v, bind %v", key, routing, published, bound)
				}
			}
		}
		r.client().declare("shovel: s", nil)
		if err := r.client().QueueBind(ctx, door.Binding{Source: "topic", Destination: "shovel: s", RoutingKey: "other"}); err != nil {
			t.Fatal(err)
		}
		_, _, err := c.Get(ctx, "shovel: s", true)
		refused(t, "read a shovel's queue", err, door.AccessRefused, "read access to topic 'other'")
	})
}

// These are the questions of the management link of AMQP 1.0.
func TestPermissionsOfLookups(t *testing.T) {
	brokertest.Run(t, func(t *testing.T) {
		r := newRig(t)
		r.user("u", "^c", "^w", "^r")
		links, ctx := r.open(r.connect("u")), context.Background()
		for name, want := range map[string]bool{"c": true, "w": true, "r": true, "other": false} {
			r.client().declare(name, nil)
			if _, err := links.FindQueue(ctx, name, true); (err == nil) != want {
				t.Errorf("describe the queue %s: %v", name, err)
			}
		}
		_, err := links.FindQueue(ctx, "missing", true)
		refused(t, "describe a missing queue", err, door.AccessRefused, "access to queue 'missing'")
		for ends, want := range map[[2]string]bool{{"r", "w"}: true, {"r", "r"}: false, {"w", "w"}: false} {
			for _, toExchange := range []bool{false, true} {
				if _, err := links.BindingArguments(ctx, door.Binding{Source: ends[0], Destination: ends[1]}, toExchange); (err == nil) != want {
					t.Errorf("list the bindings from %s to %s: %v", ends[0], ends[1], err)
				}
			}
		}
	})
}
