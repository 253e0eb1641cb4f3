//go:build ci

package simulation

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/door"
)

func TestStagedWayBackHashesNothingIntoATemporaryQueue(t *testing.T) {
	for _, force := range []bool{false, true} {
		t.Run(fmt.Sprint("force=", force), func(t *testing.T) {
			afterSwitch(t, func(t *testing.T, c *Cluster, old *Node, ch *rabbit.Channel) {
				n := c.Nodes[0]
				fillThroughHash(t, ch)
				bindTemporaryQueue(t, old.channel())
				says(t, []string{fmt.Sprint(n.askToMove(admin.AdoptionChange{Back: true}))}, "--accept hash-order")
				must(t, n.askToMove(admin.AdoptionChange{Back: true, Force: force, Accept: []string{"hash-order"}}))
				n.completeAccount()
				if got := len(old.takeAll("q")); got != 90 {
					t.Errorf("the queue has %d of 90 messages", got)
				}
			})
		})
	}
}

func TestStagedSweepHashesNothingIntoATemporaryQueue(t *testing.T) {
	afterSwitch(t, func(t *testing.T, c *Cluster, old *Node, ch *rabbit.Channel) {
		n := c.Nodes[0]
		fillThroughHash(t, ch)
		must(t, n.askToMove(admin.AdoptionChange{})) // the mover learns of the exchange
		n.completeAccount()
		bindTemporaryQueue(t, ch)
		fillThroughHash(t, old.channel())
		c.Eventually(time.Minute, "the queue has all messages", func() bool {
			q, err := ch.QueueDeclarePassive("q", true, false, false, false, nil)
			return err == nil && q.Messages == 180
		})
	})
}

func TestStagedAccountOutlastsALostMajority(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		n, old := c.Nodes[0], c.addFar(1).Nodes[0]
		old.c.fill(old, "q", 6000)
		c.adopt()
		for _, each := range c.Nodes {
			each.disk.setSpeed(Speed{Sync: 100 * time.Millisecond})
		}
		must(t, n.askToMove(admin.AdoptionChange{}))
		c.Eventually(recovery, "some messages have moved", func() bool { return n.account().Moved > 1000 })
		var others []*Node
		must(t, n.Ask(func(ctx context.Context, a admin.Node) error {
			return admin.ListAdoptions.Each(ctx, a, admin.AdoptionQuery{}, func(one info.Adoption) error {
				others = slices.DeleteFunc(slices.Clone(c.Nodes), func(n *Node) bool { return n.Name() == one.Node })
				return nil
			})
		}))
		for _, other := range others {
			other.Kill()
		}
		c.logs("cannot reach a majority")
		for _, other := range others {
			other.Start()
		}
		if account := n.completeAccount(); account.Queues[0].Moved < 6000 {
			t.Errorf("the account is %+v", account)
		}
	})
}

func TestStagedMoveNamesAShortLivedSibling(t *testing.T) {
	afterSwitch(t, func(t *testing.T, c *Cluster, _ *Node, ch *rabbit.Channel) {
		fillThroughHash(t, ch)
		for name, arguments := range map[string]rabbit.Table{"brief": {"x-expires": 8000}, "lasting": nil} {
			declareQueue(t, ch, name, arguments)
			must(t, ch.QueueBind(name, "1", "h", false, nil))
		}
		says(t, []string{fmt.Sprint(c.Nodes[0].askToMove(admin.AdoptionChange{Back: true}))}, "get empty first: brief (--accept limits)")
	})
}

func TestStagedStatusNamesQueuesThatItCannotCount(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, away, _ := c.roles()
		must(t, c.addFar(1).Nodes[0].Connect().Close())
		c.adopt()
		must(t, leader.askToMove(admin.AdoptionChange{}))
		c.awaitHome()
		declareQueue(t, away.channel(), "alone", nil)
		must(t, away.Stop())
		must(t, leader.Ask(func(ctx context.Context, a admin.Node) error {
			all, err := admin.ListAdoptions.All(ctx, a, admin.AdoptionQuery{Census: true})
			says(t, []string{fmt.Sprint(all)}, "did not answer: alone")
			return err
		}))
	})
}

