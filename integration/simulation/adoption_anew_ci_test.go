//go:build ci

package simulation

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/backup"
)

func TestStagedExchangeGoesBackAsItWasDeclaredAnew(t *testing.T) {
	afterSwitch(t, func(t *testing.T, c *Cluster, old *Node, ch *rabbit.Channel) {
		must(t, ch.ExchangeDelete("x", false, false))
		must(t, ch.ExchangeDeclare("x", "topic", true, false, false, false, nil))
		must(t, ch.QueueBind("q", "a.#", "x", false, nil))
		c.moveStreams()
		ch = old.channel()
		must(t, ch.ExchangeDeclare("x", "topic", true, false, false, false, nil))
		sendTransient(t, ch, "x", "a.b", nil)
		old.delivers("0", "1", "2")
	})
}

// The mover has taken all messages of the queue, and waits for the old cluster's confirms.
func TestStagedQueueIsNotReplacedUnderItsMover(t *testing.T) {
	afterSwitch(t, func(t *testing.T, c *Cluster, old *Node, ch *rabbit.Channel) {
		n := c.Nodes[0]
		declareWithPriorities(t, ch)
		n.store("one", "two")
		mend := c.far.stallMessages()
		must(t, n.askToMove(admin.AdoptionChange{Back: true, Force: true}))
		c.Eventually(3*time.Second, "the mover has the messages", func() bool { return n.running(1)[0].MessagesUnacknowledged == 2 })
		c.adopt()
		old.PowerOff()
		mend()
		old.PowerOn()
		time.Sleep(time.Minute)
		old.delivers("one", "two")
	})
}

func TestStagedQueueIsNotReplacedUnderWarrensOwnBinding(t *testing.T) {
	afterSwitch(t, func(t *testing.T, c *Cluster, _ *Node, ch *rabbit.Channel) {
		n := c.Nodes[0]
		declareWithPriorities(t, ch)
		c.moveStreams()
		n.accountNotes("a client's declaration can fail: q")
		must(t, n.importDefinitions(`{"exchanges":[{"name":"own","vhost":"/","type":"fanout","durable":true}],`+
			`"bindings":[{"source":"own","vhost":"/","destination":"q","destination_type":"queue","routing_key":""}]}`))
		if err := n.askToMove(admin.AdoptionChange{}); err == nil || !strings.Contains(err.Error(), "a binding of exchange 'own'") {
			t.Errorf("the switch says: %v", err)
		}
	})
}

func TestStagedExchangeStaysIfItsReplacementWouldFail(t *testing.T) {
	afterSwitch(t, func(t *testing.T, c *Cluster, old *Node, ch *rabbit.Channel) {
		must(t, order(old, admin.SetVHostLimits, admin.Limits{Owner: "/", Definition: `{"max-queues":1}`}))
		declareQueue(t, ch, "one too many", nil)
		must(t, ch.ExchangeDelete("x", false, false))
		must(t, ch.ExchangeDeclare("x", "topic", true, false, false, false, nil))
		must(t, c.Nodes[0].askToMove(admin.AdoptionChange{Back: true, Force: true}))
		must(t, old.channel().ExchangeDeclarePassive("x", "direct", true, false, false, false, nil))
	})
}

// The old cluster has replaced the only queue of an auto-delete exchange. In Warren, two exchanges would go with that queue.
func TestStagedOwnBindingOutlastsAnAutoDeleteExchange(t *testing.T) {
	afterSwitch(t, func(t *testing.T, c *Cluster, old *Node, ch *rabbit.Channel) {
		n := c.Nodes[0]
		declareQueue(t, ch, "former", nil)
		must(t, ch.ExchangeDeclare("e", "fanout", true, true, false, false, nil))
		must(t, ch.QueueBind("former", "", "e", false, nil))
		c.moveStreams()
		c.adopt()
		must(t, n.importDefinitions(`{"exchanges":[{"name":"own","vhost":"/","type":"fanout","durable":true,"auto_delete":true}],`+
			`"bindings":[{"source":"own","vhost":"/","destination":"e","destination_type":"exchange","routing_key":""}]}`))
		ch = old.channel()
		must(t, ch.QueueBind("q", "", "e", false, nil))
		_, err := ch.QueueDelete("former", false, false, false)
		must(t, err)
		c.moveStreams()
		sendTransient(t, n.channel(), "own", "", nil)
		n.delivers("0", "1", "2")
		if strays := n.takeAll("former"); len(strays) > 0 {
			t.Errorf("the deleted queue is still bound, and has got %d messages", len(strays))
		}
	})
}

