//go:build ci

package simulation

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/ctl/backup/standby"
	"warren/metadata/state"
)

// Each of the boundedQueues has room for 10 messages of boundedSize, and gets overfull ones, of which a consumer holds 5.
const (
	boundedSize = 100
	overfull    = 14
)

var boundedQueues = []struct {
	name string
	args rabbit.Table
}{
	{"by-length", rabbit.Table{"x-max-length": 10}},
	{"by-bytes", rabbit.Table{"x-max-length-bytes": 10*boundedSize + boundedSize/2}},
	{"with-letters", rabbit.Table{"x-max-length": 10, "x-dead-letter-exchange": "nowhere", "x-max-priority": 2}},
	{"by-majority", rabbit.Table{"x-max-length": 10, "x-queue-type": "quorum"}},
}

func (c *Cluster) overfill(n *Node) {
	for _, q := range boundedQueues {
		ch := n.channel()
		declareQueue(c.t, ch, q.name, q.args)
		publishSized(c.t, ch, q.name, 0, 5, boundedSize)
		for range 5 {
			if _, got, err := ch.Get(q.name, false); !got {
				c.t.Fatalf("%s gives no message: %v", q.name, err)
			}
		}
		publishSized(c.t, ch, q.name, 5, overfull, boundedSize)
	}
}

func (n *Node) boundedGet(from, to int) {
	for _, q := range boundedQueues {
		publishSized(n.c.t, n.channel(), q.name, from, to, boundedSize)
	}
}

func (n *Node) boundedHold(from, to int) {
	n.c.t.Helper()
	for _, q := range boundedQueues {
		n.holdsNumbers(q.name, from, to)
	}
}

func TestStandbySwitchKeepsWhatConsumersHeld(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := twoSites(t, 1, 1, 3)
		old, n := s.primary.Nodes[0], s.target.Nodes[0]
		must(t, setPolicy(old, mirrored))
		s.primary.overfill(old)
		s.follow()
		s.awaitCut()
		s.mustPromote(standby.PromoteOptions{})
		for _, n := range s.target.Nodes { // failovers come before the consumers
			n.Kill()
			n.Start()
			time.Sleep(20 * time.Second)
		}
		ch := n.channel()
		for _, q := range boundedQueues { // a worker that only prefetches
			for range 8 {
				_, _, err := ch.Get(q.name, false)
				must(t, err)
			}
		}
		must(t, ch.Close())
		time.Sleep(time.Second)
		n.boundedHold(0, overfull)
		n.boundedGet(0, 12)
		n.boundedHold(2, 12)

		must(t, old.Stop())
		old.Start()
		time.Sleep(10 * time.Second)
		s.unseal(s.primary)
		old.boundedGet(overfull, overfull+1) // the queue has the room that it had
		old.holdsNumbers("by-length", 0, overfull+1)
		old.boundedGet(30, 59)
		old.boundedGet(59, 60)
		old.boundedHold(50, 60)
	})
}

func TestStandbySwitchKeepsTheRoomOfAQueue(t *testing.T) {
	for _, ready := range []int{2, 7} { // within the limit with what is held, and beyond it
		synctest.Test(t, func(t *testing.T) {
			s, _ := followed(t, 1)
			ch, n := s.primary.Nodes[0].channel(), s.target.Nodes[0]
			declareQueue(t, ch, "work", rabbit.Table{"x-max-length": 10})
			publish(t, ch, "work", 0, 6)
			for range 6 {
				_, _, err := ch.Get("work", false)
				must(t, err)
			}
			publish(t, ch, "work", 6, 6+ready)
			s.mustPromote(standby.PromoteOptions{})
			publish(t, n.channel(), "work", 6+ready, 16)
			n.holdsNumbers("work", 0, 16)
			publish(t, n.channel(), "work", 0, 12)
			n.holdsNumbers("work", 2, 12)
		})
	}
}

func TestRestoreKeepsWhatConsumersHeld(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := twoSites(t, 1, 1, 1)
		s.primary.overfill(s.primary.Nodes[0])
		tool{node: s.primary.Nodes[0], dir: s.dir}.create()
		n := s.target.Nodes[0]
		b := tool{node: n, dir: s.dir}
		n.putPolicy("short", "^by-length$", 0, `{"max-length":3}`)
		planned, err := b.tryRestore(t.Context(), backup.RestoreOptions{DryRun: true})
		must(t, err)
		says(t, planned.Losses, "would drop the oldest 11")
		n.putPolicy("short", "^by-length$", 0, `{"max-length":10}`)
		for _, dryRun := range []bool{true, false} {
			if r := b.restore(backup.RestoreOptions{DryRun: dryRun}); len(r.Overflows)+len(r.Losses) > 0 {
				t.Errorf("the result is %+v", r)
			}
		}
		n.putPolicy("short", "^by-length$", 0, `{"max-length":3}`)
		n.holdsNumbers("by-length", overfull-3, overfull)
		n.holdsNumbers("by-bytes", 0, overfull)
	})
}