func TestStagedMoveNamesAnExchangeThatLosesItsAlternate(t *testing.T) {
	afterSwitch(t, func(t *testing.T, c *Cluster, old *Node, _ *rabbit.Channel) {
		const policy = `{"policies":[{"vhost":"/","name":"ae","pattern":"^x$","apply-to":"exchanges","definition":{"alternate-exchange":"amq.fanout"}}]}`
		n, back := c.Nodes[0], admin.AdoptionChange{VHost: "/", Back: true}
		must(t, n.importDefinitions(policy))
		says(t, []string{fmt.Sprint(n.askToMove(back))}, "x (--accept limits)")
		must(t, old.importDefinitions(policy))
		_, err := n.settleVHost(back)
		must(t, err)
		must(t, n.importDefinitions(`{"policies":[{"vhost":"/","name":"ha","pattern":".","priority":1,"definition":{"ha-mode":"all"}}]}`))
		says(t, []string{fmt.Sprint(n.askToMove(admin.AdoptionChange{}))}, "x (--accept limits)")
	})
}

func TestStagedFinishWaitsForTheClientsOfANodeThatMissedTheSwitch(t *testing.T) {
	afterSwitch(t, func(t *testing.T, c *Cluster, old *Node, _ *rabbit.Channel) {
		passed, err := old.dialWith(rabbit.Table{door.ViaProperty: "192.0.2.1:1234"})
		must(t, err)
		finish := func() error {
			return c.Nodes[0].askWithin(recovery, func(ctx context.Context, a admin.Node) error {
				return admin.FinishAdoption.Do(ctx, a, admin.AdoptionChange{VHost: "/"})
			})
		}
		says(t, []string{fmt.Sprint(finish())}, "has missed the switch")
		must(t, passed.Close())
		must(t, finish())
	})
}

func TestStagedClassicQueueGoesBackAsOne(t *testing.T) {
	afterSwitch(t, func(t *testing.T, c *Cluster, old *Node, ch *rabbit.Channel) {
		must(t, old.defaultToQuorum("/"))
		declareQueue(t, ch, "new", nil)
		c.moveStreams()
		declareQueue(t, old.channel(), "new", rabbit.Table{"x-queue-type": "classic"})
	})
}

func TestStagedWayBackNamesTheOldClustersLimitOfADeadLetterTarget(t *testing.T) {
	afterSwitch(t, func(t *testing.T, c *Cluster, old *Node, ch *rabbit.Channel) {
		n := c.Nodes[0]
		c.fill(n, "long", 1500)
		must(t, ch.QueueBind("q", "", "amq.fanout", false, nil))
		for _, side := range []*Node{n, old} {
			must(t, side.importDefinitions(`{"policies":[{"vhost":"/","name":"p","pattern":"^long$","definition":{"dead-letter-exchange":"x"}},
				{"vhost":"/","name":"ae","pattern":"^x$","definition":{"alternate-exchange":"amq.fanout"}}]}`))
		}
		old.putPolicy("limit", "^q$", 1, `{"max-length":1100}`)
		says(t, []string{fmt.Sprint(n.askToMove(admin.AdoptionChange{Back: true}))}, "during the move: q (--accept limits)")
	})
}

func TestStagedExchangeWithTheMoversPrefixMoves(t *testing.T) {
	afterSwitch(t, func(t *testing.T, c *Cluster, old *Node, ch *rabbit.Channel) {
		must(t, ch.ExchangeDeclare("warren.adopt.mine", "fanout", true, false, false, false, nil))
		c.moveStreams()
		must(t, old.channel().ExchangeDeclarePassive("warren.adopt.mine", "fanout", true, false, false, false, nil))
	})
}

func TestStagedMoveHashesNothingIntoAStream(t *testing.T) {
	afterSwitch(t, func(t *testing.T, c *Cluster, old *Node, ch *rabbit.Channel) {
		n := c.Nodes[0]
		fillThroughHash(t, ch)
		declareQueue(t, ch, "s", rabbit.Table{"x-queue-type": "stream", "x-max-age": "5s"})
		must(t, ch.QueueBind("s", "1", "h", false, nil))
		says(t, []string{fmt.Sprint(n.askToMove(admin.AdoptionChange{Back: true}))}, "--accept hash-order")
		must(t, n.askToMove(admin.AdoptionChange{Back: true, Accept: []string{"hash-order", "streams"}}))
		n.completeAccount()
		if got := len(old.takeAll("q")); got != 90 {
			t.Errorf("the queue has %d of 90 messages", got)
		}
	})
}

