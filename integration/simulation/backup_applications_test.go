package simulation

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/door"
)

// application is what the clients of one virtual host declare and publish. It can do so again in another cluster.
type application struct {
	t     *testing.T
	vhost string
	// declarations and publishes are steps on a channel in confirm mode.
	declarations, publishes []func(*rabbit.Channel) error
}

func (a *application) open(n *Node) *rabbit.Channel {
	a.t.Helper()
	var conn *rabbit.Connection
	n.c.await(mending, "the application logs in", func() (err error) {
		conn, err = rabbit.DialConfig(fmt.Sprintf("amqp://app:secret@%s:5672/", n.Machine.Name), rabbit.Config{
			Vhost: a.vhost, Locale: "en_US",
			Dial: func(network, addr string) (net.Conn, error) {
				return n.c.client.Dial(context.Background(), network, addr)
			},
		})
		return err
	})
	ch, err := conn.Channel()
	must(a.t, err)
	must(a.t, ch.Confirm(false))
	return ch
}

func (a *application) play(n *Node, steps []func(*rabbit.Channel) error) {
	a.t.Helper()
	ch := a.open(n)
	for i, step := range steps {
		if err := step(ch); err != nil {
			a.t.Fatalf("step %d in vhost %q: %v", i, a.vhost, err)
		}
	}
}

func (a *application) queue(name string, durable, autoDelete bool, args rabbit.Table) {
	a.declarations = append(a.declarations, func(ch *rabbit.Channel) error {
		_, err := ch.QueueDeclare(name, durable, autoDelete, false, false, args)
		return err
	})
}

func (a *application) exchange(name, kind string, autoDelete, internal bool, args rabbit.Table) {
	a.declarations = append(a.declarations, func(ch *rabbit.Channel) error {
		return ch.ExchangeDeclare(name, kind, true, autoDelete, internal, false, args)
	})
}

func (a *application) bind(queue, key, exchange string, args rabbit.Table) {
	a.declarations = append(a.declarations, func(ch *rabbit.Channel) error { return ch.QueueBind(queue, key, exchange, false, args) })
}

// send adds up to most messages. Those for "" and a queue's name go to that queue.
func (a *application) send(rng *rand.Rand, most int, exchange, key string, headers rabbit.Table) {
	for range 1 + rng.IntN(most) {
		m := rabbit.Publishing{
			DeliveryMode: oneOf(rng, rabbit.Persistent, rabbit.Persistent, rabbit.Transient), Priority: uint8(rng.IntN(5)),
			MessageId: fmt.Sprint(len(a.publishes)), Headers: headers, Expiration: oneOf(rng, "", "", "86400000"),
			Body: fmt.Append(make([]byte, oneOf(rng, 0, 10, 3000)), rng.Uint64()),
		}
		a.publishes = append(a.publishes, func(ch *rabbit.Channel) error {
			d, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, m)
			if err == nil && !d.Wait() {
				err = fmt.Errorf("a message to exchange %q with key %q was nacked", exchange, key)
			}
			return err
		})
	}
}

// oddTable has field types that JSON does not tell apart, or does not have.
func oddTable(rng *rand.Rand) rabbit.Table {
	all := []any{
		int8(-3), byte(200), int16(300), int32(1 << 20), int64(math.MaxInt64), float32(1.5), 2.0, true, nil, "text", "\xff\xfe",
		[]byte{0, 255}, time.Unix(7, 0), rabbit.Decimal{Scale: 2, Value: 314}, []any{int16(1), "a"}, rabbit.Table{"in": int8(1)},
	}
	table := rabbit.Table{}
	for i := range 1 + rng.IntN(5) {
		table[fmt.Sprint("odd-", i)] = oneOf(rng, all...)
	}
	return table
}

func withOdd(rng *rand.Rand, args rabbit.Table) rabbit.Table {
	for key, value := range oddTable(rng) {
		args[key] = value
	}
	return args
}