func TestStandbyAsksWhichCutToGiveUp(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, _ := followed(t, 3)
		s.primary.fill(s.primary.Nodes[2], "alone", 3)
		s.awaitCut()
		s.primary.Nodes[2].Kill()
		s.await("a partial cut", func(r *standby.Record) bool { return r.Partial != nil })
		publish(t, s.primary.Nodes[0].channel(), "q", 5, 7)
		s.await("the new messages", func(r *standby.Record) bool { return r.Partial.Messages == 7 })
		s.cutLine(true)
		status, err := standby.ReadStatus(s.dir)
		must(t, err)
		says(t, status.Troubles, "gives up 2 newer messages")
		s.refuses(standby.PromoteOptions{Force: true, DryRun: true}, "gives up 2 newer messages")
		s.refuses(standby.PromoteOptions{Force: true}, `gives up the 3 messages that the other has of queue "alone"`)
		s.mustPromote(standby.PromoteOptions{Force: true, Partial: true})
		tool{node: s.target.Nodes[0], dir: s.dir}.restore(backup.RestoreOptions{
			Selection: backup.Selection{ID: status.Complete.Backup, Queue: "alone"}, IfNotEmpty: backup.Append,
		})
		s.target.Nodes[0].holdsNumbers("q", 0, 7)
		s.target.Nodes[0].holdsNumbers("alone", 0, 3)
	})
}

func TestStandbyLeavesThePrimaryServingIfTheDiskIsTooSmall(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, _ := followed(t, 1)
		n := s.target.Nodes[0]
		publishSized(t, s.primary.Nodes[0].channel(), "q", 5, 45, 100_000)
		var status admin.NodeStatus
		must(t, n.Ask(func(ctx context.Context, a admin.Node) (err error) {
			status, err = admin.Status.Ask(ctx, a, admin.None{})
			return err
		}))
		free := n.disk.occupy(int64(status.DiskFreeLimit) + 2e6)
		time.Sleep(15 * time.Second)
		for _, o := range []standby.PromoteOptions{{DryRun: true}, {}, {Force: true}} {
			s.refuses(o, "needs about 4.4 MB")
		}
		free()
		time.Sleep(15 * time.Second)
		_, err := s.promote(standby.PromoteOptions{}, func(_ string, args any) bool {
			if c, ok := args.(admin.SealChange); ok && c.Now.Role == state.SealLeaving { // another program takes the room
				n.disk.occupy(int64(status.DiskFreeLimit) - 1e6)
				time.Sleep(12 * time.Second)
			}
			return false
		})
		says(t, []string{fmt.Sprint(err)}, "It is given up, and the primary serves")
		s.awaitCut()
		s.primary.Nodes[0].holdsNumbers("q", 0, 45)
		if s.target.admits() {
			t.Error("both sites serve")
		}
	})
}

func TestStandbyNamesTheTransientMessagesThatWouldStay(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, _ := followed(t, 1)
		ch := s.primary.Nodes[0].channel()
		_, err := ch.QueueDeclare("passing", false, false, false, false, nil)
		must(t, err)
		s.mustPromote(standby.PromoteOptions{DryRun: true})
		publish(t, ch, "passing", 0, 4)
		s.refuses(standby.PromoteOptions{DryRun: true}, "its 4 messages would stay behind")
		s.refuses(standby.PromoteOptions{}, "--discard-transient")
		s.mustPromote(standby.PromoteOptions{DiscardTransient: true})
	})
}

func TestStandbyCarriesLargeMessagesOverSlowLines(t *testing.T) {
	for _, bytesPerSecond := range []float64{125e3, 20e3} {
		synctest.Test(t, func(t *testing.T) {
			s, _ := followed(t, 1)
			slow := func(p *Path) { p.Bandwidth = bytesPerSecond }
			s.primary.changeLine(s.host, slow)
			s.target.changeLine(s.host, slow)
			publishSized(t, s.primary.Nodes[0].channel(), "q", 5, 6, 3e6)
			s.awaitCut()
			s.mustPromote(standby.PromoteOptions{})
			s.target.Nodes[0].holdsNumbers("q", 0, 6)
		})
	}
}

// holdExpiring declares a queue, and holds three messages that live for a minute.
func holdExpiring(t *testing.T, ch *rabbit.Channel, queue string, args rabbit.Table) {
	args["x-message-ttl"] = 60_000
	declareQueue(t, ch, queue, args)
	publish(t, ch, queue, 0, 3)
	for range 3 {
		_, _, err := ch.Get(queue, false)
		must(t, err)
	}
}

