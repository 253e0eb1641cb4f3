package simulation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/broker/config"
	"warren/dataplane/info"
)

// A history of copies interrupts synchronisations, moves mirrors and damages disks, under policies that allow a loss. So it
// cannot demand every message. It demands these rules instead (docs/design/mirroring.md):
//
//  1. Every synchronisation ends once the faults have, and the doctor reports one that stands still.
//  2. No synchronised copy is deleted while the policy's number of others is missing (placements).
//  3. A confirmed message that a member's disk held is delivered or quarantined (copyLedger).
//  4. A queue's count of lost messages is not too low, unless it is marked as unknown (copyLedger).

var copiedQueues = []string{"qa", "qb", "qc"}

// copyHistory is such a history while it is played. One goroutine does all steps, so it knows what was confirmed.
type copyHistory struct {
	copyLedger
	rng *rand.Rand
}

func playCopies(t *testing.T, sc *Scenario) {
	limits := flowLimits(sc.Limits)
	limits.Mirror.WantedRanges = 2
	c := New(t, Options{
		Seed: sc.Seed, Nodes: sc.Nodes, Path: Path{Latency: time.Duration(sc.Latency)}, Disk: Speed{Sync: time.Duration(sc.Sync)},
		DiskSize: 64 << 20, Flow: limits, JournalFileSize: 16 << 10 << (sc.Seed % 4),
		Configure: func(c *config.Config) { c.DiskFree = config.Limit{Absolute: 4 << 20} },
	})
	h := &copyHistory{copyLedger{c: c, owed: map[string]bool{}, holders: map[string]map[*Node]int{}}, seeded(sc.Seed)}
	for _, n := range c.Nodes {
		n.Start()
	}
	h.heal()
	for _, queue := range copiedQueues {
		c.witness.follow(queue)
		h.setPolicy(queue)
		c.fill(oneOf(h.rng, c.Nodes...), queue, 0)
		h.publish(queue)
	}
	for range sc.Episodes {
		episode := oneOf(h.rng, h.mirrorReturns, h.mirrorReturns, h.mirrorMoves, h.mirrorMoves, h.masterIsDamaged, h.nodeIsDrained)
		episode(oneOf(h.rng, copiedQueues...))
		h.heal()
	}
	h.finish()
}

// running is a node whose process runs.
func (h *copyHistory) running() *Node {
	return oneOf(h.rng, slices.DeleteFunc(slices.Clone(h.c.Nodes), func(n *Node) bool { return n.run == nil })...)
}

// describe is zero if the node that is asked does not answer.
func (h *copyHistory) describe(queue string) info.Queue {
	return (&damaged{}).queue(h.running(), queue)
}

// copiesOf returns the nodes of a queue's master and of one of its mirrors. Either is any other node if there is none.
func (h *copyHistory) copiesOf(queue string) (master, mirror *Node) {
	q := h.describe(queue)
	master = h.c.Nodes[max(0, slices.IndexFunc(h.c.Nodes, func(n *Node) bool { return n.Name() == q.Node }))]
	if len(q.Mirrors) == 0 {
		return master, master.other(h.rng)
	}
	name := oneOf(h.rng, q.Mirrors...).Node
	return master, h.c.Nodes[slices.IndexFunc(h.c.Nodes, func(n *Node) bool { return n.Name() == name })]
}

// setPolicy gives the queue a random policy. Without a key for them, synchronisation is manual and a promotion may lose messages.
func (h *copyHistory) setPolicy(queue string) {
	first := oneOf(h.rng, h.c.Nodes...)
	listed := fmt.Sprintf(`"ha-mode":"nodes","ha-params":[%q,%q]`, first.Name(), first.other(h.rng).Name())
	h.define(queue, "{"+oneOf(h.rng, listed, listed, listed, `"ha-mode":"exactly","ha-params":2`, `"ha-mode":"all"`)+
		oneOf(h.rng, "", `,"ha-sync-mode":"automatic"`, `,"ha-sync-mode":"automatic"`)+
		oneOf(h.rng, "", "", "", `,"ha-sync-strategy":"blocking"`)+
		oneOf(h.rng, "", "", "", `,"ha-promote-on-failure":"when-synced"`)+"}")
}

func (h *copyHistory) define(queue, definition string) {
	insist(h.running(), admin.SetPolicy, info.Policy{VHost: "/", Name: queue, Pattern: "^" + queue + "$", ApplyTo: "queues", Definition: info.JSON(definition)})
}

