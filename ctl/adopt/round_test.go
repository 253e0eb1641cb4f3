package adopt

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/brokertest"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/property"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
)

// clusters are an old cluster and Warren, with the same queues.
type clusters struct {
	t         *testing.T
	old, here *bt.Broker
	listed    []queue
	topology  topology
	ledger    *Ledger
}

func withClusters(t *testing.T, test func(*testing.T, *clusters)) {
	brokertest.Run(t, func(t *testing.T) {
		test(t, &clusters{t: t, old: bt.NewForeign(t, "old"), here: bt.New(t, "here"), ledger: newLedger()})
	})
}

func (c *clusters) declare(name string, args rabbit.Table) {
	c.old.Declare(name, args)
	c.here.Declare(name, args)
	kind, _ := args["x-queue-type"].(string)
	c.listed = append(c.listed, queue{Name: name, Type: kind, Arguments: door.Table(args).Describe()})
}

// messageMover is one to Warren or back, with connections of its own.
func (c *clusters) carrier(toWarren bool) *messageMover {
	dial := func(b *bt.Broker, properties map[string]any) *bridge.Connection {
		conn, err := bridge.Dialer{Local: bt.Local(b), Properties: properties}.Dial(c.t.Context(), parameter.URI{IsLocal: true}, "/", "")
		must.Succeed(c.t, err)
		c.t.Cleanup(conn.Close)
		return conn
	}
	old, here := dial(c.old, nil), dial(c.here, map[string]any{door.ViaProperty: door.ViaMover})
	old.URI.IsLocal = false
	c.ledger.begin(parameter.Adoption{Here: !toWarren, Phase: parameter.Cutting})
	c.ledger.list(c.listed, true)
	out := &messageMover{from: here, to: old, ledger: c.ledger, shards: c.topology.shards(), moved: func(int) {}, refused: func(error) {}, now: time.Now}
	if toWarren {
		out.from, out.to = old, here
	}
	return out
}

// cut drains all queues as the job does: again and again while that fails.
func (c *clusters) cut(toWarren bool) {
	c.t.Helper()
	mover := c.carrier(toWarren)
	for end := time.Now().Add(time.Minute); ; time.Sleep(pollInterval) {
		err := drain(c.t.Context(), mover, names(c.listed, queue.isMovable))
		if err == nil {
			return
		}
		if time.Now().After(end) {
			c.t.Fatalf("the cut does not end: %v", err)
		}
	}
}

func (c *clusters) account(name string) (row info.QueueMoveCounts) {
	var answer admin.NodeAdoption
	c.ledger.Answer(admin.AdoptionVersion{Account: true}, &answer)
	for _, q := range answer.Queues {
		if q.Queue == name {
			row = q
		}
	}
	return row
}

func TestMessagesGoThereAndBackAsBytes(t *testing.T) {
	withClusters(t, func(t *testing.T, c *clusters) {
		c.declare("q", nil)
		c.old.Bind("q", "x", "#")
		all := bt.Awkward()[2:]
		for _, properties := range all {
			c.old.Send(amqpclient.Content{Exchange: "x", RoutingKey: "k", Properties: properties})
		}
		c.cut(true)
		c.cut(false)
		c.cut(true)
		for i, want := range all {
			if got := c.here.Take("q"); got.Exchange != "x" || got.RoutingKey != "k" || !bytes.Equal(got.Properties, want) {
				t.Errorf("message %d: %q, %q, %.80q; want x, k, %.80q", i, got.Exchange, got.RoutingKey, got.Properties, want)
			}
		}
		bt.Says(t, c.account("q"), "{q 4 4 0  false}")
	})
}

// Unacknowledged messages do not count against a limit, so a queue holds more than that when they return. All of them fit, both ways.
func TestQueueOverItsLimitFits(t *testing.T) {
	for _, overflow := range []string{"reject-publish", "reject-publish-dlx"} {
		withClusters(t, func(t *testing.T, c *clusters) {
			c.declare("q", rabbit.Table{"x-max-length": int64(2), "x-overflow": overflow, "x-dead-letter-exchange": "amq.fanout"})
			ch, consumer := c.old.Channel()
			_, err := ch.Consume("q", "", false, false, false, false, nil)
			must.Succeed(t, err)
			c.old.Publish("", "q", "abcdefg")
			must.Succeed(t, consumer.Close())
			c.cut(true)
			c.here.Holds("q", "abcdefg")
			c.cut(false)
			c.old.Holds("q", "abcdefg")
		})
	}
}

