package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
)

// A history of workers has queues with the policy key confirm-when: stored-or-consumed, and consumers that are faster than the disks. Some
// consumers are workers, which pass each task on to the queue of results. Faults begin just after a confirm that no disk backs yet. These
// rules must hold:
//
//  1. At its confirm, a message is on a disk, or a client has acknowledged it on a channel that has never published.
//  2. Every confirmed message is settled by a consumer.
//  3. If a worker awaits its own confirm before it acknowledges, the result of every confirmed task is settled, too.
//  4. A message that comes again has the redelivered flag. As in all histories, the first delivery can arrive after its repetition, but only
//     on a connection that is about to be lost (lateDelivery).

// workerPolicies are the policies among which an operator changes. The last one has the default confirms.
var workerPolicies = []string{
	`{"confirm-when":"stored-or-consumed","ha-mode":"all","ha-sync-mode":"automatic","ha-promote-on-failure":"when-synced"}`,
	`{"confirm-when":"stored-or-consumed","ha-mode":"all"}`,
	`{"confirm-when":"stored-or-consumed","ha-mode":"exactly","ha-params":2}`,
	`{"confirm-when":"stored","ha-mode":"all"}`,
}

// workerHistory is such a history while it is played.
type workerHistory struct {
	*clients
	flushes *flushLog
	// earlyConfirm gets a signal, if the history waits for one, whenever a message is confirmed that no disk has synced.
	earlyConfirm chan struct{}

	mu       sync.Mutex
	messages map[string]*workerMessage
}

// workerMessage is what has become of a task or a result.
type workerMessage struct {
	line                          *workerLine
	confirmed, delivered, settled bool
	final                         bool // a channel that has never published has acknowledged the message
	unflagged                     bool // a delivery without the redelivered flag has arrived
	resultSettled                 bool
	task                          *workerMessage // the task from which a result was made
}

func playWorkers(t *testing.T, sc *Scenario) {
	rng := seeded(sc.Seed)
	limits := flowLimits(nil)
	limits.Mirror.EarlyConfirms, limits.Mirror.EarlyConfirmBytes = oneOf(rng, 0, 0, 1, 3), oneOf(rng, 0, 0, 500)
	latency := oneOf(rng, 100*time.Microsecond, 300*time.Microsecond)
	c := New(t, Options{
		Seed: sc.Seed, Nodes: oneOf(rng, 3, 3, 5), Path: Path{Latency: latency, Jitter: latency},
		Disk: Speed{Sync: oneOf(rng, 8*time.Millisecond, 30*time.Millisecond)}, DiskSize: 64 << 20, Flow: limits, JournalFileSize: 64 << 10,
		Configure: func(c *config.Config) { c.DiskFree = config.Limit{Absolute: 4 << 20} },
	})
	c.Note(fmt.Sprintf("%d nodes serve publishers and workers under confirm-when: stored-or-consumed", len(c.Nodes)))
	s := &stage{clients: &clients{c: c, h: &History{began: time.Now()}}}
	h := &workerHistory{clients: s.clients, flushes: newFlushLog(), earlyConfirm: make(chan struct{}), messages: map[string]*workerMessage{}}
	for _, n := range c.Nodes {
		n.disk.flushes = h.flushes
		n.Start()
	}
	h.c.awaitNodes()
	h.setPolicy(oneOf(rng, workerPolicies[:3]...))
	for _, line := range append([]*workerLine{resultLine}, taskLines...) {
		c.fill(oneOf(rng, c.Nodes...), line.queue, 0)
	}
	stop, end, closeAll := s.open()
	defer closeAll()
	h.startClients(rng)
	for range 6 {
		h.episode(fork(rng))
	}
	h.setPolicy(workerPolicies[0])
	if !h.awaitEarlyConfirm(recovery) {
		t.Errorf("no message is confirmed ahead of the disks, although nothing is broken")
	}
	stop()
	s.finish(&s.senders)
	c.await(mending, "consumers settle all confirmed messages", h.unsettled)
	end()
	s.finish(&s.all)
	for _, wrong := range [][]string{s.h.Complaints(), Confessions(c.log.text(), true)} {
		for _, w := range wrong[:min(len(wrong), 5)] {
			t.Errorf("%s", w)
		}
	}
}