// client works on a connection that ends after some seconds, since the queue may be down. It says whether the work was done.
func (h *copyHistory) client(work func(*rabbit.Channel) error) bool {
	conn, err := h.running().Dial()
	if err != nil {
		return false
	}
	cut := time.AfterFunc(10*time.Second, func() { _ = conn.CloseDeadline(time.Now()) })
	defer cut.Stop()
	defer conn.Close()
	ch, err := conn.Channel()
	return err == nil && work(ch) == nil
}

func (h *copyHistory) publish(queue string) {
	h.client(func(ch *rabbit.Channel) error {
		err := ch.Confirm(false)
		var names []string
		var confirms []*rabbit.DeferredConfirmation
		for left := 10 + h.rng.IntN(40); left > 0 && err == nil; left-- {
			name := h.nextName(queue)
			body := name + strings.Repeat(".", h.rng.IntN(400))
			var d *rabbit.DeferredConfirmation
			d, err = ch.PublishWithDeferredConfirm("", queue, false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: []byte(body)})
			if err == nil {
				names, confirms = append(names, name), append(confirms, d)
			}
		}
		for i, d := range confirms {
			if d.Wait() {
				h.owed[names[i]] = true
			}
		}
		return err
	})
}

// consume takes at most so many messages, and says whether that has worked.
func (h *copyHistory) consume(queue string, most int) bool {
	return h.client(func(ch *rabbit.Channel) error {
		for range most {
			d, ok, err := ch.Get(queue, false)
			if !ok {
				return err
			}
			delete(h.owed, nameIn(d.Body))
			if err := d.Ack(false); err != nil {
				return err
			}
		}
		return nil
	})
}

func (h *copyHistory) purge(queue string) {
	for _, name := range h.owedBy(queue) {
		delete(h.owed, name)
	}
	h.client(func(ch *rabbit.Channel) error {
		_, err := ch.QueuePurge(queue, false)
		return err
	})
}

// command gives an order whose end nobody waits for.
func (h *copyHistory) command(action admin.Action[admin.Named], queue string) {
	h.c.Note(fmt.Sprintf("an operator asks for %s of %s", action, queue))
	_ = h.running().askWithin(100*time.Millisecond, func(ctx context.Context, n admin.Node) error {
		return action.Do(ctx, n, admin.Named{VHost: "/", Name: queue})
	})
}

// end ends a node in one of three ways.
func (h *copyHistory) end(n *Node) {
	if n.run == nil {
		return
	}
	how := oneOf(h.rng, "stop", "kill", "kill", "power failure")
	h.c.Note(fmt.Sprintf("%s of %s", how, n.Name()))
	switch how {
	case "stop":
		_ = n.Stop() // without a majority it has to give up
	case "kill":
		n.Kill()
	default:
		n.PowerOff()
	}
	h.noteDisk(n)
}

// heal starts all nodes, and promotes a copy of each queue that waits for an operator.
func (h *copyHistory) heal() {
	for _, n := range h.c.Nodes {
		n.ensure()
	}
	for _, n := range h.c.Nodes {
		h.c.await(mending, n.Name()+" serves clients", func() error {
			conn, err := n.Dial()
			if err != nil {
				return err
			}
			return conn.Close()
		})
	}
	for _, q := range h.c.Nodes[0].metadataNow().Queues() {
		if masterOf(q) == "" && len(q.LastSynchronised) == 0 {
			h.promote(q.Name)
		}
	}
}

func (h *copyHistory) promote(queue string) {
	err := h.running().Ask(func(ctx context.Context, a admin.Node) error {
		plan, err := admin.PlanPromotion.Ask(ctx, a, admin.QueueOnNode{VHost: "/", Name: queue})
		if err != nil {
			return err
		}
		return admin.PromoteQueue.Do(ctx, a, plan)
	})
	h.c.Note(fmt.Sprintf("an operator promotes a copy of %s: %v", queue, err))
}

// mirrorReturns has a mirror miss publishes and removals.
func (h *copyHistory) mirrorReturns(queue string) {
	_, mirror := h.copiesOf(queue)
	h.end(mirror)
	h.consume(queue, h.rng.IntN(60))
	h.publish(queue)
	h.publish(oneOf(h.rng, copiedQueues...))
	mirror.ensure()
	h.interrupt(queue)
}