// randomApplication has every kind of queue and exchange, with random names, arguments and messages.
func randomApplication(t *testing.T, rng *rand.Rand, vhost string) *application {
	a := &application{t: t, vhost: vhost}
	kinds := []rabbit.Table{
		{}, {"x-max-priority": oneOf[any](rng, int8(4), int64(9))}, {"x-queue-type": "classic"}, {"x-queue-type": "quorum"},
		{"x-queue-type": "stream"}, {"x-max-length": int16(3)}, {"x-single-active-consumer": true, "x-expires": 86_400_000},
		{"x-message-ttl": int64(86_400_000), "x-dead-letter-exchange": "amq.fanout"},
	}
	var queues []string
	for i, args := range kinds {
		name := oneOf(rng, "q", "ha.q", "ha.a/b \"c\"", "zażółć", "federation: x -> site", "shovel: s -> gone:/") + fmt.Sprint(i)
		queues = append(queues, name)
		a.queue(name, true, false, withOdd(rng, args))
		a.send(rng, 12, "", name, oddTable(rng))
	}
	a.queue("ha.ends-with-its-consumers", true, true, nil)
	a.send(rng, 3, "", "ha.ends-with-its-consumers", nil)
	a.queue("transient", false, false, nil)
	a.queue("resized", true, false, rabbit.Table{"x-queue-type": "quorum"})
	a.queue("guarded", true, false, nil)
	for _, kind := range []string{"direct", "fanout", "topic", "headers", "x-consistent-hash", "x-random", "x-recent-history"} {
		name, headers := "to-"+kind, rabbit.Table{"kind": oneOf[any](rng, int8(1), "one", []byte{1}, time.Unix(9, 0), float32(2))}
		a.exchange(name, kind, kind == "topic", false, withOdd(rng, rabbit.Table{"alternate-exchange": "inner"}))
		a.bind(oneOf(rng, queues...), "7", name, headers)
		a.send(rng, 4, name, "7", headers)
	}
	a.exchange("inner", "fanout", false, true, nil)
	a.bind(oneOf(rng, queues...), "", "inner", oddTable(rng))
	a.declarations = append(a.declarations, func(ch *rabbit.Channel) error { return ch.ExchangeBind("inner", "#", "amq.topic", false, nil) })
	a.send(rng, 2, "amq.topic", "any", nil)
	a.send(rng, 2, "to-direct", "unbound", nil)
	a.exchange("later", "x-delayed-message", false, false, rabbit.Table{"x-delayed-type": "fanout"})
	a.bind(queues[0], "", "later", nil)
	a.send(rng, 4, "later", "", rabbit.Table{"x-delay": 86_400_000})
	return a
}

// randomCluster fills a cluster of three nodes with everything that Warren can hold, and returns its applications.
func randomCluster(t *testing.T, rng *rand.Rand, c *Cluster) (apps []*application) {
	n := c.Nodes[0]
	must(t, order(n, admin.AddUser, admin.Credentials{Name: "app", Password: "secret"}))
	must(t, order(n, admin.SetUserTags, info.User{Name: "app", Tags: info.Tags{"administrator", "own"}}))
	must(t, order(n, admin.SetUserTags, info.User{Name: "guest", Tags: info.Tags{oneOf(rng, "monitoring", "administrator")}}))
	must(t, order(n, admin.SetUserLimits, admin.Limits{Owner: "app", Definition: `{"max-channels":500}`}))
	must(t, order(n, admin.SetGlobalParameter, info.Parameter{Name: "region", Value: `{"north":[1,2.50]}`}))
	vhosts := []string{"/", oneOf(rng, "shop", "a/b c")}
	if rng.IntN(2) == 0 {
		vhosts = vhosts[1:]
	}
	for _, vhost := range vhosts {
		must(t, order(n, admin.PutVHost, info.VHost{Name: vhost, Description: "of " + vhost, Tags: info.Tags{"tag"}}))
		must(t, order(n, admin.SetPermissions, info.Permission{User: "app", VHost: vhost, Configure: ".*", Write: "^(?!no)", Read: ".*"}))
		a := randomApplication(t, rng, vhost)
		setPolicies(t, rng, n, vhost)
		a.play(oneOf(rng, c.Nodes...), a.declarations)
		a.play(oneOf(rng, c.Nodes...), a.publishes)
		operate(t, rng, c, a)
		apps = append(apps, a)
	}
	return apps
}

func setPolicies(t *testing.T, rng *rand.Rand, n *Node, vhost string) {
	for _, p := range []info.Policy{
		{Name: "ha", Pattern: `^ha\.`, ApplyTo: "queues", Priority: 1, Definition: info.JSON(oneOf(rng, mirrored, fewer))},
		{Name: "strict", Pattern: "^guarded$", ApplyTo: "queues", Definition: `{"ha-mode":"all","ha-min-in-sync":2}`},
		{Name: "ae", Pattern: "^amq.match$|^to-direct$", ApplyTo: "exchanges", Definition: `{"alternate-exchange":"inner"}`},
	} {
		p.VHost = vhost
		must(t, order(n, admin.SetPolicy, p))
	}
	must(t, order(n, admin.SetOperatorPolicy, info.Policy{
		VHost: vhost, Name: "cap", Pattern: "^ha", ApplyTo: "queues", Definition: `{"max-length":900}`,
	}))
}