func TestNothingIsDroppedOnArrival(t *testing.T) {
	withClusters(t, func(t *testing.T, c *clusters) {
		c.declare("q", nil)
		c.here.Delete("q")
		c.here.Declare("q", rabbit.Table{"x-max-length": int64(2)})
		c.old.Publish("", "q", "abcd")
		c.cut(true)
		c.here.Holds("q", "abcd")
		c.here.Publish("", "q", "e")
		c.here.Holds("q", "de")
	})
}

// A queue that cannot move is given up, and the others arrive. Its messages go back to the source once, however long it is swept.
func TestOneQueueHoldsUpOnlyItself(t *testing.T) {
	withClusters(t, func(t *testing.T, c *clusters) {
		for _, name := range []string{"blocked", "consumed", "plain"} {
			c.declare(name, bt.Limited(1))
		}
		c.here.Publish("", "plain", "xyz")
		c.here.Publish("", "blocked", "ab")
		forged, _ := property.Append(nil, property.List{Present: property.ReplyTo | property.MessageID, ReplyTo: "amq.rabbitmq.reply-to", MessageID: "m7"})
		mover, err := c.carrier(true).addresser("blocked").open()
		must.Succeed(t, err)
		must.Succeed(t, mover.Publish(amqpclient.Content{RoutingKey: "blocked", Properties: forged, Body: []byte("!")}, true))
		mover.Close()
		c.here.Publish("", "blocked", "cd")
		ch, _ := c.here.Channel()
		_, err = ch.Consume("consumed", "", false, false, false, false, nil)
		must.Succeed(t, err)

		c.cut(false)
		sweeper := c.carrier(false)
		sweeper.sweeping = true
		for range 30 {
			_, err := sweeper.moveRound(t.Context(), names(c.listed, queue.isMovable), true)
			must.Succeed(t, err)
			bt.Pass(time.Minute)
		}
		c.old.Holds("plain", "xyz")
		c.old.Holds("blocked", "ab")
		c.here.Holds("blocked", "!cd")
		bt.Says(t, c.account("blocked"), `{blocked 5 2 3 the oldest message of queue 'blocked' (1 bytes, routing key "blocked", message_id "m7")`)
		bt.Says(t, c.account("consumed"), errConsumers.Error())

		c.here.Get("blocked")
		c.ledger.Answer(admin.AdoptionVersion{Retry: true}, new(admin.NodeAdoption))
		_, err = sweeper.moveRound(t.Context(), []string{"blocked"}, true)
		must.Succeed(t, err)
		c.old.Holds("blocked", "abcd")
		if row := c.account("blocked"); row.Left != 0 || row.Problem != "" {
			t.Errorf("after the cause is gone: %+v", row)
		}
	})
}

// While the destination serves, a full queue gets only as many messages as it has room for.
func TestSweepWaitsForRoom(t *testing.T) {
	withClusters(t, func(t *testing.T, c *clusters) {
		c.declare("q", bt.Full(2))
		c.here.Delete("q")
		c.here.Declare("q", bt.Limited(1))
		c.old.Publish("", "q", "12")
		c.here.Publish("", "q", "abcde")
		sweeper := c.carrier(false)
		sweeper.sweeping = true
		for _, want := range "12abcde" {
			for range 3 {
				_, err := sweeper.moveRound(t.Context(), []string{"q"}, false)
				must.Succeed(t, err)
			}
			bt.Says(t, string(c.old.Get("q").Body), string(want))
		}
	})
}