func (h *copyHistory) mirrorMoves(queue string) {
	h.publish(queue)
	h.setPolicy(queue)
	if h.rng.IntN(3) == 0 {
		h.command(admin.SyncQueue, queue)
	}
	h.interrupt(queue)
}

// masterIsDamaged has the master's disk lose messages while a mirror that has them is away.
func (h *copyHistory) masterIsDamaged(queue string) {
	master, mirror := h.copiesOf(queue)
	h.end(mirror)
	earlier := h.owedBy(queue)
	h.publish(queue)
	h.end(master)
	// After a power failure, a damaged last write looks like an unfinished one. So only messages before a later write are damaged.
	if len(h.owedBy(queue)) > len(earlier) {
		h.spoil(master, slices.DeleteFunc(earlier, func(string) bool { return h.rng.IntN(4) > 0 }))
	}
	master.ensure()
	time.Sleep(upTo(h.rng, 15*time.Second))
	h.consume(queue, h.rng.IntN(30))
	mirror.ensure()
	h.interrupt(queue)
}

func (h *copyHistory) nodeIsDrained(queue string) {
	mend := drain(oneOf(h.rng, h.c.Nodes...), h.rng)
	time.Sleep(upTo(h.rng, time.Second))
	h.setPolicy(queue)
	time.Sleep(upTo(h.rng, 3*time.Second))
	mend()
}

// interrupt waits a moment for a synchronisation of the queue, and then does something to it.
func (h *copyHistory) interrupt(queue string) {
	for began := time.Now(); time.Since(began) < 3*time.Second && !h.describe(queue).Syncing; {
		time.Sleep(20 * time.Millisecond)
	}
	master, mirror := h.copiesOf(queue)
	switch h.rng.IntN(10) {
	case 0, 1, 2:
		h.end(master)
		time.Sleep(upTo(h.rng, 15*time.Second))
	case 3, 4:
		h.end(mirror)
		time.Sleep(upTo(h.rng, 5*time.Second))
	case 5:
		h.consume(queue, 1000)
	case 6:
		h.purge(queue)
	case 7:
		h.command(admin.CancelSyncQueue, queue)
	case 8:
		h.starve(queue, master)
	}
	time.Sleep(upTo(h.rng, 2*time.Second))
}

// starve has a memory alarm halt the synchronisation, which the doctor must report.
func (h *copyHistory) starve(queue string, master *Node) {
	limit := func(bytesPerSecond string) {
		insist(master, admin.SetGlobalParameter, info.Parameter{Name: admin.SyncThroughput, Value: info.JSON(bytesPerSecond)})
	}
	limit("100") // or it ends before the alarm is noticed
	master.ballast.Store(memoryLimit)
	time.Sleep(40 * time.Second)
	if h.describe(queue).Syncing {
		d, err := master.diagnose()
		must(h.c.t, err)
		reported := func(f admin.Finding) bool {
			return f.Kind == "sync_stalled" && strings.Contains(fmt.Sprint(f.Subjects), "short of memory")
		}
		if !slices.ContainsFunc(d.Findings, reported) {
			h.c.t.Errorf("the doctor does not report that the synchronisation of %s stands still: %+v", queue, d.Findings)
		}
		h.c.Note("the doctor was asked about a synchronisation that stands still")
	}
	master.ballast.Store(0)
	limit("0")
}

// finish has every queue synchronised to all nodes, takes all messages, and judges.
func (h *copyHistory) finish() {
	for _, queue := range copiedQueues {
		h.define(queue, `{"ha-mode":"all","ha-sync-mode":"automatic","ha-sync-batch-size":77}`) // a new policy, which undoes a cancellation
	}
	for _, queue := range copiedQueues {
		var q info.Queue
		h.c.await(mending, "every synchronisation ends, and the queue can be emptied", func() error {
			if q = h.describe(queue); len(q.InSync) < len(h.c.Nodes)-1 || q.Syncing || !q.Known {
				return fmt.Errorf("%w, %+v", lacking(&q), q.SyncStall)
			}
			if q.Messages > 0 {
				h.consume(queue, 1000)
				return errors.New("it has messages")
			}
			return nil
		})
		h.judge(q)
	}
	for _, wrong := range slices.Concat(h.c.witness.placements.complaints(), Confessions(h.c.log.text(), true)) {
		h.c.t.Errorf("%s", wrong)
	}
}
