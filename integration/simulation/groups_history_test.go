package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/broker/config"
	"warren/dataplane/door"
	"warren/metadata/state"
)

// A history of groups has a classic and a quorum queue with ordered groups, and a classic queue with fair ones. Workers acknowledge,
// requeue and reject the messages, while faults come and an operator moves and alters the queues. These rules must hold:
//
//  1. A message of an ordered queue is delivered only after workers have finished the earlier confirmed messages of its key.
//  2. No message of an ordered queue is delivered after a later one of its key.
//  3. Two messages of an ordered key are never in the workers' hands at once, unless one of the two connections is about to be lost.
//  4. No key halts for good, and a message that always fails holds up no other key.
//  5. After any fault, quiet tenants take turns with a flood, and a length limit drops only the flood's messages.
//
// groups_clients_test.go has the clients, which check the first four rules.

const (
	groupEpisodes = 5
	groupLetters  = "letters"
)

// groupedQueue is a queue of such a history.
type groupedQueue struct {
	name            string
	ordered, quorum bool
	altered         map[string]bool // the arguments that an operator has added
}

// groupHistory is such a history while it is played.
type groupHistory struct {
	*clients
	groupLedger
	queues  []*groupedQueue
	retries bool
	// hasLostData is set once a fault has taken data from a node. A second such fault could leave the quorum queue without a majority.
	hasLostData bool
}

func playGroups(t *testing.T, sc *Scenario) {
	rng := seeded(sc.Seed)
	limits := flowLimits(nil)
	limits.Queue.FlushReads, limits.Mirror.BatchMessages = oneOf(rng, 0, 1, 3), oneOf(rng, 0, 2)
	latency := oneOf(rng, 200*time.Microsecond, 2*time.Millisecond)
	c := New(t, Options{
		Seed: sc.Seed, Nodes: 3, Path: Path{Latency: latency, Jitter: latency}, Flow: limits, Detours: true,
		Disk: Speed{Sync: oneOf(rng, time.Millisecond, 20*time.Millisecond)}, DiskSize: 64 << 20, JournalFileSize: 64 << 10,
		Configure: func(c *config.Config) { c.DiskFree = config.Limit{Absolute: 4 << 20} },
	})
	c.Note("three nodes serve queues with ordered and with fair groups")
	s := &stage{clients: &clients{c: c, h: &History{began: time.Now()}}}
	h := &groupHistory{clients: s.clients, retries: rng.IntN(2) == 0, queues: []*groupedQueue{
		{name: "ordered", ordered: true}, {name: "quorum", ordered: true, quorum: true}, {name: "fair"},
	}}
	for _, n := range c.Nodes {
		n.Start()
	}
	c.awaitNodes()
	h.declare(rng)
	stop, end, closeAll := s.open()
	defer closeAll()
	h.startClients(rng)
	for i := range groupEpisodes {
		h.episode(fork(rng), fmt.Sprint("tenants", i))
	}
	stop()
	s.finish(&s.senders)
	c.expect(mending, "a key halts, or a failing message holds up other keys", func() error { return h.unfinished(false) })
	h.cured.Store(true)
	c.expect(mending, "a key halts after its failing message has succeeded", func() error { return h.unfinished(true) })
	end()
	s.finish(&s.all)
	for _, wrong := range [][]string{s.h.Complaints(), h.overtakings(), Confessions(c.log.text(), true)} {
		for _, w := range wrong[:min(len(wrong), 5)] {
			t.Errorf("%s", w)
		}
	}
}

func (h *groupHistory) declare(rng *rand.Rand) {
	insist(h.c.Nodes[0], admin.SetPolicy, policyOf(groupLetters, mirrored))
	h.c.fill(h.c.Nodes[0], groupLetters, 0)
	for _, q := range h.queues {
		h.setPolicy(q, mirrored)
		args := lettersTo(groupLetters)
		if q.quorum {
			args["x-queue-type"] = "quorum"
		}
		_, err := oneOf(rng, h.c.Nodes...).channel().QueueDeclare(q.name, true, false, false, false, args)
		must(h.c.t, err)
		q.altered = map[string]bool{}
	}
}