func TestStandbyNamesTheHeldMessagesThatWouldExpire(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, _ := followed(t, 3)
		must(t, setPolicy(s.primary.Nodes[0], mirrored))
		declareQueue(t, s.primary.Nodes[1].channel(), "brief", rabbit.Table{"x-message-ttl": 60_000})
		ch := s.primary.Nodes[0].channel()
		declareQueue(t, ch, "dead", rabbit.Table{"x-max-length": 2})
		holdExpiring(t, ch, "brief", rabbit.Table{})
		holdExpiring(t, ch, "safe", rabbit.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
		s.mustPromote(standby.PromoteOptions{DryRun: true})
		time.Sleep(time.Minute)
		s.refuses(standby.PromoteOptions{DryRun: true}, "up to 3 messages are dropped")
		status, err := standby.ReadStatus(s.dir)
		must(t, err)
		says(t, status.Notes, "a switch needs --discard-expired")
		s.primary.Nodes[1].Kill() // the next master inherits the deliveries
		time.Sleep(30 * time.Second)
		s.refuses(standby.PromoteOptions{}, "--discard-expired")
		s.mustPromote(standby.PromoteOptions{DiscardExpired: true})
		s.target.Nodes[0].holdsNumbers("dead", 0, 3)
		if said := fmt.Sprint(s.said); strings.Contains(said, "all at once") {
			t.Errorf("the switch warns of an overflow: %s", said)
		}
	})
}

func TestStagedMoveNamesTheHeldMessagesThatWouldExpire(t *testing.T) {
	afterSwitch(t, func(t *testing.T, c *Cluster, _ *Node, ch *rabbit.Channel) {
		holdExpiring(t, ch, "brief", rabbit.Table{})
		time.Sleep(61 * time.Second)
		says(t, []string{fmt.Sprint(c.Nodes[0].askToMove(admin.AdoptionChange{Back: true}))}, "brief (3) (--accept limits)")
	})
}

func TestStagedMoveNamesMessagesThatAreOlderThanTheirTimeToLive(t *testing.T) {
	afterSwitch(t, func(t *testing.T, c *Cluster, _ *Node, ch *rabbit.Channel) {
		declareQueue(t, ch, "aged", nil)
		publish(t, ch, "aged", 0, 3)
		must(t, setPolicy(c.Nodes[0], `{"message-ttl":5000}`))
		time.Sleep(10 * time.Second)
		says(t, []string{fmt.Sprint(c.Nodes[0].askToMove(admin.AdoptionChange{Back: true}))}, "aged (3)")
	})
}

func TestStandbyDryRunNamesWhatThePauseWouldCost(t *testing.T) {
	for want, args := range map[string]rabbit.Table{
		"their time to live is within the pause":       {"x-message-ttl": 3000},
		"they expire into queues that are not durable": {"x-message-ttl": 3000, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "fleeting"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, _ := followed(t, 1)
			ch := s.primary.Nodes[0].channel()
			_, err := ch.QueueDeclare("fleeting", false, false, false, false, nil)
			must(t, err)
			for name, args := range map[string]rabbit.Table{
				"brief": args, "long": {"x-message-ttl": 60_000},
				"saved": {"x-message-ttl": 3000, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "q"},
			} {
				declareQueue(t, ch, name, args)
				_, err := ch.Consume(name, "", false, false, false, false, nil)
				must(t, err)
				publish(t, ch, name, 0, 3)
			}
			_, err = s.promote(standby.PromoteOptions{DryRun: true}, nil)
			says(t, []string{fmt.Sprint(err)}, "up to 3 messages are dropped because "+want)
			s.mustPromote(standby.PromoteOptions{DiscardExpired: true, DiscardTransient: true})
		})
	}
}

// declareDelayed declares "wait", whose messages go on to "work" after 30 seconds. That has room for three.
func declareDelayed(t *testing.T, ch *rabbit.Channel, overflow string) {
	declareQueue(t, ch, "work", rabbit.Table{"x-max-length": 3, "x-overflow": overflow})
	args := lettersTo("work")
	args["x-message-ttl"] = 30_000
	declareQueue(t, ch, "wait", args)
}

func TestStandbyKeepsLettersUntilTheWorkersAreBack(t *testing.T) {
	for overflow, first := range map[string]int{"drop-head": 2, "reject-publish": 0} {
		for _, forced := range []bool{false, true} { // the letters fall due after the take-over, or before it
			t.Run(fmt.Sprint(overflow, forced), func(t *testing.T) {
				inBubble(t, func(t *testing.T) {
					s, _ := followed(t, 1)
					ch, n := s.primary.Nodes[0].channel(), s.target.Nodes[0]
					declareDelayed(t, ch, overflow)
					publish(t, ch, "wait", 0, 20)
					if forced {
						s.awaitCut()
						s.cutLine(true)
						time.Sleep(time.Minute)
					}
					s.mustPromote(standby.PromoteOptions{Force: forced})
					time.Sleep(40 * time.Second)
					n.holdsNumbers("work", 0, 20)
					publish(t, n.channel(), "wait", 0, 5)
					time.Sleep(40 * time.Second)
					n.holdsNumbers("work", first, first+3)
				})
			})
		}
	}
}

func TestStandbyGivesOlderMessagesNoTimeToLive(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s, _ := followed(t, 1)
		s.primary.Nodes[0].putPolicy("brief", "^q$", 9, `{"message-ttl":30000}`)
		publish(t, s.primary.Nodes[0].channel(), "q", 5, 8)
		s.mustPromote(standby.PromoteOptions{})
		time.Sleep(time.Minute)
		s.target.Nodes[0].holdsNumbers("q", 0, 5)
	})
}
