package simulation

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
)

// A history of scarcity has a small memory watermark and small disks, so that its own clients raise the alarms. It consists of episodes,
// each with queues of its own. These rules must hold:
//
//  1. Every alarm ends once the faults are healed and the consumers have caught up. A memory alarm needs no consumer to end, since the
//     store can move the messages of the queues to the disk.
//  2. The bytes that a node writes and sends stay within a multiple of the workload (expenseCheck).
//  3. Every confirmed message is delivered, unless its queue was purged or deleted.

// scarceFileSize is large for the disks, as the files of a real node are large for the messages that a slow consumer takes in a second.
const scarceFileSize = 4 << 20

// scarcityHistory is such a history while it is played. One goroutine plays the episodes and consumes, and publishers run beside it.
type scarcityHistory struct {
	c        *Cluster
	rng      *rand.Rand
	expenses *expenseCheck
	clients  sync.WaitGroup

	// The fields of the present episode.
	steady     *Node // the node that the clients use, and that does not fail
	failing    *Node
	queues     []string
	publishers []*scarcePublisher
	discarded  map[string]bool // the queues that were purged or deleted

	lastNumber atomic.Uint64 // of the messages, and of the queues' names
	confirmed  sync.Map      // by the number of a message, the name of its queue
	delivered  map[uint64]bool

	undeletedWithLoss bool // an undeletion has reported a loss, which the nodes may log too
}

func playScarcity(t *testing.T, sc *Scenario) {
	rng := seeded(sc.Seed)
	watermark := idleMemory + oneOf[uint64](rng, 2<<20, 3<<20)
	const diskLimit = 7 << 20
	episodes, diskSize, fileSize := scarcityEpisodes, oneOf[int64](rng, 20<<20, 24<<20), int64(scarceFileSize)
	if sc.Undeleting {
		episodes, diskSize, fileSize = undeletionEpisodes, diskLimit+keptRoom, keptFileSize
	}
	c := New(t, Options{
		Seed: sc.Seed, Nodes: sc.Nodes, Path: Path{Latency: time.Duration(sc.Latency)}, Disk: Speed{Sync: time.Duration(sc.Sync)},
		DiskSize: diskSize, JournalFileSize: fileSize,
		Configure: func(c *config.Config) {
			c.DiskFree, c.MemoryLimit.Absolute = config.Limit{Absolute: diskLimit}, watermark
			if !sc.Undeleting && sc.Seed%4 < 2 {
				keepNothing(c)
			}
		},
	})
	h := &scarcityHistory{c: c, rng: rng, discarded: map[string]bool{}, delivered: map[uint64]bool{}}
	defer h.clients.Wait()
	defer c.client.kill(true)
	c.Nodes[sc.Nodes-1].conf.Witness = sc.Witness
	for _, n := range c.Nodes {
		n.Start()
	}
	if sc.Witness {
		c.Nodes, c.witnesses = c.Nodes[:sc.Nodes-1], c.Nodes[sc.Nodes-1:]
	}
	h.c.awaitNodes()
	insist(c.Nodes[0], admin.SetPolicy, info.Policy{
		VHost: "/", Name: "all", Pattern: "^classic", ApplyTo: "queues", Definition: info.JSON(`{"ha-mode":"all","ha-sync-mode":"automatic"}`),
	})
	h.expenses = c.checkExpenses()
	order := rng.Perm(len(episodes))
	for i := 0; i < sc.Episodes && !t.Failed(); i++ {
		h.play(episodes[order[i%len(order)]])
	}
	for _, wrong := range Confessions(c.log.text(), h.undeletedWithLoss) {
		c.t.Errorf("%s", wrong)
	}
}

// play plays one episode, heals its faults, and removes its queues.
func (h *scarcityHistory) play(episode scarcityEpisode) {
	h.c.Note("episode: " + episode.name)
	h.steady = oneOf(h.rng, h.c.Nodes...)
	h.failing = h.steady.other(h.rng)
	h.queues, h.publishers = nil, nil
	episode.play(h)
	h.c.awaitNodes()
	h.awaitEndOfAlarms()
	h.awaitCopies()
	h.expenses.endStretch("the end of " + episode.name)
	h.checkDeliveries()
	for _, queue := range h.queues {
		h.deleteQueue(queue)
	}
}