// The same on the way back, for an exchange that only the old cluster has.
func TestStagedOldClustersOwnBindingOutlastsTheWayBack(t *testing.T) {
	afterSwitch(t, func(t *testing.T, c *Cluster, old *Node, ch *rabbit.Channel) {
		there := old.channel()
		declareQueue(t, there, "former", nil)
		for _, ch := range []*rabbit.Channel{ch, there} {
			must(t, ch.ExchangeDeclare("e", "fanout", true, true, false, false, nil))
		}
		must(t, there.ExchangeDeclare("own", "fanout", true, false, false, false, nil))
		must(t, there.ExchangeBind("e", "", "own", false, nil))
		must(t, there.QueueBind("former", "", "e", false, nil))
		must(t, ch.QueueBind("q", "", "e", false, nil))
		c.moveStreams()
		sendTransient(t, old.channel(), "own", "", nil)
		old.delivers("0", "1", "2")
	})
}

// The old cluster has deleted an exchange that Warren keeps for its own binding. What was routed to it there goes to the alternate exchange now.
func TestStagedKeptExchangeLosesTheOldClustersBinding(t *testing.T) {
	afterSwitch(t, func(t *testing.T, c *Cluster, old *Node, ch *rabbit.Channel) {
		n := c.Nodes[0]
		must(t, ch.ExchangeDeclare("in", "fanout", true, false, false, false, rabbit.Table{"alternate-exchange": "amq.fanout"}))
		must(t, ch.QueueBind("q", "", "amq.fanout", false, nil))
		must(t, ch.ExchangeBind("x", "", "in", false, nil))
		c.moveStreams()
		must(t, n.importDefinitions(`{"exchanges":[{"name":"own","vhost":"/","type":"fanout","durable":true}],`+
			`"bindings":[{"source":"own","vhost":"/","destination":"x","destination_type":"exchange","routing_key":""}]}`))
		must(t, old.channel().ExchangeDelete("x", false, false))
		c.moveStreams()
		sendTransient(t, n.channel(), "in", "", nil)
		n.delivers("0", "1", "2")
	})
}

// Warren has deleted an exchange, and the old cluster has made a queue. Neither may get what the alternate exchange got in Warren.
func TestStagedWayBackNamesWhatItUnbinds(t *testing.T) {
	afterSwitch(t, func(t *testing.T, c *Cluster, old *Node, ch *rabbit.Channel) {
		there := old.channel()
		for _, ch := range []*rabbit.Channel{ch, there} {
			must(t, ch.ExchangeDeclare("in", "fanout", true, false, false, false, rabbit.Table{"alternate-exchange": "amq.fanout"}))
		}
		must(t, ch.QueueBind("q", "", "amq.fanout", false, nil))
		must(t, ch.ExchangeDelete("x", false, false))
		declareQueue(t, there, "late", nil)
		must(t, there.ExchangeBind("x", "", "in", false, nil))
		must(t, there.QueueBind("late", "", "in", false, nil))
		c.moveStreams()
		c.Nodes[0].accountNotes("if they should get messages: exchange 'x', queue 'late'")
		sendTransient(t, old.channel(), "in", "", nil)
		old.delivers("0", "1", "2")
	})
}

// Warren lacks a queue because it cannot have it, which is no reason to unbind it in the old cluster.
func TestStagedWayBackSparesWhatWarrenRefuses(t *testing.T) {
	afterSwitch(t, func(t *testing.T, c *Cluster, old *Node, _ *rabbit.Channel) {
		must(t, order(c.Nodes[0], admin.SetVHostLimits, admin.Limits{Owner: "/", Definition: `{"max-queues":1}`}))
		there := old.channel()
		for _, name := range []string{"one", "two"} {
			declareQueue(t, there, name, nil)
			must(t, there.QueueBind(name, "", "x", false, nil))
		}
		c.moveStreams()
		sendTransient(t, old.channel(), "x", "", nil)
		for _, name := range []string{"one", "two"} {
			if got := old.takeAll(name); len(got) != 3 {
				t.Errorf("queue %s has got %d of 3 messages", name, len(got))
			}
		}
	})
}