func TestStagedAccountOfAStreamThatIsAQueueNow(t *testing.T) {
	afterSwitch(t, func(t *testing.T, c *Cluster, old *Node, _ *rabbit.Channel) {
		n, ch := c.Nodes[0], old.channel()
		declareQueue(t, ch, "s", rabbit.Table{"x-queue-type": "stream"})
		sendTransient(t, ch, "", "s", nil)
		c.fill(n, "s", 1)
		must(t, n.askToMove(admin.AdoptionChange{}))
		if all := n.completeAccount().Queues; !slices.ContainsFunc(all, func(q info.QueueMoveCounts) bool { return q.Queue == "s" && q.Left == 3 }) {
			t.Errorf("the account is %+v", all)
		}
	})
}

func TestStagedMoveNamesALessSafeSibling(t *testing.T) {
	for _, arguments := range []rabbit.Table{{"x-dead-letter-exchange": "x"}, {"x-queue-type": "quorum"}} {
		afterSwitch(t, func(t *testing.T, c *Cluster, _ *Node, ch *rabbit.Channel) {
			fillThroughHash(t, ch)
			declareQueue(t, ch, "safe", arguments)
			must(t, ch.QueueBind("safe", "1", "h", false, nil))
			fillThroughHash(t, ch)
			says(t, []string{fmt.Sprint(c.Nodes[0].askToMove(admin.AdoptionChange{Back: true}))}, "get empty first: q (--accept limits)")
		})
	}
}

// Nobody reads the damaged message before the mover does.
func TestStagedWayBackReportsTheDamageThatItFinds(t *testing.T) {
	afterSwitch(t, func(t *testing.T, c *Cluster, old *Node, _ *rabbit.Channel) {
		n := c.Nodes[0]
		n.store("first message", "rotten message", "last message")
		must(t, n.Stop())
		n.Start()
		c.awaitHome()
		time.Sleep(5 * time.Second)
		n.spoil("rotten message")
		must(t, n.askToMove(admin.AdoptionChange{Back: true}))
		c.awaitHome()
		says(t, []string{fmt.Sprint(n.completeAccount().Queues)}, "Warren has lost 1 during the move")
		old.delivers("first message", "last message")
	})
}

// The source forgets acknowledgements with its power, so those messages come twice.
func TestStagedAccountNamesAQueueThatRepeatsOverfill(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n, old := c.Nodes[0], c.addFar(1).Nodes[0]
		ch := old.channel()
		declareQueue(t, ch, "q", rabbit.Table{"x-max-length": 401})
		publish(t, ch, "q", 0, 400)
		c.adopt()
		n.disk.setSpeed(Speed{Sync: 300 * time.Millisecond})
		must(t, n.askToMove(admin.AdoptionChange{}))
		c.Eventually(recovery, "some messages have moved", func() bool { return n.account().Moved > 0 })
		old.PowerOff()
		old.PowerOn()
		c.awaitHome()
		account := n.completeAccount()
		says(t, []string{fmt.Sprint(account.Queues)}, "outgrown its length limit")
		if repeats := account.Queues[0].Moved - 400; repeats > 100 {
			t.Errorf("%d messages have come twice", repeats)
		}
	})
}

// A stream is read in the first phase of a move.
func TestStagedWayBackReportsTheDamageOfAStream(t *testing.T) {
	afterSwitch(t, func(t *testing.T, c *Cluster, _ *Node, ch *rabbit.Channel) {
		n := c.Nodes[0]
		_, err := ch.QueueDelete("q", false, false, false)
		must(t, err)
		declareQueue(t, ch, "s", rabbit.Table{"x-queue-type": "stream"})
		for _, body := range []string{"first message", "rotten message", "last message"} {
			must(t, ch.Publish("", "s", false, false, rabbit.Publishing{Body: []byte(body)}))
		}
		time.Sleep(time.Second)
		must(t, n.Stop())
		n.Start()
		c.awaitHome()
		time.Sleep(5 * time.Second)
		n.spoil("rotten message")
		must(t, n.askToMove(admin.AdoptionChange{Back: true, Accept: []string{"streams"}}))
		c.awaitHome()
		says(t, []string{fmt.Sprint(n.completeAccount().Queues)}, "Warren has lost 1 during the move")
	})
}
