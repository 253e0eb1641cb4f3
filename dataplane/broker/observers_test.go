package broker

import (
	"bytes"
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/clients"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// recordedLog is a node's log that a test may read while the node runs.
type recordedLog struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *recordedLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(p)
}

func (l *recordedLog) count(part string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), part)
}

// onLoggedNode runs a test on a cluster of one node.
func onLoggedNode(t *testing.T, conf string, test func(t *testing.T, n *member, log *recordedLog)) {
	t.Helper()
	withComputers(t, 1, conf, func(t *testing.T, n []*member) {
		log := &recordedLog{}
		n[0].config.Log = slog.New(slog.NewTextHandler(log, nil))
		startAll(n...)
		test(t, n[0], log)
	})
}

func (m *member) discards(queue string) (d info.Discards) {
	m.t.Helper()
	_, err := m.Masters.Figures(m.t.Context(), []*state.Queue{m.queue(queue)}, func(_ *state.Queue, f info.Figures) error {
		d = f.Discarded
		return nil
	})
	must.Succeed(m.t, err)
	return d
}

func TestMessagesThatLeaveWithoutAConsumerAreCounted(t *testing.T) {
	onLoggedNode(t, "", func(t *testing.T, n *member, log *recordedLog) {
		c := n.client().declare("target", nil)
		c.declare("no room", quorumArgs(rabbit.Table{"x-max-length": 0, "x-overflow": "reject-publish"}))
		expireTo := func(exchange, key string) rabbit.Table {
			return rabbit.Table{"x-message-ttl": int32(1), "x-dead-letter-exchange": exchange, "x-dead-letter-routing-key": key}
		}
		for queue, tc := range map[string]struct {
			args rabbit.Table
			then func(queue string)
			want info.Discards
			logs string
		}{
			"expired":  {args: rabbit.Table{"x-message-ttl": int32(1)}, want: info.Discards{Expired: 3}},
			"full":     {args: rabbit.Table{"x-max-length": int32(1)}, want: info.Discards{OverLength: 2}},
			"refusing": {args: rabbit.Table{"x-max-length": int32(1), "x-overflow": "reject-publish"}, want: info.Discards{Refused: 2}},
			"rejected": {then: func(q string) { must.Succeed(t, c.take(q).Reject(false)) }, want: info.Discards{Rejected: 1}},
			"purged":   {then: func(q string) { _, err := c.QueuePurge(q, false); must.Succeed(t, err) }, want: info.Discards{Purged: 3}},
			"lettered": {args: expireTo("", "target"), want: info.Discards{Expired: 3, DeadLettered: 3}},
			"circle":   {args: expireTo("", "circle"), want: info.Discards{Expired: 3, DeadLettered: 3, Cycle: 3}, logs: "shows a cycle"},
			"missing":  {args: expireTo("absent", "k"), want: info.Discards{Expired: 3, DeadLettered: 3, NoExchange: 3}, logs: "does not exist"},
			"declined": {args: expireTo("", "no room"), want: info.Discards{Expired: 3, DeadLettered: 3, Declined: 3}, logs: "is full"},
			"unbound":  {args: expireTo("amq.direct", "k"), want: info.Discards{Expired: 3, DeadLettered: 3, Unroutable: 3}, logs: "to no queue"},
		} {
			c.declare(queue, tc.args)
			for range 3 {
				next(t, c.send(queue, "m").Done())
			}
			if tc.then != nil {
				tc.then(queue)
			}
			until(t, fmt.Sprintf("%s counts %+v", queue, tc.want), func() bool { return n.discards(queue) == tc.want })
			if got := log.count(tc.logs); tc.logs != "" && got != 1 {
				t.Errorf("%s: %d lines of the log say %q, want 1", queue, got, tc.logs)
			}
		}
	})
}

func TestUnroutableMessagesAreCountedForTheirExchange(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client()
		for _, mandatory := range []bool{false, false, true} {
			confirm, err := c.PublishWithDeferredConfirm("amq.direct", "nobody", mandatory, false, rabbit.Publishing{})
			must.Succeed(t, err)
			next(t, confirm.Done())
		}
		var got info.Messages
		for _, sum := range n[0].Traffic.Sums() {
			if sum.Exchange == "amq.direct" {
				got = sum.Messages
			}
		}
		if got.Count(info.Dropped) != 2 || got.Count(info.Returned) != 1 {
			t.Errorf("%d dropped and %d returned, want 2 and 1", got.Count(info.Dropped), got.Count(info.Returned))
		}
	})
}