// setPolicy gives a queue its groups, together with a policy for mirroring.
func (h *groupHistory) setPolicy(q *groupedQueue, mirroring string) {
	keys := []string{`"group-by":"header:tenant"`, `"group-mode":"fair"`}
	if q.ordered {
		keys[1] = `"group-mode":"ordered"`
	}
	if !q.quorum {
		keys = append(keys, strings.Trim(mirroring, "{}"))
	}
	if q.quorum || h.retries {
		keys = append(keys, `"delivery-limit":-1`)
	}
	if h.retries {
		keys = append(keys, `"delayed-retry-type":"all","delayed-retry-min":200,"delayed-retry-max":1000`)
	}
	insist(h.c.Nodes[0], admin.SetPolicy, policyOf(q.name, "{"+strings.Join(keys, ",")+"}"))
}

// episode lets one thing happen to the queues. tenants names the queue with which it checks rule 5.
func (h *groupHistory) episode(rng *rand.Rand, tenants string) {
	time.Sleep(upTo(rng, time.Second))
	switch q := oneOf(rng, h.queues[0], h.queues[0], h.queues[1], h.queues[2]); {
	case rng.IntN(5) == 0:
		h.operate(rng, q)
	case rng.IntN(4) == 0 && !q.quorum:
		h.letBacklogReturn(rng, q)
	default:
		h.strike(rng, q, tenants)
	}
}

// operate moves a queue's master, or alters the queue.
func (h *groupHistory) operate(rng *rand.Rand, q *groupedQueue) {
	n := oneOf(rng, h.c.Nodes...)
	if rng.IntN(2) == 0 {
		_ = order(n, admin.TransferQueue, admin.QueueOnNode{VHost: "/", Name: q.name, Node: n.Name()}) // the node may lack a synchronised copy
		return
	}
	argument := oneOf(rng, door.Table{"x-single-active-consumer": true}, door.Table{"x-max-length": int64(100_000)})
	change := admin.AlterRequest{VHost: "/", Name: q.name, Force: true}
	for key := range argument {
		if q.altered[key] {
			change.Unset = []string{key}
		} else {
			change.Set = argument.Describe()
		}
		q.altered[key] = !q.altered[key]
	}
	err := n.askWithin(mending, func(ctx context.Context, node admin.Node) error {
		_, err := admin.AlterQueues.All(ctx, node, change)
		return err
	})
	h.c.Note(fmt.Sprintf("an operator alters %s by %v: %v", q.name, argument, err))
	if err == nil {
		h.c.situations.reach(groupsAltered)
	}
}

// strike lets a fault hit a queue's master or any other node, while the workers are busy.
func (h *groupHistory) strike(rng *rand.Rand, q *groupedQueue, tenants string) {
	fault := oneOf(rng, oneOf(rng, Faults[:4], Faults)...)
	if fault.Traits&Destructive != 0 && h.hasLostData {
		fault = Faults[0]
	}
	h.hasLostData = h.hasLostData || fault.Traits&Destructive != 0
	h.awaitCopies()
	h.fillTenants(oneOf(rng, h.c.Nodes...), tenants)
	n := oneOf(rng, h.c.masterNode(q.name), h.c.masterNode(q.name), oneOf(rng, h.c.Nodes...))
	h.awaitAcknowledgement(q)
	time.Sleep(upTo(rng, 4*h.c.o.Path.Latency))
	h.c.Note(fmt.Sprintf("%s at %s", fault.Name, n.Name()))
	mend := fault.Do(n, rng)
	time.Sleep(upTo(rng, oneOf(rng, time.Second/10, 8*time.Second)))
	mend()
	time.Sleep(5 * time.Second) // a verdict may still be under way
	h.c.awaitNodes()
	h.awaitCopies()
	h.checkTenants(rng, tenants)
}

