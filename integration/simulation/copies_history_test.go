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
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
)

// A history of copies lets backlogs grow, and then fails the nodes and disks that hold them. Half of these histories have
// only the plain policies, and no operator helps their queues. Once all faults are mended, these rules must hold:
//
//  1. Every confirmed message that has survived on any disk is delivered, unless it was purged or has expired. Purged and
//     expired messages are not delivered, and a message that comes again has the redelivered flag (copyLedger).
//  2. Each confirm has had two disks if the policy and the running nodes allowed a second one (secondDiskCheck).
//  3. Every copy that was once synchronised is filled again (refills).
//  4. Every synchronisation ends, and the doctor reports one that stands still.
//  5. No synchronised copy is deleted while the policy's number of others is missing (placements).
//  6. A queue's count of lost messages is not too low, unless it is marked as unknown.
//  7. Every outage of a queue ends as operators are told (outageCheck).
//  8. An acknowledged message is not delivered again (judgeRepeat).
//  9. Once all nodes are back with sound disks, no queue has a holder or reports a loss (expectNoLoss).
//
// The history ends with trials, in each of which a new queue loses its master and gets its backlog back (playTrials). Rules 8 and 9 hold
// there without exception, even if the new master restarts or moves, and so do these:
//
//  10. A worker that stays connected gets no held message again. Its acknowledgement takes a missing message off the count of lost ones,
//     its requeue delivers the message once more, and its rejection makes one dead letter.
//  11. A publish that was sent once is stored once, although the old master has it in an unconfirmed tail.
//  12. The bytes that a node writes and sends for a return stay within a multiple of the backlog, however many gaps that has.
//  13. A holder that has nothing left to give is released, even if it cannot be filled.
//  14. Newer messages push a missing one out of a queue with a length limit. It is never delivered, and makes one dead letter.

var copiedQueues = []string{"qa", "qb", "qc"}

// copyHistory is such a history while it is played. One goroutine does all steps, so it knows what was confirmed.
type copyHistory struct {
	copyLedger
	rng         *rand.Rand
	plain       bool
	secondDisks *secondDiskCheck
	unmounted   map[*Node]holding // what the volumes hold that nodes run without
	cancelled   map[string]bool   // the queues whose synchronisation an operator has cancelled
	throttled   bool              // synchronisations are slowed down
	lastEnd     time.Time         // when a node has last ended
	// excusedUpTo has the number of the last message that may return after its acknowledgement, for each cause that has occurred.
	excusedUpTo map[*exception]int
}

func playCopies(t *testing.T, sc *Scenario) {
	limits := flowLimits(sc.Limits)
	limits.Mirror.WantedRanges = 2
	c := New(t, Options{
		Seed: sc.Seed, Nodes: sc.Nodes, Path: Path{Latency: time.Duration(sc.Latency)}, Disk: Speed{Sync: time.Duration(sc.Sync)},
		DiskSize: 64 << 20, Flow: limits, JournalFileSize: 16 << 10 << (sc.Seed % 4),
		Configure: func(c *config.Config) { c.DiskFree = config.Limit{Absolute: 4 << 20} },
	})
	c.checkOutages()
	h := &copyHistory{
		copyLedger: copyLedger{c: c, messages: map[string]*ledgerEntry{}, unanswered: map[string]int{}},
		rng:        seeded(sc.Seed), plain: sc.Plain, secondDisks: c.checkSecondDisks(),
		unmounted: map[*Node]holding{}, cancelled: map[string]bool{}, excusedUpTo: map[*exception]int{},
	}
	for _, n := range c.Nodes {
		n.Start()
	}
	h.c.awaitNodes()
	for _, queue := range copiedQueues {
		c.witness.follow(queue)
		h.setPolicy(queue)
		c.fill(oneOf(h.rng, c.Nodes...), queue, 0)
		h.publish(queue)
	}
	for range sc.Episodes {
		episode, queue := oneOf(h.rng, copyEpisodes...), oneOf(h.rng, copiedQueues...)
		c.Note(fmt.Sprintf("episode for %s: %s", queue, episode.name))
		episode.play(h, queue)
		h.heal()
		if h.rng.IntN(2) == 0 {
			h.awaitRefills()
			h.awaitNoLosses()
		}
		h.endExcuses()
	}
	h.finish()
	h.playTrials()
	h.reportChecks()
}

