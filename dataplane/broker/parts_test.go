package broker

import (
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/config"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// A history is read from a master on another node. What is replayed stays persistent, and its time to live starts again.
func TestHistoryCrossesNodes(t *testing.T) {
	inCluster(t, 2, "", func(t *testing.T, n []*member) {
		c := n[0].client()
		must.Succeed(t, c.ExchangeDeclare("h", "x-recent-history", true, false, false, false, nil))
		for _, p := range []rabbit.Publishing{
			{Body: []byte("brief"), Expiration: "5000", DeliveryMode: rabbit.Persistent},
			{Body: []byte("persistent"), DeliveryMode: rabbit.Persistent},
			{Body: []byte("transient")},
		} {
			confirm, err := c.PublishWithDeferredConfirm("h", "", false, false, p)
			must.Succeed(t, err)
			next(t, confirm.Done())
		}
		c = n[1].client().declare("now", nil).declare("later", nil)
		must.Succeed(t, c.QueueBind("now", "", "h", false, nil))
		must.Succeed(t, c.QueueBind("later", "", "h", false, nil))
		c.empties("now", "brief", "persistent", "transient")
		time.Sleep(6 * time.Second)
		stopAll(n[1])
		startAll(n[1])
		n[1].client().empties("later", "persistent")
	})
}

// A dead letter waits for its target when its source's master moves. The new master sends it, and the old one does not as well.
func TestDeadLetterOutlivesItsMaster(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[2].client().declare("dead", nil)
		c := n[0].client().declare("ha", rabbit.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead", "x-message-ttl": 100})
		n[0].awaitMirrors("ha", 2)
		stopAll(n[2])
		c.publish("ha", "1")
		time.Sleep(5 * time.Second)
		must.Succeed(t, n[0].Masters.Transfer(t.Context(), n[0].queue("ha"), "rabbit@b"))
		startAll(n[2])
		time.Sleep(5 * time.Second)
		c.empties("dead", "1")
		c.empties("ha")
	})
}

// Messages that fill a link keep flowing to a master, to a new mirror, and back to a consumer.
func TestFullLinksGetRoom(t *testing.T) {
	inCluster(t, 2, "", func(t *testing.T, n []*member) {
		const messages = 3
		n[0].client().declare("q", nil)
		c, body := n[1].client(), strings.Repeat("x", 2<<20)
		for range messages - 1 {
			c.send("q", body)
		}
		c.publish("q", body)
		n[0].policy("^q", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
		n[0].awaitMirrors("q", 1)
		deliveries := c.consume("q")
		for i := range messages {
			if d := next(t, deliveries); string(d.Body) != body {
				t.Fatalf("message %d has %d bytes", i, len(d.Body))
			}
		}
	})
}

// Operators block publishers with a limit that cannot be met. It lasts over a new incarnation, and lifting it lets them continue.
func TestOperatorBlocksPublishers(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		a := n[0]
		a.client().declare("q", nil)
		a.memory.Store(1 << 20)
		a.Alarms.SetMemoryLimit(config.Limit{})
		first := a.current.Load()
		a.Deposed(first.self.Incarnation)
		until(t, "the next incarnation serves", func() bool { return a.current.Load() != first && a.Ready() })
		c := a.client()
		c.send("q", "1")
		time.Sleep(time.Second)
		held := c.send("q", "2")
		time.Sleep(5 * time.Second)
		if held.Acked() {
			t.Error("a publisher is not blocked")
		}
		a.Alarms.SetMemoryLimit(config.Limit{Absolute: 1 << 30})
		next(t, held.Done())
		large := strings.Repeat("x", 1<<19)
		c.publish("q", large)
		c.empties("q", "1", "2", large)
	})
}

// A mirror whose node stays away is replaced after the configured delay. The queue has two copies again when the node returns.
func TestAbsentMirrorIsReplaced(t *testing.T) {
	inCluster(t, 3, "warren.mirror_replacement_delay = 15s", func(t *testing.T, n []*member) {
		n[0].policy("^two", `{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"automatic"}`)
		n[0].client().declare("two", nil).publish("two", "1")
		n[0].awaitMirrors("two", 1)
		mirror := n[1]
		if _, ok := n[0].queue("two").Member("rabbit@b"); !ok {
			mirror = n[2]
		}
		began := time.Now()
		stopAll(mirror)
		n[0].awaitMirrors("two", 0)
		n[0].awaitMirrors("two", 1)
		if time.Since(began) < 15*time.Second || time.Since(began) > 45*time.Second {
			t.Errorf("replaced after %v", time.Since(began))
		}
		startAll(mirror)
		until(t, "two copies are left", func() bool { return len(n[0].queue("two").Members) == 2 })
		mirror.client().empties("two", "1")
	})
}