// A binding that asks only for the presence of a header cannot travel as JSON, and a server-named queue cannot travel at all.
func TestStagedWayBackWithWhatCannotBeDeclared(t *testing.T) {
	afterSwitch(t, func(t *testing.T, c *Cluster, _ *Node, ch *rabbit.Channel) {
		n := c.Nodes[0]
		named, err := ch.QueueDeclare("", true, false, false, false, nil)
		must(t, err)
		must(t, ch.QueueBind(named.Name, "", "x", false, nil))
		must(t, ch.QueueBind("q", "", "amq.match", false, rabbit.Table{"present": nil}))
		if err := n.askToMove(admin.AdoptionChange{Back: true}); err == nil || !strings.Contains(err.Error(), "--accept binding-values,temporary-queues") {
			t.Fatalf("the way back says: %v", err)
		}
		must(t, n.askToMove(admin.AdoptionChange{Back: true, Accept: []string{"binding-values", "temporary-queues"}}))
		c.awaitHome()
		n.accountNotes("after the move: from 'amq.match' to 'q'")
	})
}

// The queue of a link that is defined elsewhere stays behind, and the old cluster would route nothing to it.
func TestStagedWayBackNamesOthersLinks(t *testing.T) {
	afterSwitch(t, func(t *testing.T, c *Cluster, _ *Node, ch *rabbit.Channel) {
		declareQueue(t, ch, "federation: x -> downstream", nil)
		if err := c.Nodes[0].askToMove(admin.AdoptionChange{Back: true}); err == nil || !strings.Contains(err.Error(), "downstream (--accept links)") {
			t.Errorf("the way back says: %v", err)
		}
	})
}

// A message is damaged on the running copies, and whole on a stopped node. It is neither counted nor gone.
func TestStagedWayBackAwaitsTheCopyWithALostMessage(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		n, old := c.Nodes[0], c.addFar(1).Nodes[0]
		declareQueue(t, old.channel(), "q", rabbit.Table{"x-queue-type": "quorum"})
		c.adopt()
		c.moveStreams()
		n.store("first message", "rotten message", "last message")
		time.Sleep(5 * time.Second)
		must(t, c.Nodes[2].Stop())
		for _, running := range c.Nodes[:2] {
			running.Kill()
			running.spoil("rotten message")
		}
		for _, running := range c.Nodes[:2] {
			running.Start()
		}
		c.await(time.Minute, "the way back begins", func() error { return n.askToMove(admin.AdoptionChange{Back: true}) })
		c.awaitHome()
		time.Sleep(time.Minute)
		must(t, n.Ask(func(ctx context.Context, a admin.Node) error {
			account, err := admin.AdoptionAccount.Ask(ctx, a, admin.AdoptionQuery{VHost: "/"})
			if len(account.Queues) != 1 || !strings.Contains(account.Queues[0].Problem, "lost messages back") {
				t.Errorf("the account is %+v", account)
			}
			refusal := admin.FinishAdoption.Do(ctx, a, admin.AdoptionChange{VHost: "/"})
			if refusal == nil || !strings.Contains(refusal.Error(), "lost messages back") {
				t.Errorf("the finish says: %v", refusal)
			}
			return err
		}))
		c.Nodes[2].Start()
		time.Sleep(2 * time.Minute)
		old.delivers("first message", "last message", "rotten message")
	})
}

func TestStagedQueueIsDeclaredAnewDuringTheSwitch(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n, old := c.Nodes[0], c.addFar(1).Nodes[0]
		old.c.fill(old, "long", 1500)
		ch := old.channel()
		declareQueue(t, ch, "q", rabbit.Table{"x-message-ttl": 5000})
		c.adopt()
		n.disk.setSpeed(Speed{Sync: 100 * time.Millisecond})
		must(t, n.askToMove(admin.AdoptionChange{}))
		c.logs("phase=copying")
		declareWithPriorities(t, ch)
		old.store("kept")
		c.awaitHome()
		time.Sleep(10 * time.Second)
		n.delivers("kept")
	})
}

func TestStagedAccountNamesWhatTheDestinationLacks(t *testing.T) {
	for phase, length := range map[string]int{"copying": 3000, "cutting": 900} {
		t.Run(phase, func(t *testing.T) { purgeDestinationDuring(t, phase, length) })
	}
}

func TestStagedWayBackWaitsForARestore(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n, b := purgedAfterBackup(t)
		must(t, n.c.addFar(1).Nodes[0].Connect().Close())
		must(t, n.Stop()) // its clients would keep the adoption from starting
		n.Start()
		n.c.adopt()
		must(t, n.askToMove(admin.AdoptionChange{}))
		n.c.awaitHome()
		b.interrupt(1, backup.RestoreOptions{})
		says(t, []string{fmt.Sprint(n.askToMove(admin.AdoptionChange{Back: true}))}, "is not finished")
		b.restore(backup.RestoreOptions{})
		must(t, n.askToMove(admin.AdoptionChange{Back: true}))
	})
}