// letBacklogReturn has unsynchronised mirrors take over from a master with a backlog, whose node returns later.
func (h *groupHistory) letBacklogReturn(rng *rand.Rand, q *groupedQueue) {
	h.awaitCopies()
	h.setPolicy(q, `{"ha-mode":"exactly","ha-params":1}`)
	h.c.Eventually(mending, q.name+" has one copy", func() bool { record, _ := h.c.witness.record(q.name); return len(record.Members) == 1 })
	h.slow.Store(true)
	time.Sleep(2 * time.Second)
	h.setPolicy(q, plainAll)
	time.Sleep(time.Second)
	old := h.c.masterNode(q.name)
	h.c.Note("crash of " + old.Name())
	old.Kill()
	h.slow.Store(false)
	time.Sleep(upTo(rng, 8*time.Second))
	if record, _ := h.c.witness.record(q.name); record.LastLossEpoch == record.Epoch {
		h.c.situations.reach(groupsAwaitBacklog)
	}
	h.c.awaitNodes()
	h.setPolicy(q, mirrored)
	h.awaitCopies()
}

// awaitCopies waits until the nodes have been fit for a while, and all copies are synchronised.
func (h *groupHistory) awaitCopies() {
	h.c.awaitVoters(func() *Node { return h.c.Nodes[0] })
	h.c.await(mending, "all copies are synchronised", func() error {
		if i := slices.IndexFunc(h.c.Nodes, func(n *Node) bool { return !n.fitSince(time.Now().Add(-time.Second)) }); i >= 0 {
			return fmt.Errorf("%s is not fit", h.c.Nodes[i].Name())
		}
		for _, q := range h.queues {
			record, _ := h.c.witness.record(q.name)
			lags := func(m state.Member) bool { return !m.Synchronised }
			if masterOf(record) == "" || len(record.Members) < 2 || slices.ContainsFunc(record.Members, lags) {
				return fmt.Errorf("%s has %+v", q.name, record.Members)
			}
		}
		return nil
	})
}

// The queue of tenants gets the quiet tenants' messages before and after a flood, which exceeds its length limit.
const (
	quietTenants = 4
	tenantsLimit = 20
)

func (h *groupHistory) fillTenants(n *Node, queue string) {
	definition := fmt.Sprintf(`{"group-by":"header:tenant","group-mode":"fair","max-length":%d,%s`, tenantsLimit, mirrored[1:])
	insist(n, admin.SetPolicy, policyOf(queue, definition))
	h.c.fill(n, queue, 0)
	conn := n.Connect()
	defer conn.Close()
	ch, err := conn.Channel()
	must(h.c.t, err)
	must(h.c.t, ch.Confirm(false))
	tenants := slices.Concat([]string{"quiet1", "quiet2"}, slices.Repeat([]string{"flood"}, 2*tenantsLimit), []string{"quiet3", "quiet4"})
	var confirms []*rabbit.DeferredConfirmation
	for _, tenant := range tenants {
		d, err := ch.PublishWithDeferredConfirm("", queue, false, false,
			rabbit.Publishing{DeliveryMode: rabbit.Persistent, Headers: rabbit.Table{"tenant": tenant}, Body: []byte(tenant)})
		must(h.c.t, err)
		confirms = append(confirms, d)
	}
	if slices.ContainsFunc(confirms, func(d *rabbit.DeferredConfirmation) bool { return !d.Wait() }) {
		h.c.t.Fatalf("%s refuses a message", queue)
	}
}

// checkTenants checks rule 5.
func (h *groupHistory) checkTenants(rng *rand.Rand, queue string) {
	var got []string
	h.c.Eventually(mending, queue+" serves", func() bool {
		got = nil
		return clientOf(oneOf(rng, h.c.Nodes...), func(ch *rabbit.Channel) error {
			for range quietTenants + 1 {
				d, _, err := ch.Get(queue, false)
				if err != nil {
					return err
				}
				got = append(got, string(d.Body))
			}
			_, err := ch.QueueDelete(queue, false, false, false)
			return err
		})
	})
	if slices.Sort(got); !slices.Equal(got, []string{"flood", "quiet1", "quiet2", "quiet3", "quiet4"}) {
		h.c.t.Errorf("quiet tenants wait for a flood, or are pushed out by it\n%s begins with %q", queue, got)
	}
}