// The old cluster here has other weights, and so another mapping. Each key's waiting message is in the queue that its next one reaches.
func TestKeysOfAHashExchangeKeepTheirOrder(t *testing.T) {
	for _, toWarren := range []bool{true, false} {
		withClusters(t, func(t *testing.T, c *clusters) {
			c.shard("s0", "s1", "s2")
			from, to := c.here, c.old
			if toWarren {
				from, to = to, from
			}
			const keys = "abcdefghijklmnopqrstuvwxyz"
			publish := func(b *bt.Broker, body func(string) string) {
				for i, key := range strings.Split(keys, "") {
					b.Publish([]string{"hash", "amq.fanout"}[i%2], key, body(key))
				}
			}
			publish(from, strings.ToLower)
			from.Publish("", "s1", "0")
			c.cut(toWarren)
			publish(to, strings.ToUpper)
			for _, name := range []string{"s0", "s1", "s2"} {
				held := strings.Join(to.Queues.Bodies(to.ID(name)), "")
				for _, key := range strings.Split(keys, "") {
					if first, second := strings.Index(held, key), strings.Index(held, strings.ToUpper(key)); first > second || first < 0 && second >= 0 {
						t.Errorf("to Warren: %t; queue %s holds %s", toWarren, name, held)
					}
				}
				if strings.Contains(held, "0") != (name == "s1") {
					t.Errorf("queue %s holds %s; what was sent to s1 by name belongs there", name, held)
				}
			}
		})
	}
}

// shard binds queues to the exchange "hash", which amq.fanout leads to.
func (c *clusters) shard(queues ...string) {
	c.topology.Exchanges = []info.Exchange{{Name: "hash", Type: "x-consistent-hash"}, {Name: "amq.fanout", Type: "fanout"}}
	c.topology.Bindings = []binding{{Binding: info.Binding{Source: "amq.fanout", Destination: "hash", DestinationKind: "exchange"}}}
	for i, name := range queues {
		c.declare(name, nil)
		c.topology.Bindings = append(c.topology.Bindings, binding{Binding: info.Binding{Source: "hash", Destination: name, DestinationKind: "queue"}})
		for b, weight := range map[*bt.Broker]int{c.old: 1 + 5*i, c.here: 11 - 5*i} {
			b.Do(func(ch *rabbit.Channel) error {
				must.Succeed(c.t, ch.ExchangeDeclare("hash", "x-consistent-hash", true, false, false, false, nil))
				must.Succeed(c.t, ch.ExchangeBind("hash", "", "amq.fanout", false, nil))
				return ch.QueueBind(name, fmt.Sprint(weight), "hash", false, nil)
			})
		}
	}
}

// A RabbitMQ that is killed may keep the small unconfirmed messages of a classic queue and lose the large ones between them, or the reverse.
func TestSmallAndLargeMessagesGoBackInTurns(t *testing.T) {
	for _, row := range []struct {
		name, kind  string
		toWarren    bool
		sizes       []int // with the properties
		unconfirmed int
	}{
		{"small after large", "classic", false, []int{4096, 4096, 4096, 4095, 4095}, 3},
		{"only small ones", "classic", false, []int{4095, 100, 4095}, 3},
		{"a quorum queue has one log", quorum, false, []int{5000, 100, 5000, 100}, 4},
		{"so has Warren", "classic", true, []int{5000, 100, 5000, 100}, 4},
	} {
		withClusters(t, func(t *testing.T, c *clusters) {
			c.declare("q", rabbit.Table{"x-queue-type": row.kind})
			c.listed[0].Messages, c.listed[0].Bytes = 1, 5000
			from, to := c.here, c.old
			if row.toWarren {
				from, to = to, from
			}
			for _, size := range row.sizes {
				from.Send(amqpclient.Content{RoutingKey: "q", Properties: []byte{0x10, 0, 2}, Body: make([]byte, size-3)})
			}
			id, mover := to.ID("q"), c.carrier(row.toWarren)
			to.Queues.Hold(id)
			ended := make(chan error)
			go func() { ended <- drain(t.Context(), mover, []string{"q"}) }()
			bt.Settle()
			if n := to.Queues.Len(id); n != row.unconfirmed {
				t.Errorf("%s: %d messages are unconfirmed together, want %d", row.name, n, row.unconfirmed)
			}
			to.Queues.Release(id)
			must.Succeed(t, <-ended)
			if to.Queues.Len(id) != len(row.sizes) {
				t.Errorf("%s: %d messages have arrived, want %d", row.name, to.Queues.Len(id), len(row.sizes))
			}
		})
	}
}