// episode breaks something just after an early confirm, and mends it. Now and then an operator changes the policy first.
func (h *workerHistory) episode(rng *rand.Rand) {
	if rng.IntN(3) == 0 {
		h.setPolicy(oneOf(rng, workerPolicies...))
	}
	keepsData := slices.DeleteFunc(slices.Clone(Faults), func(f Fault) bool { return f.Traits&(Destructive|Corrupting|Planned) != 0 })
	fault, node := oneOf(rng, oneOf(rng, Faults[:4], keepsData)...), oneOf(rng, h.c.Nodes...)
	if h.awaitEarlyConfirm(3 * time.Second) {
		h.c.situations.reach(faultAfterEarlyConfirm)
	}
	h.c.Note(fmt.Sprintf("%s at %s", fault.Name, node.Name()))
	mend := fault.Do(node, rng)
	_ = sleep(h.ctx, upTo(rng, oneOf(rng, time.Second/10, 6*time.Second)))
	mend()
	h.c.awaitNodes()
}

func (h *workerHistory) awaitEarlyConfirm(limit time.Duration) bool {
	ctx, cancel := context.WithTimeout(h.ctx, limit)
	defer cancel()
	select {
	case <-h.earlyConfirm:
		return true
	case <-ctx.Done():
		return false
	}
}

func (h *workerHistory) setPolicy(definition string) {
	h.c.Note("the policy becomes " + definition)
	insist(h.c.Nodes[0], admin.SetPolicy, info.Policy{VHost: "/", Name: "all", Pattern: ".", ApplyTo: "queues", Definition: info.JSON(definition)})
}

// add enters a message that is about to be published to a line, and returns its name. task is nil unless the message is a result.
func (h *workerHistory) add(line *workerLine, task *workerMessage) (name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	name = fmt.Sprintf("%s/%d", line.queue, len(h.messages))
	h.messages[name] = &workerMessage{line: line, task: task}
	h.flushes.watch(name)
	return name
}

// confirm checks rule 1.
func (h *workerHistory) confirm(name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	m := h.messages[name]
	m.confirmed = true
	if len(h.flushes.take(name)) > 0 {
		return
	}
	if !m.final {
		h.h.complain("a message is confirmed that is neither on a disk nor finally acknowledged\n%s", name)
	}
	select {
	case h.earlyConfirm <- struct{}{}:
	default:
	}
}

// deliver checks rule 4, and returns the entry of the delivered message. connection ends when the consumer's connection does.
func (h *workerHistory) deliver(connection context.Context, name string, redelivered bool) *workerMessage {
	h.mu.Lock()
	m := h.messages[name]
	again, firstUnflagged := m.delivered, !m.unflagged
	m.delivered, m.unflagged = true, m.unflagged || !redelivered
	h.mu.Unlock()
	if again && !redelivered && !lateDelivery.allows(firstUnflagged && h.isLostSoon(connection)) {
		h.h.complain("a message is delivered again without the redelivered flag\n%s", name)
	}
	return m
}

// isLostSoon waits for as long as a client may take to notice the loss of its connection, and reports whether the connection was lost.
func (h *workerHistory) isLostSoon(connection context.Context) bool {
	return sleep(connection, noticed) != nil && h.done.Err() == nil
}

// settle notes that a consumer is about to acknowledge or reject a message.
func (h *workerHistory) settle(m *workerMessage) {
	h.mu.Lock()
	defer h.mu.Unlock()
	m.settled, m.final = true, m.line.final
	if m.task != nil {
		m.task.resultSettled = true
	}
}

// unsettled names a message that breaks rule 2 or 3, if there is one.
func (h *workerHistory) unsettled() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	var missing []string
	for name, m := range h.messages {
		lacksResult := m.line.awaitsResult && !m.resultSettled
		if m.confirmed && !m.line.autoAck && (!m.settled || lacksResult) {
			missing = append(missing, name)
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("%d messages or their results are missing, such as %s", len(missing), slices.Min(missing))
	}
	return nil
}