func TestArgumentWithoutEffectIsLogged(t *testing.T) {
	onLoggedNode(t, "", func(t *testing.T, n *member, log *recordedLog) {
		n.client().declare("q", rabbit.Table{"x-ha-policy": "all", "message-ttl": int32(1), "owner": "billing"})
		for part, want := range map[string]int{"argument=x-ha-policy": 1, "is spelt x-message-ttl": 1, "argument=owner": 0} {
			if got := log.count(part); got != want {
				t.Errorf("%d lines of the log say %q, want %d", got, part, want)
			}
		}
	})
}

func TestShortConsumerTimeoutOfAQueue(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("q", rabbit.Table{"x-consumer-timeout": int32(1000)})
		closed := c.NotifyClose(make(chan *rabbit.Error, 1))
		c.publish("q", "m")
		next(t, c.consume("q"))
		began := time.Now()
		fails(t, next(t, closed), "Timeout value used: 1000 ms")
		if took := time.Since(began); took < time.Second || took > 3*time.Second {
			t.Errorf("the channel was closed after %v", took)
		}
	})
}

func TestClientsAreHeldUntilAdmitted(t *testing.T) {
	withComputers(t, 1, "", func(t *testing.T, n []*member) {
		n[0].config.HoldClients = true
		n[0].launch()
		until(t, "the node has joined", n[0].Joined)
		n[0].do(&state.AddVhost{Name: "imported"})
		if _, err := n[0].logIn("guest", "/"); err == nil || n[0].Ready() {
			t.Fatal("a client was served before AdmitClients")
		}
		n[0].AdmitClients()
		until(t, "the node is ready", n[0].Ready)
		n[0].client()
	})
}

func TestEventExchange(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[0].do(&state.PutUser{User: state.User{Name: "app", PasswordHash: state.HashPassword([4]byte{}, "app")}},
			&state.SetPermission{Permission: state.Permission{User: "app", Vhost: "/", Configure: ".*", Write: ".*", Read: ".*"}})
		app, err := n[0].logIn("app", "/")
		must.Succeed(t, err)
		fails(t, app.declare("spy", nil).QueueBind("spy", "#", state.EventExchange, false, nil), "no exchange")

		c := n[0].client().declare("events", nil)
		for _, key := range []string{"queue.created", "consumer.*", "user.password.*", "connection.closed"} {
			must.Succeed(t, c.QueueBind("events", key, state.EventExchange, false, nil))
		}
		expect := func(key, header string, value any) {
			t.Helper()
			d := c.take("events")
			must.Succeed(t, d.Ack(false))
			if d.RoutingKey != key || d.Headers[header] != value || d.Timestamp.IsZero() {
				t.Fatalf("got %s with %v, want %s with %s = %v", d.RoutingKey, d.Headers, key, header, value)
			}
		}
		for i, m := range n { // the leader publishes the event, whichever node the user has asked
			app, err := m.logIn("app", "/")
			must.Succeed(t, err)
			app.declare(fmt.Sprint("of-app-", i), nil)
			expect("queue.created", "user_who_performed_action", "app")
		}
		other := n[1].client().declare("orders", nil)
		expect("queue.created", "name", "orders")
		listed := slices.MaxFunc(n[1].current.Load().clients.Clients(), func(a, b clients.Client) int { return cmp.Compare(a.Connection.PID.ID, b.Connection.PID.ID) })
		n[2].do(&state.SetUserPassword{Name: "app"})
		expect("user.password.cleared", "name", "app")
		other.consume("orders")
		expect("consumer.created", "queue", "orders")
		must.Succeed(t, other.conn.Close())
		expect("consumer.deleted", "channel", listed.Channels[0].PID.String())
		expect("connection.closed", "pid", listed.Connection.PID.String())
		c.empties("events") // each came once, though all nodes apply the metadata
	})
}
