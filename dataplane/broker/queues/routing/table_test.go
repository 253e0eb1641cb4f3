package routing

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/door"
	"warren/dataplane/exchange"
	"warren/dataplane/message"
	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// follow makes a table that follows the metadata of a cluster.
func follow(t *testing.T) (*Table, *brokertest.Metadata) {
	m := brokertest.NewMetadata(t)
	table := New(slog.New(slog.DiscardHandler))
	m.View(table.Reload)
	m.Follow(func(_ uint64, changes []state.Change) {
		for _, c := range changes {
			table.Apply(c)
		}
	})
	return table, m
}

func queue(m *brokertest.Metadata, name string) uint64 {
	return m.Must(&state.DeclareQueue{Vhost: "/", Name: name, Durable: true, Node: brokertest.Self}).Queue
}

func exchangeOf(t *testing.T, m *brokertest.Metadata, name, kind string, args door.Table) {
	t.Helper()
	b, err := field.AppendTable(nil, args)
	if err != nil {
		t.Fatal(err)
	}
	m.Must(&state.DeclareExchange{Vhost: "/", Name: name, Type: kind, Durable: true, Internal: name == "internal", Arguments: b})
}

func bind(t *testing.T, m *brokertest.Metadata, source, key, queue string, args door.Table) state.Binding {
	t.Helper()
	b, err := field.AppendTable(nil, args)
	if err != nil {
		t.Fatal(err)
	}
	binding := state.Binding{Vhost: "/", Source: source, Kind: state.KindQueue, Destination: queue, RoutingKey: key, Arguments: b}
	m.Must(&state.Bind{Binding: binding})
	return binding
}