// A queue's policy replaces the node's time to acknowledge, for consumers on any node.
func TestConsumerTimeoutOfAQueue(t *testing.T) {
	inCluster(t, 2, "consumer_timeout = 4000", func(t *testing.T, n []*member) {
		n[0].policy("^slow", `{"consumer-timeout":20000}`)
		n[0].client().declare("slow", nil).publish("slow", "1")
		c, began := n[1].client(), time.Now()
		closed := c.NotifyClose(make(chan *rabbit.Error, 1))
		next(t, c.consume("slow"))
		fails(t, next(t, closed), "timed out")
		if time.Since(began) < 20*time.Second {
			t.Errorf("closed after %v", time.Since(began))
		}
		n[0].client().empties("slow", "1")
	})
}

// The record of an adoption reaches the gate and the jobs: during a cut nobody is connected, and no shovel runs.
func TestCutOfAnAdoption(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		a := n[0]
		enter := func(phase parameter.Phase) {
			a.do(&state.SetParameter{
				Vhost: "/", Component: state.ComponentAdoption, Name: state.AdoptionName, Value: parameter.Adoption{Here: true, Phase: phase}.JSON(),
			})
		}
		c := a.client().declare("ha.from", nil).declare("ha.to", nil)
		a.do(shovelOf(""))
		until(t, "the shovel runs", a.shovels)
		enter(parameter.Cutting)
		next(t, c.closed)
		version := a.current.Load().adoption("/").Version
		until(t, "all have left", func() bool { return a.HasAppliedAdoption("/", version) && !a.shovels() })
		enter(parameter.Settled)
		c = a.client()
		c.publish("ha.from", "1")
		c.empties("ha.to", "1")
	})
}

// A job that names a user gets no more than that user. It waits while the node serves no clients, but not beyond the node's end.
func TestLocalDialer(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		a, dialled := n[0], make(chan error, 1)
		dial := func(password string) {
			conn, err := a.Dialer().Local(t.Context(), "guest", password)
			if err == nil {
				err = conn.Close()
			}
			dialled <- err
		}
		dial("wrong")
		fails(t, <-dialled, "the password is wrong")
		must.Succeed(t, a.Maintenance.Drain(t.Context()))
		go dial("guest")
		time.Sleep(time.Second)
		if len(dialled) > 0 {
			t.Errorf("during maintenance: %v", <-dialled)
		}
		must.Succeed(t, a.Maintenance.Revive(t.Context()))
		must.Succeed(t, next(t, dialled))
		must.Succeed(t, a.Maintenance.Drain(t.Context()))
		go dial("guest")
		time.Sleep(time.Second)
		stopAll(a)
		fails(t, next(t, dialled), "serves no clients")
	})
}

// A stop may come at any moment of a start. It succeeds, and the next start finds what was confirmed.
func TestStopDuringAStart(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		n[0].client().declare("q", nil).publish("q", "1")
		for after := time.Duration(0); after < 2*time.Second; after += 150 * time.Millisecond {
			stopAll(n...)
			n[0].launch()
			time.Sleep(after)
		}
		until(t, "it serves", n[0].Ready)
		n[0].client().empties("q", "1")
	})
}

// A delayed message survives a restart of its node, and is neither early nor twice there.
func TestDelayOverARestart(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c, began := n[0].client().declare("q", nil), time.Now()
		must.Succeed(t, c.ExchangeDeclare("x", "x-delayed-message", true, false, false, false, rabbit.Table{"x-delayed-type": "fanout"}))
		must.Succeed(t, c.QueueBind("q", "", "x", false, nil))
		confirm, err := c.PublishWithDeferredConfirm("x", "", false, false, rabbit.Publishing{
			Body: []byte("1"), DeliveryMode: rabbit.Persistent, Headers: rabbit.Table{"x-delay": 20_000},
		})
		must.Succeed(t, err)
		next(t, confirm.Done())
		stopAll(n...)
		startAll(n...)
		n[0].client().empties("q", "1")
		if time.Since(began).Round(time.Second) != 20*time.Second {
			t.Errorf("arrived after %v", time.Since(began))
		}
	})
}

// A client that republishes a dead letter may write its count in any width. The next death counts on from there.
func TestDeathsAreCountedOn(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("dead", nil).declare("q", rabbit.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
		for _, count := range []any{int64(2), int16(2), uint8(2)} {
			deaths := []any{rabbit.Table{"queue": "q", "reason": "rejected", "count": count}}
			must.Succeed(t, c.Publish("", "q", false, false, rabbit.Publishing{Headers: rabbit.Table{"x-death": deaths}}))
			must.Succeed(t, c.take("q").Reject(false))
			if got := c.take("dead").Headers["x-death"].([]any)[0].(rabbit.Table)["count"]; got != int64(3) {
				t.Errorf("after a %T of 2 the count is %v", count, got)
			}
		}
	})
}