// running is a node whose process runs.
func (h *copyHistory) running() *Node {
	return oneOf(h.rng, slices.DeleteFunc(slices.Clone(h.c.Nodes), func(n *Node) bool { return n.run == nil })...)
}

// describe is zero if the node that is asked does not answer.
func (h *copyHistory) describe(queue string) info.Queue {
	return (&damaged{}).queue(h.running(), queue)
}

// master returns the node of a queue's master, or nil while the queue is down.
func (h *copyHistory) master(queue string) *Node { return h.c.masterNode(queue) }

// members returns the nodes that have a place in a queue, in random order.
func (h *copyHistory) members(queue string) (nodes []*Node) {
	q, _ := h.c.witness.record(queue)
	for _, i := range h.rng.Perm(len(h.c.Nodes)) {
		if _, member := q.Member(h.c.Nodes[i].Name()); member {
			nodes = append(nodes, h.c.Nodes[i])
		}
	}
	return nodes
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

// setPolicy gives the queue a random policy. The cluster must have a majority.
func (h *copyHistory) setPolicy(queue string) { h.define(queue, h.randomPolicy()) }

func (h *copyHistory) randomPolicy() string {
	if h.plain {
		return oneOf(h.rng, plainAll, plainTwo)
	}
	first := oneOf(h.rng, h.c.Nodes...)
	listed := fmt.Sprintf(`"ha-mode":"nodes","ha-params":[%q,%q]`, first.Name(), first.other(h.rng).Name())
	return "{" + oneOf(h.rng, listed, listed, listed, `"ha-mode":"exactly","ha-params":2`, `"ha-mode":"all"`) +
		oneOf(h.rng, "", `,"ha-sync-mode":"automatic"`, `,"ha-sync-mode":"automatic"`) +
		oneOf(h.rng, "", "", "", `,"ha-sync-strategy":"blocking"`) +
		oneOf(h.rng, "", "", "", `,"ha-promote-on-failure":"when-synced"`) + "}"
}

func (h *copyHistory) define(queue, definition string) {
	insist(h.running(), admin.SetPolicy, policyOf(queue, definition))
}

func policyOf(queue, definition string) info.Policy {
	return info.Policy{VHost: "/", Name: queue, Pattern: "^" + queue + "$", ApplyTo: "queues", Definition: info.JSON(definition)}
}

// client works on a connection that ends after some seconds, since the queue may be down. It says whether the work was done.
func (h *copyHistory) client(work func(*rabbit.Channel) error) bool {
	return clientOf(h.running(), work)
}

// clientOf is client with a connection to the given node.
func clientOf(n *Node, work func(*rabbit.Channel) error) bool {
	conn, err := n.Dial()
	if err != nil {
		return false
	}
	cut := time.AfterFunc(10*time.Second, func() { _ = conn.CloseDeadline(time.Now()) })
	defer cut.Stop()
	defer conn.Close()
	ch, err := conn.Channel()
	return err == nil && work(ch) == nil
}

// publish sends a batch of persistent messages. In some batches, every other message has a time to live.
func (h *copyHistory) publish(queue string) {
	ttls := []time.Duration{0, oneOf(h.rng, 0, 0, 15*time.Second, time.Minute)}
	confirmed := 0
	h.client(func(ch *rabbit.Channel) error {
		err := ch.Confirm(false)
		var names []string
		var confirms []*rabbit.DeferredConfirmation
		for left := 10 + h.rng.IntN(40); left > 0 && err == nil; left-- {
			ttl := ttls[left%2]
			name := h.add(queue, ttl)
			p := rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: []byte(name + strings.Repeat(".", h.rng.IntN(400)))}
			if ttl > 0 {
				p.Expiration = fmt.Sprint(ttl.Milliseconds())
			}
			h.secondDisks.publishing(strings.TrimSuffix(name, ";"))
			var d *rabbit.DeferredConfirmation
			if d, err = ch.PublishWithDeferredConfirm("", queue, false, false, p); err == nil {
				names, confirms = append(names, name), append(confirms, d)
			}
		}
		for i, d := range confirms {
			if d.Wait() {
				h.confirm(names[i])
				h.secondDisks.confirmed(strings.TrimSuffix(names[i], ";"), queue)
				confirmed++
			}
		}
		return err
	})
	h.c.Note(fmt.Sprintf("%s confirms %d messages, up to number %d", queue, confirmed, len(h.names)))
}

