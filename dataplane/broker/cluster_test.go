package broker

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/broker/config"
	"warren/metadata/base/must"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// member is a whole node on a computer of its own, in virtual time (testing/synctest).
type member struct {
	*Node // the one that was started last
	*computer
	t      *testing.T
	config Config
	ended  chan error
}

// withComputers runs a test with nodes called rabbit@a, rabbit@b, …, which are configured as a cluster and do not run yet.
func withComputers(t *testing.T, count int, conf string, test func(t *testing.T, n []*member)) {
	t.Helper()
	brokertest.Run(t, func(t *testing.T) {
		// Without the override, each node would read the real machine's memory limit at every measurement.
		conf = "loopback_users = none\nvm_memory_high_watermark.absolute = 1GiB\ntotal_memory_available_override_value = 16GiB\n" + conf
		hosts := []string{"a", "b", "c", "d", "e"}[:count]
		for _, host := range hosts {
			conf += fmt.Sprintf("\ncluster_formation.classic_config.nodes.%[1]s = rabbit@%[1]s", host)
		}
		w := &network{listeners: map[string]*listener{}}
		var log bytes.Buffer
		logger := slog.New(slog.NewTextHandler(&log, nil))
		var all []*member
		for _, host := range hosts {
			c, _, err := config.Parse("test", []byte(conf))
			must.Succeed(t, err)
			m := &member{t: t, computer: &computer{name: host, net: w}}
			m.format()
			m.config = Config{
				Config: c, Node: "rabbit@" + host, DataDir: "/data", Cookie: []byte(brokertest.Cookie), Version: "1.2.3", Log: logger, Machine: m.computer,
			}
			all = append(all, m)
		}
		defer func() {
			w.cut.Store("")
			stopAll(all...)
			time.Sleep(time.Minute) // time stands still after the test, and connections need some to end
			if t.Failed() {
				t.Log(log.String())
			}
		}()
		test(t, all)
	})
}

// inCluster is withComputers with nodes that serve, and mirror all queues whose names begin with "ha".
func inCluster(t *testing.T, count int, conf string, test func(t *testing.T, n []*member)) {
	t.Helper()
	withComputers(t, count, conf, func(t *testing.T, n []*member) {
		startAll(n...)
		n[0].policy("^ha", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
		test(t, n)
	})
}

func fails(t *testing.T, err error, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(err), want) {
		t.Fatalf("got %v, want an error with %q", err, want)
	}
}

func until(t *testing.T, what string, holds func() bool) {
	t.Helper()
	for end := time.Now().Add(2 * time.Minute); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("waited in vain until %s", what)
		}
	}
}

func next[T any](t *testing.T, from <-chan T) (v T) {
	t.Helper()
	select {
	case v = <-from:
	case <-time.After(2 * time.Minute):
		t.Fatalf("waited in vain for a %T", v)
	}
	return v
}

// launch starts the node and does not wait for it.
func (m *member) launch() {
	m.t.Helper()
	n, err := Start(m.config)
	must.Succeed(m.t, err)
	ended := make(chan error, 1)
	m.Node, m.ended = n, ended
	go func() { ended <- n.Run(context.Background()); close(ended) }()
}

// startAll starts nodes, and waits until they are ready and the cluster has come to rest.
func startAll(nodes ...*member) {
	nodes[0].t.Helper()
	for _, m := range nodes {
		m.launch()
	}
	for _, m := range nodes {
		until(m.t, m.name+" is ready", m.Ready)
	}
	time.Sleep(3 * time.Second)
}

func stopAll(nodes ...*member) {
	nodes = slices.DeleteFunc(slices.Clone(nodes), func(m *member) bool { return m.Node == nil })
	for _, m := range nodes {
		m.Stop()
	}
	for _, m := range nodes {
		if err := <-m.ended; err != nil {
			m.t.Errorf("%s stopped with %v", m.name, err)
		}
	}
	time.Sleep(time.Second / 2) // the others apply the announcement of its end
}

// cutOff parts the node from the others, but not from its clients.
func (m *member) cutOff() (heal func()) {
	m.net.cut.Store(m.name)
	return func() { m.net.cut.Store("") }
}