// Attempts that keep failing stop after three, and take only one message of a queue that counts them.
func TestFailingAttemptsStop(t *testing.T) {
	withClusters(t, func(t *testing.T, c *clusters) {
		c.declare("q", bt.Limited(3))
		c.listed[0].Messages, c.listed[0].Bytes = 3, 3
		c.old.Publish("", "q", "abc")
		c.here.Queues.Hold(c.here.ID("q"))
		defer c.here.Queues.Release(c.here.ID("q"))
		for range 10 {
			ctx, cancel := context.WithTimeout(t.Context(), cutAttemptTimeout)
			mover := c.carrier(true)
			_ = drain(ctx, mover, []string{"q"}) // the ledger has it
			cancel()
			bt.Pass(time.Minute)
		}
		c.old.Holds("q", "abc")
		for _, want := range []string{"3", "<nil>", "<nil>"} {
			bt.Says(t, c.old.Get("q").Headers["x-delivery-count"], want)
		}
	})
}

func TestEmptyServerNamedQueueDoesNotHoldUpTheWayBack(t *testing.T) {
	withClusters(t, func(t *testing.T, c *clusters) {
		ch, _ := c.here.Channel()
		q, err := ch.QueueDeclare("", true, false, false, false, nil)
		must.Succeed(t, err)
		c.listed = []queue{{Name: q.Name}}
		back := c.carrier(false)
		must.Succeed(t, back.count(t.Context(), []string{q.Name}))
		c.here.Publish("", q.Name, "a")
		bt.Says(t, back.count(t.Context(), []string{q.Name}), "NOT_FOUND")
	})
}

// RabbitMQ can act on the end of a channel before the acknowledgement that came just ahead of it.
func TestOnlyAForeignSourceGetsTimeForTheLastAcknowledgement(t *testing.T) {
	withClusters(t, func(t *testing.T, c *clusters) {
		c.declare("q", nil)
		c.old.Send(amqpclient.Content{RoutingKey: "q", Properties: []byte{0, 0}})
		for _, toWarren := range []bool{true, false} {
			var acknowledged time.Time
			mover := c.carrier(toWarren)
			mover.moved = func(int) { acknowledged = time.Now() }
			found, err := mover.moveRound(t.Context(), []string{"q"}, false)
			if lead := time.Since(acknowledged); found != 1 || err != nil || (lead > 0) != toWarren {
				t.Errorf("to Warren: %t; %d found, the channel was closed after %v: %v", toWarren, found, lead, err)
			}
		}
	})
}

// Of 5,000 counted messages three are left, and a publisher adds ten a second, so the source is never idle.
func TestMoveDoesNotWaitForMessagesThatHaveVanished(t *testing.T) {
	for name, row := range map[string]struct {
		kind     string
		size     uint64
		toWarren bool
	}{
		"switch":           {"classic", 1, true},
		"back":             {"classic", 1, false},
		"without a cancel": {quorum, 1, true},
		"in short runs":    {"classic", windowBytes, true},
	} {
		t.Run(name, func(t *testing.T) {
			withClusters(t, func(t *testing.T, c *clusters) {
				c.declare("q", rabbit.Table{"x-queue-type": row.kind})
				c.listed[0].Messages, c.listed[0].Bytes = 1, row.size
				from, to, sent := c.here, c.old, "abc"
				if row.toWarren {
					from, to = to, from
				}
				from.Publish("", "q", sent)
				worker, ended := c.carrier(row.toWarren), make(chan error, 1)
				source, err := worker.from.Channel()
				must.Succeed(t, err)
				to.Queues.Hold(to.ID("q")) // more is published while the run waits for its last confirms
				go func() { ended <- worker.moveBatch(t.Context(), source, "q", 5000, nil) }()
				ch, _ := from.Channel()
				for i := 0; len(ended) == 0 && i < 50; i++ {
					must.Succeed(t, ch.Publish("", "q", false, false, rabbit.Publishing{Body: []byte{'A' + byte(i)}}))
					sent += string('A' + rune(i))
					if i == 15 {
						to.Queues.Release(to.ID("q"))
					}
					bt.Pass(100 * time.Millisecond)
				}
				if len(ended) == 0 {
					t.Error("the move still waits after five seconds")
				}
				must.Succeed(t, <-ended)
				source.Close()
				c.cut(row.toWarren)
				to.Holds("q", sent)
			})
		})
	}
}
