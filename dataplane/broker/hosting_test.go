package broker

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/metadata/base/must"
)

// One node's lack of memory blocks publishers on all, also on one that comes later, and ends with that node.
func TestAlarmOfAnotherNode(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[0].client().declare("q", nil).publish("q", "before")
		stopAll(n[1])
		n[2].memory.Store(2 << 30)
		until(t, "there is an alarm", func() bool { return n[0].Alarms.All() != 0 })
		startAll(n[1])
		c := n[1].client()
		blocked := c.conn.NotifyBlocked(make(chan rabbit.Blocking, 4))
		c.send("q", "during")
		if b := next(t, blocked); !b.Active || !strings.Contains(b.Reason, "memory") {
			t.Errorf("%+v", b)
		}
		if d := n[1].client().take("q"); string(d.Body) != "before" {
			t.Errorf("a consumer gets %q", d.Body)
		}
		stopAll(n[2])
		if b := next(t, blocked); b.Active {
			t.Errorf("%+v", b)
		}
		c.empties("q", "during")
	})
}

// A dead letter waits for a target whose node is away, and arrives once.
func TestDeadLetterCrossesNodes(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[2].client().declare("dead", nil)
		c := n[0].client().declare("ha", rabbit.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
		n[0].awaitMirrors("ha", 2)
		c.publish("ha", "1")
		stopAll(n[2])
		must.Succeed(t, c.take("ha").Reject(false))
		time.Sleep(5 * time.Second)
		startAll(n[2])
		c.empties("dead", "1")
		time.Sleep(time.Second)
		stopAll(n[0])
		n[1].client().empties("ha")
		n[1].client().empties("dead")
	})
}

// A direct reply finds a client on another node, and its address exists as long as that client waits.
func TestReplyCrossesNodes(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		const direct = "amq.rabbitmq.reply-to"
		server, asker := n[0].client().declare("rpc", nil), n[1].client()
		replies, err := asker.Consume(direct, "", true, false, false, false, nil)
		must.Succeed(t, err)
		must.Succeed(t, asker.Publish("", "rpc", false, false, rabbit.Publishing{ReplyTo: direct}))
		address := server.take("rpc").ReplyTo
		look := func() error {
			_, err := n[0].client().QueueDeclarePassive(address, false, false, false, false, nil)
			return err
		}
		must.Succeed(t, look())
		server.publish(address, "answer")
		if d := next(t, replies); string(d.Body) != "answer" {
			t.Errorf("got %q", d.Body)
		}
		must.Succeed(t, asker.Close())
		fails(t, look(), "NOT_FOUND")
		stopAll(n[1])
		fails(t, look(), "NOT_FOUND")
		server.publish(address, "to nobody")
	})
}

// Queues that nobody uses end, also when their last consumer ends with its node.
func TestUnusedQueuesEnd(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("expires", rabbit.Table{"x-expires": 2000})
		for _, name := range []string{"auto", "never used"} {
			_, err := c.QueueDeclare(name, true, true, false, false, nil)
			must.Succeed(t, err)
		}
		n[1].client().consume("expires")
		n[1].client().consume("auto")
		time.Sleep(5 * time.Second)
		if n[0].queue("expires") == nil || n[0].queue("auto") == nil {
			t.Fatal("a queue with a consumer on another node has ended")
		}
		n[1].cutOff()
		until(t, "both have ended", func() bool { return n[0].queue("expires") == nil && n[0].queue("auto") == nil })
		c.empties("never used")
	})
}

// Clients on all nodes delete one queue at once. None is refused, its consumer is told, and no disk keeps
// anything of it beyond warren.keep_deleted.
func TestDeleteThroughAllNodes(t *testing.T) {
	inCluster(t, 3, "warren.keep_deleted = 1m", func(t *testing.T, n []*member) {
		n[0].client().declare("ha", nil).publish("ha", "1")
		consumer := n[1].client()
		cancelled := consumer.NotifyCancel(make(chan string, 1))
		next(t, consumer.consume("ha"))
		var all sync.WaitGroup
		for _, c := range []*client{n[0].client(), n[1].client(), n[2].client()} {
			all.Go(func() {
				if _, err := c.QueueDelete("ha", false, false, false); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		next(t, cancelled)
		time.Sleep(time.Minute)
		for _, m := range n {
			until(t, "the copy is gone", func() bool { return len(m.storage.Store().IDs()) == 0 })
		}
	})
}

// What a channel does looks as if done in that order, through any node and without waiting for confirms.
func TestOrderOfAChannel(t *testing.T) {
	inCluster(t, 2, "", func(t *testing.T, n []*member) {
		n[0].client().declare("ha.latest", rabbit.Table{"x-max-length": 1}).declare("ha.now", rabbit.Table{"x-message-ttl": 0})
		for _, m := range n {
			c := m.client()
			for range 10 {
				c.send("ha.latest", "old")
				c.send("ha.latest", "new")
				if d, _, err := c.Get("ha.latest", true); string(d.Body) != "new" {
					t.Fatalf("through %s: %q, %v", m.name, d.Body, err)
				}
				c.send("ha.now", "for nobody")
				c.empties("ha.now")
			}
		}
	})
}

// sync_queue right after a policy synchronises the mirrors that the policy wants, though they have not joined yet.
func TestSynchroniseRightAfterThePolicy(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		for _, m := range n {
			n[0].client().declare(m.name, nil).publish(m.name, "1")
			m.policy(m.name, `{"ha-mode":"all"}`)
			must.Succeed(t, m.Masters.Synchronise(t.Context(), m.queue(m.name)))
			if _, synchronised := m.queue(m.name).Mirrors(); len(synchronised) != 2 {
				t.Errorf("through %s: only %v are synchronised", m.name, synchronised)
			}
		}
	})
}

// The configuration reaches the sessions and the server of clients.
func TestSettingsReachClients(t *testing.T) {
	inCluster(t, 2, "queue_master_locator = min-masters\nconsumer_timeout = 4000\nproduct.name = Ours", func(t *testing.T, n []*member) {
		c := n[0].client().declare("1", nil).declare("2", nil)
		if n[0].queue("1").Master == n[0].queue("2").Master {
			t.Error("both masters are on one node")
		}
		if p := c.conn.Properties; p["product"] != "Ours" || !strings.Contains(fmt.Sprint(p["platform"]), "Warren 1.2.3") {
			t.Errorf("the server says %v", p)
		}
		closed := c.NotifyClose(make(chan *rabbit.Error, 1))
		c.publish("1", "held for too long")
		next(t, c.consume("1"))
		fails(t, next(t, closed), "timed out")
	})
	withComputers(t, 1, "loopback_users.guest = true", func(t *testing.T, n []*member) {
		startAll(n...)
		_, err := n[0].logIn("guest", "/")
		fails(t, err, "403")
	})
}

func TestLocalRandomFollowsTheMasters(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("ha", nil)
		n[0].awaitMirrors("ha", 2)
		must.Succeed(t, c.ExchangeDeclare("near", "x-local-random", true, false, false, false, nil))
		must.Succeed(t, c.QueueBind("ha", "", "near", false, nil))
		for len(n) > 1 {
			for _, m := range n {
				must.Succeed(t, m.client().Publish("near", "", false, false, rabbit.Publishing{Body: []byte(m.config.Node)}))
			}
			time.Sleep(time.Second)
			n[1].client().empties("ha", n[1].queue("ha").Master)
			stopAll(n[0])
			n = n[1:]
		}
	})
}