// awaitCopies waits until all copies of all queues are synchronised.
func (h *scarcityHistory) awaitCopies() {
	h.c.await(mending, "all copies are synchronised", func() error {
		_, queues, err := h.steady.view()
		for _, q := range queues {
			if len(q.InSync) < max(1, len(q.Mirrors), len(q.Replicas)-1) {
				return lacking(&q)
			}
		}
		return err
	})
}

// alarms lists the alarms that the nodes know of. A node that does not run knows of none.
func (h *scarcityHistory) alarms() (all []info.Alarm) {
	for _, n := range h.c.Nodes {
		status, _ := answer(n, time.Minute, admin.Status, admin.None{})
		for _, resource := range status.AlarmResources {
			all = append(all, info.Alarm{Node: n.Name(), Resource: resource})
		}
	}
	return all
}

// awaitEndOfAlarms checks rule 1. The publishers send no further message, and consumers take whatever the queues hold.
func (h *scarcityHistory) awaitEndOfAlarms() {
	for _, p := range h.publishers {
		p.stopped.Store(true)
	}
	h.c.Eventually(mending, "every memory alarm ends once the faults are healed", func() bool {
		return !slices.ContainsFunc(h.alarms(), func(alarm info.Alarm) bool { return alarm.Resource == info.ResourceMemory })
	})
	h.c.await(mending, "every alarm ends once the faults are healed and the consumers have caught up", func() error {
		publishersWait := slices.ContainsFunc(h.publishers, func(p *scarcePublisher) bool { return !isDone(p.done) })
		caughtUp := true
		for _, queue := range h.queues {
			caughtUp = h.consume(queue, 10_000, 0) && caughtUp
		}
		switch alarms := h.alarms(); {
		case len(alarms) > 0:
			return fmt.Errorf("these alarms last: %v", alarms)
		case publishersWait:
			return errors.New("publishers wait for confirms")
		case !caughtUp:
			return errors.New("consumers cannot empty a queue")
		}
		return nil
	})
}

// checkDeliveries checks rule 3.
func (h *scarcityHistory) checkDeliveries() {
	lost := map[string]int{}
	for number, queue := range h.confirmed.Range {
		if name := queue.(string); !h.delivered[number.(uint64)] && !h.discarded[name] {
			lost[name]++
		}
	}
	for _, queue := range slices.Sorted(maps.Keys(lost)) {
		h.c.t.Errorf("confirmed messages are not delivered\n%s lacks %d messages", queue, lost[queue])
	}
	h.confirmed.Clear()
}

// declare adds so many queues of a type to the episode, and returns their names.
func (h *scarcityHistory) declare(count int, queueType string) (names []string) {
	h.withChannel(func(ch *rabbit.Channel) (err error) {
		for len(names) < count && err == nil {
			name := fmt.Sprint(queueType, h.lastNumber.Add(1))
			names = append(names, name)
			_, err = ch.QueueDeclare(name, true, false, false, false, rabbit.Table{"x-queue-type": queueType})
		}
		return err
	})
	h.queues = append(h.queues, names...)
	h.awaitCopies()
	return names
}

func (h *scarcityHistory) purgeQueue(queue string) {
	h.discard(queue, func(ch *rabbit.Channel) (int, error) { return ch.QueuePurge(queue, false) })
}

func (h *scarcityHistory) deleteQueue(queue string) {
	h.discard(queue, func(ch *rabbit.Channel) (int, error) { return ch.QueueDelete(queue, false, false, false) })
}

// discard removes all messages of a queue with a call that returns their number.
func (h *scarcityHistory) discard(queue string, remove func(*rabbit.Channel) (int, error)) {
	h.discarded[queue] = true
	h.withChannel(func(ch *rabbit.Channel) error {
		messages, err := remove(ch)
		h.expenses.removed.Add(int64(messages) * scarceBody)
		return err
	})
}

// withChannel does work that must succeed, on a new connection to the steady node.
func (h *scarcityHistory) withChannel(work func(*rabbit.Channel) error) {
	conn := h.steady.Connect()
	defer conn.Close()
	ch, err := conn.Channel()
	if err == nil {
		err = work(ch)
	}
	if err != nil {
		h.c.t.Fatalf("a client has failed: %v", err)
	}
}