// consume takes and acknowledges at most so many messages, and returns them.
func (h *copyHistory) consume(queue string, most int) (taken []rabbit.Delivery) {
	var names []string
	through := h.running()
	done := clientOf(through, func(ch *rabbit.Channel) error {
		for range most {
			asked := time.Now()
			d, ok, err := ch.Get(queue, false)
			if err != nil {
				h.unanswered[queue]++
				return err
			}
			if !ok {
				break
			}
			h.deliver(queue, &d, asked)
			h.judgeRepeat(&d)
			taken, names = append(taken, d), append(names, nameIn(d.Body))
			if err := d.Ack(false); err != nil {
				return err
			}
		}
		return ch.Close() // the answer shows that the node has taken the acknowledgements
	})
	if done {
		for _, name := range names {
			h.messages[name].acknowledged = &acknowledgement{through: through, sent: time.Now()}
		}
	}
	if len(names) > 0 {
		h.c.Note(fmt.Sprintf("a client takes %v", names))
	}
	return taken
}

func (h *copyHistory) purge(queue string) {
	absent := h.absentBacklog(queue)
	h.client(func(ch *rabbit.Channel) error {
		_, err := ch.QueuePurge(queue, false)
		h.c.Note(fmt.Sprintf("a client purges %s: %v", queue, err))
		h.copyLedger.purge(queue, err == nil)
		if err == nil && len(absent) > 0 {
			h.c.situations.reach(purgeWhileAway)
		}
		return err
	})
}

// command gives an order whose end nobody waits for.
func (h *copyHistory) command(action admin.Action[admin.ObjectName], queue string) {
	h.c.Note(fmt.Sprintf("an operator asks for %s of %s", action, queue))
	_ = h.running().askWithin(100*time.Millisecond, func(ctx context.Context, n admin.Node) error {
		return action.Do(ctx, n, admin.ObjectName{VHost: "/", Name: queue})
	})
}

// end ends a node in one of three ways.
func (h *copyHistory) end(n *Node) { h.endBy(oneOf(h.rng, "stop", "kill", "kill", "power failure"), n) }

// crash ends a node without a clean stop, so that an unsynchronised mirror may take over.
func (h *copyHistory) crash(n *Node) { h.endBy(oneOf(h.rng, "kill", "power failure"), n) }

func (h *copyHistory) endBy(how string, n *Node) {
	if n.run == nil {
		return
	}
	h.c.Note(fmt.Sprintf("%s of %s", how, n.Name()))
	h.orphanAcknowledgements(n)
	switch how {
	case "stop":
		_ = n.Stop() // without a majority it has to give up
	case "kill":
		n.Kill()
	default:
		n.PowerOff()
	}
}

// startIfDown has a node run.
func (n *Node) startIfDown() {
	if !n.runs() {
		n.c.Note("start of " + n.Name())
		n.ensure()
	}
}

// awaitNodes starts all nodes, and waits until they serve clients.
func (c *Cluster) awaitNodes() {
	for _, n := range c.Nodes {
		n.startIfDown()
	}
	for _, n := range c.Nodes {
		c.await(mending, n.Name()+" serves clients", func() error {
			conn, err := n.Dial()
			if err != nil {
				return err
			}
			return conn.Close()
		})
	}
}

// awaitVoters waits until every node votes. Before that, the loss of one disk may cost the metadata their majority.
func (c *Cluster) awaitVoters(asked func() *Node) {
	c.await(mending, "every node votes", func() error {
		status, err := answer(asked(), time.Second, admin.ClusterStatus, admin.None{})
		if i := slices.IndexFunc(status.Nodes, func(n info.Node) bool { return !n.Voter }); i >= 0 {
			return fmt.Errorf("%s does not", status.Nodes[i].Name)
		}
		return err
	})
}

// throttle slows all synchronisations down to so many bytes a second, until the faults are mended.
func (h *copyHistory) throttle(bytesPerSecond int) {
	h.running().limitSync(bytesPerSecond)
	h.throttled = true
}