// observerQueue gets what the cluster itself publishes.
const observerQueue = "observer"

// operate does what operators, and clients that do not come back, have done to an application's virtual host.
func operate(t *testing.T, rng *rand.Rand, c *Cluster, a *application) {
	n, vhost := c.Nodes[0], a.vhost
	ch := a.open(n)
	publish(t, ch, "guarded", 0, 3)
	publish(t, ch, "resized", 0, 3)
	if d, ok, err := ch.Get("resized", false); err != nil || !ok || d.Reject(true) != nil {
		t.Fatalf("no message to give back: %v", err)
	}
	_, err := ch.QueueDeclare("exclusive", true, false, true, false, nil)
	must(t, err)
	must(t, ch.QueueBind("exclusive", "", "amq.direct", false, nil))
	declareQueue(t, ch, observerQueue, rabbit.Table{"x-max-length": int64(2_000_000)})
	declareQueue(t, ch, "copied", nil)
	declareQueue(t, ch, "log", rabbit.Table{"x-queue-type": "stream"})
	publish(t, ch, "log", 0, 3)
	c.await(mending, "a member leaves the quorum queue", func() error {
		return order(n, admin.DeleteMember, admin.MemberRequest{VHost: vhost, Name: "resized", Type: "quorum", Node: oneOf(rng, c.Nodes...).Name()})
	})
	c.await(mending, "a queue is altered", func() error {
		return n.Ask(func(ctx context.Context, node admin.Node) error {
			limit := door.Table{"x-max-length": int64(1_000_000)}
			_, err := admin.AlterQueues.All(ctx, node, admin.AlterRequest{VHost: vhost, Name: observerQueue, Set: limit.Describe()})
			return err
		})
	})
	if vhost == "/" {
		must(t, ch.QueueBind(observerQueue, "#", "amq.rabbitmq.event", false, nil))
	}
	must(t, ch.QueueBind(observerQueue, "none", "amq.rabbitmq.trace", false, nil))
	for _, p := range []admin.ParameterChange{
		{Component: "shovel", Name: "copy", Value: `{"src-uri":"amqp:///VHOST","src-queue":"log","src-delete-after":1000,
			"src-consumer-args":{"x-stream-offset":"first"},"dest-uri":"amqp:///VHOST","dest-queue":"copied"}`},
		{Component: "federation-upstream", Name: "far", Value: `{"uri":"amqp://far"}`},
		{Component: "federation-upstream-set", Name: "all-far", Value: `[{"upstream":"far"}]`},
	} {
		p.VHost, p.Value = vhost, strings.ReplaceAll(p.Value, "VHOST", strings.NewReplacer("/", "%2F", " ", "%20").Replace(vhost))
		must(t, order(n, admin.SetParameter, p))
	}
	c.Eventually(mending, "the shovel notes its position", func() bool {
		p, _ := n.metadataNow().Parameter(vhost, "shovel", "copy")
		return p.Position != nil && p.Position.Moved == 3
	})
	must(t, order(n, admin.SetTopicPermissions, info.TopicPermission{User: "app", VHost: vhost, Exchange: "amq.topic", Write: "^a", Read: ".*"}))
	must(t, order(n, admin.Protect, admin.Protection{VHost: vhost, Queue: "guarded", On: true}))
	must(t, order(n, admin.PauseQueue, admin.ObjectName{VHost: vhost, Name: "guarded"}))
	must(t, order(n, admin.Protect, admin.Protection{VHost: vhost, On: true}))
	must(t, order(n, admin.SetTracing, info.VHost{Name: vhost, Tracing: true}))
	// The queues that exist are older than the default type, and more than the limit.
	must(t, n.defaultToQuorum(vhost))
	must(t, order(n, admin.SetVHostLimits, admin.Limits{Owner: vhost, Definition: `{"max-queues":5,"max-bytes":1000000000}`}))
}

func (n *Node) defaultToQuorum(vhost string) error {
	return n.importFile(fmt.Appendf(nil, `{"vhosts":[{"name":%q,"default_queue_type":"quorum"}]}`, vhost))
}