// A classic queue does not count its waiting dead letters among its messages.
func TestStagedFinishCountsTheDeadLettersOfAClassicQueue(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, away, _ := c.roles()
		must(t, c.addFar(1).Nodes[0].Connect().Close())
		c.adopt()
		must(t, leader.askToMove(admin.AdoptionChange{}))
		c.awaitHome()
		declareQueue(t, away.channel(), "alone", nil)
		declareQueue(t, leader.channel(), "q", rabbit.Table{"x-message-ttl": 1, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "alone"})
		must(t, away.Stop())
		leader.store("waits")
		time.Sleep(time.Second)
		must(t, leader.askToMove(admin.AdoptionChange{Back: true, Force: true}))
		time.Sleep(10 * time.Second)
		err := order(leader, admin.FinishAdoption, admin.AdoptionChange{VHost: "/"})
		says(t, []string{fmt.Sprint(err)}, "messages are left in the cluster being retired, in the queues q")
	})
}

func TestStagedDeadLettersFindABindingThatIsMadeDuringTheSwitch(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n, old := c.Nodes[0], c.addFar(1).Nodes[0]
		old.c.fill(old, "long", 20000)
		must(t, old.importDefinitions(`{"policies":[{"vhost":"/","name":"p","pattern":"^(long|retry)$","definition":{"dead-letter-exchange":"amq.fanout"}}]}`))
		old.c.fill(old, "retry", 0)
		ch := old.channel()
		for range 1500 {
			must(t, ch.Publish("", "retry", false, false, rabbit.Publishing{Expiration: "15000"}))
		}
		c.adopt()
		n.disk.setSpeed(Speed{Sync: 800 * time.Millisecond})
		must(t, n.askToMove(admin.AdoptionChange{}))
		c.logs("phase=copying")
		time.Sleep(time.Second)
		declareQueue(t, ch, "q", nil)
		must(t, ch.QueueBind("q", "", "amq.fanout", false, nil))
		c.awaitHome()
		time.Sleep(time.Minute)
		if q, err := n.channel().QueueDeclarePassive("q", true, false, false, false, nil); err != nil || q.Messages != 1500 {
			t.Errorf("%d of 1500 dead letters have arrived: %v", q.Messages, err)
		}
	})
}

func TestStagedSwitchNamesTheLimitsOfDeadLetterTargets(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		old := c.addFar(1).Nodes[0]
		old.c.fill(old, "long", 1500)
		must(t, old.importDefinitions(`{"policies":[{"vhost":"/","name":"p","pattern":"^long$","definition":{"dead-letter-exchange":"amq.fanout"}}]}`))
		ch := old.channel()
		for name, arguments := range map[string]rabbit.Table{
			"bounded": {"x-max-length": 200},
			"roomy":   {"x-max-length": 100_000},
			"relay":   {"x-message-ttl": 10, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "brief"},
		} {
			declareQueue(t, ch, name, arguments)
			must(t, ch.QueueBind(name, "", "amq.fanout", false, nil))
		}
		declareQueue(t, ch, "brief", rabbit.Table{"x-message-ttl": 1000})
		declareQueue(t, ch, "unrelated", rabbit.Table{"x-max-length": 1})
		c.adopt()
		says(t, []string{fmt.Sprint(c.Nodes[0].askToMove(admin.AdoptionChange{}))}, "during the move: bounded, brief (--accept limits)")
	})
}

// An empty queue gets messages of a long one in the other cluster, since the two clusters hash differently.
func TestStagedSiblingOfALongQueueIsNotDeletedDuringTheSwitch(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n, old := c.Nodes[0], c.addFar(1).Nodes[0]
		ch := old.channel()
		must(t, ch.ExchangeDeclare("h", "x-consistent-hash", true, false, false, false, nil))
		for name, length := range map[string]int{"long": 1500, "sibling": 0} {
			old.c.fill(old, name, length)
			must(t, ch.QueueBind(name, "1", "h", false, nil))
		}
		c.adopt()
		n.disk.setSpeed(Speed{Sync: 100 * time.Millisecond})
		must(t, n.askToMove(admin.AdoptionChange{}))
		c.logs("phase=copying")
		_, err := n.channel().QueueDelete("sibling", false, true, false)
		says(t, []string{fmt.Sprint(err)}, "the queue is moving")
		err = n.Ask(func(ctx context.Context, a admin.Node) error {
			_, err := admin.DeleteQueue.Ask(ctx, a, admin.QueueDeletion{VHost: "/", Name: "long"})
			return err
		})
		says(t, []string{fmt.Sprint(err)}, "delete it when the move has ended")
	})
}