func (m *member) do(commands ...state.Command) {
	m.t.Helper()
	for _, cmd := range commands {
		_, err := m.Propose(m.t.Context(), cmd)
		must.Succeed(m.t, err)
	}
}

func (m *member) policy(pattern, definition string) {
	m.t.Helper()
	d, err := policy.Parse(definition, false)
	must.Succeed(m.t, err)
	m.do(&state.SetPolicy{Policy: state.Policy{Vhost: "/", Name: pattern, Pattern: pattern, ApplyTo: policy.ApplyToQueues, Definition: d}})
}

// queue is a queue's record, or nil.
func (m *member) queue(name string) (q *state.Queue) {
	m.View(func(s *state.State) { q, _ = s.Queue("/", name) })
	return q
}

// sees is what the node knows of another, or nil.
func (m *member) sees(other *member) (n *state.Node) {
	m.View(func(s *state.State) { n, _ = s.Node(other.config.Node) })
	return n
}

func (m *member) awaitMirrors(queue string, count int) {
	m.t.Helper()
	until(m.t, fmt.Sprintf("%s has %d synchronised mirrors", queue, count), func() bool {
		_, synchronised := m.queue(queue).Mirrors()
		return len(synchronised) == count
	})
}

// client is a connection with one channel, which gets confirms.
type client struct {
	*rabbit.Channel
	t      *testing.T
	conn   *rabbit.Connection
	closed chan *rabbit.Error
}

// logIn connects a user whose password is his name.
func (m *member) logIn(user, vhost string) (*client, error) {
	conn, err := rabbit.DialConfig(fmt.Sprintf("amqp://%s:%[1]s@%s", user, m.name), rabbit.Config{
		Vhost: vhost, Dial: func(network, address string) (net.Conn, error) {
			conn, err := m.Dial(m.t.Context(), network, address)
			return socket{conn}, err
		},
	})
	if err != nil {
		return nil, err
	}
	c := &client{t: m.t, conn: conn, closed: conn.NotifyClose(make(chan *rabbit.Error, 1))}
	if c.Channel, err = conn.Channel(); err != nil {
		return nil, err
	}
	return c, c.Confirm(false)
}

func (m *member) client() *client {
	m.t.Helper()
	c, err := m.logIn("guest", "/")
	must.Succeed(m.t, err)
	return c
}

func (c *client) declare(queue string, args rabbit.Table) *client {
	c.t.Helper()
	_, err := c.QueueDeclare(queue, true, false, false, false, args)
	must.Succeed(c.t, err)
	return c
}

func (c *client) send(queue, body string) *rabbit.DeferredConfirmation {
	c.t.Helper()
	confirm, err := c.PublishWithDeferredConfirm("", queue, false, false, rabbit.Publishing{Body: []byte(body), DeliveryMode: rabbit.Persistent})
	must.Succeed(c.t, err)
	return confirm
}

// publish returns when the messages are confirmed.
func (c *client) publish(queue string, bodies ...string) {
	c.t.Helper()
	for _, body := range bodies {
		confirm := c.send(queue, body)
		next(c.t, confirm.Done())
		if !confirm.Acked() {
			c.t.Fatalf("%s refused %q", queue, body)
		}
	}
}

func (c *client) consume(queue string) <-chan rabbit.Delivery {
	c.t.Helper()
	deliveries, err := c.Consume(queue, queue, false, false, false, false, nil)
	must.Succeed(c.t, err)
	return deliveries
}

// take waits for the next message, and does not acknowledge it.
func (c *client) take(queue string) (d rabbit.Delivery) {
	c.t.Helper()
	until(c.t, queue+" has a message", func() (ok bool) {
		var err error
		d, ok, err = c.Get(queue, false)
		must.Succeed(c.t, err)
		return ok
	})
	return d
}

// empties takes these messages from a queue, and finds no other.
func (c *client) empties(queue string, want ...string) {
	c.t.Helper()
	for _, body := range want {
		d := c.take(queue)
		must.Succeed(c.t, d.Ack(false))
		if string(d.Body) != body {
			c.t.Fatalf("%s gave %q instead of %q", queue, d.Body, body)
		}
	}
	if d, more, err := c.Get(queue, true); more || err != nil {
		c.t.Fatalf("%s after %q: %q, %v", queue, want, d.Body, err)
	}
}