func properties(t *testing.T, p property.List) []byte {
	t.Helper()
	b, err := property.Append(nil, p)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// routed are the names of the queues that a message goes to, sorted.
func routed(t *testing.T, table *Table, exchange, key string, props []byte) string {
	t.Helper()
	names, err := route(table, exchange, key, props)
	if err != nil {
		t.Fatalf("route %q %q: %v", exchange, key, err)
	}
	return names
}

func route(table *Table, source, key string, props []byte) (string, error) {
	var names []string
	var s exchange.Scratch
	err := table.Route("/", &message.Message{Exchange: source, RoutingKey: key, Properties: props}, &s, func(q *state.Queue) {
		names = append(names, q.Name)
	})
	slices.Sort(names)
	return strings.Join(names, " "), err
}

func TestRouteFollowsTheMetadata(t *testing.T) {
	table, m := follow(t)
	queue(m, "a")
	queue(m, "b")
	exchangeOf(t, m, "x", exchange.Topic, nil)
	bind(t, m, "x", "a.#", "a", nil)
	b := bind(t, m, "x", "*.b", "b", nil)

	for _, c := range []struct{ exchange, key, want string }{
		{"", "a", "a"}, {"", "nosuch", ""}, {"x", "a.b", "a b"}, {"x", "c.b", "b"}, {"x", "c", ""}, {"amq.direct", "a", ""},
	} {
		if got := routed(t, table, c.exchange, c.key, nil); got != c.want {
			t.Errorf("exchange %q, key %q: %q, want %q", c.exchange, c.key, got, c.want)
		}
	}
	m.Must(&state.Unbind{Binding: b})
	if got := routed(t, table, "x", "a.b", nil); got != "a" {
		t.Errorf("after unbind: %q", got)
	}
	m.Must(&state.DeleteQueue{Vhost: "/", Name: "a"})
	if got := routed(t, table, "x", "a.b", nil); got != "" {
		t.Errorf("after the queue's end: %q", got)
	}
	m.Must(&state.DeleteExchange{Vhost: "/", Name: "x"})
	var unknown *exchange.UnknownExchangeError
	if _, err := route(table, "x", "a.b", nil); !errors.As(err, &unknown) {
		t.Errorf("after the exchange's end: %v", err)
	}
	if _, ok := table.Exchange("/", "x"); ok {
		t.Error("a deleted exchange is still known")
	}
	m.Must(&state.DeleteVhost{Name: "/"})
	if _, err := route(table, "", "b", nil); !errors.As(err, &unknown) {
		t.Errorf("after the virtual host's end: %v", err)
	}
}

// A node that starts takes the whole state; it must route as one that followed each change.
func TestReload(t *testing.T) {
	table, m := follow(t)
	queue(m, "a")
	exchangeOf(t, m, "x", exchange.Fanout, nil)
	exchangeOf(t, m, "internal", exchange.Direct, nil)
	bind(t, m, "x", "", "a", nil)
	fresh := New(slog.New(slog.DiscardHandler))
	m.View(fresh.Reload)
	for _, table := range []*Table{table, fresh} {
		if got := routed(t, table, "x", "", nil); got != "a" {
			t.Errorf("%q", got)
		}
		for name, want := range map[string]Exchange{
			"": {Type: exchange.Direct}, "x": {Type: exchange.Fanout}, "internal": {Type: exchange.Direct, Internal: true},
		} {
			if got, ok := table.Exchange("/", name); !ok || got != want {
				t.Errorf("exchange %q: %+v, %t", name, got, ok)
			}
		}
		if _, ok := table.Exchange("nosuch", ""); ok {
			t.Error("a virtual host that is not there has a default exchange")
		}
		if q, ok := table.Queue("/", "a"); !ok || q.Name != "a" {
			t.Errorf("queue a: %v", q)
		}
	}
}

// A queue may be deleted and declared again before the table hears of either: the newer one stays.
func TestQueueIsDeclaredAgain(t *testing.T) {
	table, m := follow(t)
	var old *state.Queue
	id := queue(m, "a")
	m.View(func(s *state.State) { old, _ = s.QueueByID(id) })
	m.Must(&state.DeleteQueue{Vhost: "/", Name: "a"})
	again := queue(m, "a")
	table.Apply(state.Change{Kind: state.QueueDeleted, OldQueue: old})
	if q, ok := table.Queue("/", "a"); !ok || q.ID != again {
		t.Errorf("%v, want queue %d", q, again)
	}
}

func TestRouteByPropertiesAndHeaders(t *testing.T) {
	table, m := follow(t)
	for _, name := range []string{"a", "b", "c"} {
		queue(m, name)
	}
	exchangeOf(t, m, "headers", exchange.Headers, nil)
	bind(t, m, "headers", "", "a", door.Table{"x-match": "all", "colour": "red"})
	exchangeOf(t, m, "hash", exchange.ConsistentHash, door.Table{"hash-property": "message_id"})
	for _, name := range []string{"a", "b", "c"} {
		bind(t, m, "hash", "10", name, nil)
	}

	red := properties(t, property.List{Present: property.Headers, Headers: door.Table{"colour": "red"}})
	blue := properties(t, property.List{Present: property.Headers, Headers: door.Table{"colour": "blue"}})
	if got := routed(t, table, "headers", "", red) + "/" + routed(t, table, "headers", "", blue); got != "a/" {
		t.Errorf("by headers: %q", got)
	}

	// CC and BCC are further routing keys, of the default exchange as well.
	copies := properties(t, property.List{Present: property.Headers, Headers: door.Table{"CC": []any{"b", "a"}, "BCC": []any{"c"}}})
	if got := routed(t, table, "", "a", copies); got != "a b c" {
		t.Errorf("CC and BCC: %q", got)
	}
	odd := properties(t, property.List{Present: property.Headers, Headers: door.Table{"CC": "b"}})
	var refused *door.Error
	if _, err := route(table, "", "a", odd); !errors.As(err, &refused) || refused.Code != door.PreconditionFailed {
		t.Errorf("CC that is no list: %v", err)
	}

	// The hash is of the property, not of the routing key.
	targets := map[string]bool{}
	for i := range 50 {
		id := properties(t, property.List{Present: property.MessageID, MessageID: string(rune('a' + i))})
		first := routed(t, table, "hash", "1", id)
		if again := routed(t, table, "hash", "2", id); again != first {
			t.Fatalf("message id %d goes to %q, then to %q", i, first, again)
		}
		targets[first] = true
	}
	if len(targets) != 3 {
		t.Errorf("50 message ids go to %v", targets)
	}
}

// An alternate exchange that a policy sets works as one of the arguments, which come first.
func TestAlternateExchangeByPolicy(t *testing.T) {
	table, m := follow(t)
	for _, name := range []string{"a", "b"} {
		queue(m, name)
		exchangeOf(t, m, "to-"+name, exchange.Fanout, nil)
		bind(t, m, "to-"+name, "", name, nil)
	}
	set := func(definition string) {
		t.Helper()
		d, err := policy.Parse(definition, false)
		if err != nil {
			t.Fatal(err)
		}
		m.Must(&state.SetPolicy{Policy: state.Policy{Vhost: "/", Name: "p", Pattern: "^x", ApplyTo: policy.ApplyToExchanges, Definition: d}})
	}
	exchangeOf(t, m, "x-before", exchange.Direct, nil)
	set(`{"alternate-exchange":"to-a"}`)
	exchangeOf(t, m, "x-after", exchange.Direct, nil)
	exchangeOf(t, m, "x-own", exchange.Direct, door.Table{"alternate-exchange": "to-b"})
	want := func(when, before, after, own string) {
		t.Helper()
		for name, want := range map[string]string{"x-before": before, "x-after": after, "x-own": own} {
			if got := routed(t, table, name, "k", nil); got != want {
				t.Errorf("%s: a message to %s goes to %q, want %q", when, name, got, want)
			}
		}
	}
	want("with the policy", "a", "a", "b")
	set(`{"alternate-exchange":"to-b"}`)
	want("with another one", "b", "b", "b")
	m.Must(&state.ClearPolicy{Vhost: "/", Name: "p"})
	want("without", "", "", "b")
}

// A policy adds an alternate exchange, and neither replaces the exchange's own nor drops its other arguments.
func TestPolicyKeepsArguments(t *testing.T) {
	p := policy.Definition{{Key: "alternate-exchange", Value: `"other"`}}
	if got := withPolicy(door.Table{"hash-header": "h"}, p); got["hash-header"] != "h" || got["alternate-exchange"] != "other" {
		t.Errorf("%v", got)
	}
	if got := withPolicy(nil, nil); len(got) > 0 {
		t.Errorf("without a policy: %v", got)
	}
}

// The default exchange finds queues by name, but not one that was deleted, by the routing key or by CC.
func TestDeletedQueueIsNotFoundByName(t *testing.T) {
	table, m := follow(t)
	queue(m, "a")
	m.Must(&state.DeleteQueue{Vhost: "/", Name: "a"})
	cc := properties(t, property.List{Present: property.Headers, Headers: door.Table{"CC": []any{"a"}}})
	if got := routed(t, table, "", "a", nil) + routed(t, table, "", "b", cc); got != "" {
		t.Errorf("routed to %q", got)
	}
}

func TestOnlyBindingsLeadToTheQueueOfMQTTSubscribers(t *testing.T) {
	const name = state.FanOutPrefix + "a.1.1"
	table, m := follow(t)
	queue(m, name)
	bind(t, m, "amq.topic", "dev.#", name, nil)
	copied := properties(t, property.List{Headers: door.Table{"BCC": []any{name}}})
	if got := routed(t, table, "", "dev.cmd", copied) + routed(t, table, "", name, nil); got != "" {
		t.Errorf("the default exchange leads to %s", got)
	}
	if got := routed(t, table, "amq.topic", "dev.cmd", nil); got != name {
		t.Errorf("its binding leads to %q", got)
	}
}

func TestSuspendedVhostConfirmsNothingAsUnroutable(t *testing.T) {
	table, _ := follow(t)
	route := func() error { return table.Route("/", &message.Message{}, &exchange.Scratch{}, func(*state.Queue) {}) }
	resume := table.Suspend("/")
	if _, unknown := errors.AsType[*exchange.UnknownExchangeError](route()); !unknown {
		t.Error("a publish to the suspended virtual host is routed")
	}
	resume()
	if err := route(); err != nil {
		t.Error(err)
	}
}