// heal mends all faults, and waits until all queues run. An operator promotes a copy only where the policy asks for that.
func (h *copyHistory) heal() {
	h.c.awaitNodes()
	if h.throttled {
		h.running().limitSync(0)
		h.throttled = false
	}
	for _, queue := range copiedQueues {
		h.c.await(mending, "every queue runs once all nodes do", func() error {
			q, _ := h.c.witness.record(queue)
			if masterOf(q) != "" {
				return nil
			}
			if q.Effective.HA().PromoteOnFailure == "when-synced" && len(q.LastSynchronised) == 0 {
				h.promote(queue)
			}
			return fmt.Errorf("%s is down: %+v", queue, *q)
		})
	}
}

func (h *copyHistory) promote(queue string) {
	err := h.running().Ask(func(ctx context.Context, a admin.Node) error {
		plan, err := admin.PlanPromotion.Ask(ctx, a, admin.QueueOnNode{VHost: "/", Name: queue})
		if err != nil {
			return err
		}
		h.c.outages.operatorPromotes(queue)
		h.excuse(forcedPromotion)
		return admin.PromoteQueue.Do(ctx, a, plan)
	})
	h.c.Note(fmt.Sprintf("an operator promotes a copy of %s: %v", queue, err))
}

// awaitRefills checks promise 3 for all queues. It first undoes an operator's cancellation, which suspends that promise.
func (h *copyHistory) awaitRefills() {
	for _, queue := range copiedQueues {
		if h.cancelled[queue] {
			insist(h.running(), admin.SyncQueue, admin.ObjectName{VHost: "/", Name: queue})
			h.cancelled[queue] = false
		}
		h.c.awaitRefills(queue)
	}
}

// awaitBacklog checks promise 1: the queue delivers all that it owes, without any help from an operator.
func (h *copyHistory) awaitBacklog(queue string) {
	for began := time.Now(); time.Since(began) < mending; time.Sleep(time.Second) {
		h.consume(queue, len(h.names))
		if len(h.owedBy(queue)) == 0 {
			return
		}
	}
	lost, where := h.owedBy(queue), ""
	for _, n := range h.c.Nodes {
		if position, holds := n.readDisk()[lost[0]]; holds {
			where += fmt.Sprintf("\n%s has the first one at position %d (0: in quarantine)", n.Name(), position)
		}
	}
	h.c.t.Errorf("confirmed messages that have survived on a disk are not delivered\n%s lacks the %d messages %v%s", queue, len(lost), lost, where)
}

// checkOrder takes all messages from a queue that is at rest. Those that have kept or regained their positions must come
// in the order of their confirms. Only the messages of a diverged copy, which are marked as salvaged, come at the tail.
func (h *copyHistory) checkOrder(queue string) {
	last := 0
	for _, d := range h.consume(queue, len(h.names)) {
		m := h.messages[nameIn(d.Body)]
		if isSalvaged(&d) || m.confirmed.IsZero() {
			continue
		}
		if m.number < last {
			h.c.t.Errorf("a backlog is not in its old order\n%s comes after number %d", nameIn(d.Body), last)
			return
		}
		last = m.number
	}
}

// finish takes all messages under the policies that the queues have. It then has every queue synchronised to all nodes.
func (h *copyHistory) finish() {
	h.awaitRefills()
	time.Sleep(10 * time.Second) // backlogs return
	for _, queue := range copiedQueues {
		h.checkOrder(queue)
		h.awaitBacklog(queue)
	}
	for _, queue := range copiedQueues {
		h.define(queue, `{"ha-mode":"all","ha-sync-mode":"automatic","ha-sync-batch-size":77}`)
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
		h.judgeCount(q)
	}
	h.awaitNoLosses()
}

// reportChecks reports the complaints of the checks that have followed the whole history.
func (h *copyHistory) reportChecks() {
	confirms := h.secondDisks.complaints()
	for _, wrong := range slices.Concat(
		h.c.witness.placements.complaints(), confirms[:min(len(confirms), 1)], h.c.outages.complaints(), Confessions(h.c.log.text(), true),
	) {
		h.c.t.Errorf("%s", wrong)
	}
}
