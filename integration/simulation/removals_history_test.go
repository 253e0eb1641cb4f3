package simulation

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/files/vfs"
	"warren/dataplane/broker/config"
	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/backingqueue"
	storejournal "warren/dataplane/storage/journal"
	"warren/metadata/base/clock"
)

// A history of removals consists of episodes. Each removes messages from a new queue in one way (removals_queue_test.go), and then lets a
// node fail or the disks run short. These rules must hold:
//
//  1. A search finds nothing but the persistent messages that were destroyed, with their cause. It finds no message that is in its queue.
//  2. It finds all of them, or says that their time is unknown.
//  3. It has no unknown time unless disk space was short, or a crash has hit every copy within seconds of a removal that no operator made.
//  4. A replay brings back what the search has found, in order, or says that space was short. A second replay brings back nothing,
//     whichever node is asked.
//  5. A forgotten message cannot be read, and leaves the shelves of all nodes.

const (
	removalEpisodes  = 4
	removalDiskLimit = 7 << 20
	// ballast is the queue whose traffic makes the stores leave their files.
	ballast = "ballast"
)

// removalHistory is such a history while it is played.
type removalHistory struct {
	c   *Cluster
	rng *rand.Rand
	// client is the node of the clients and the operator in the present episode.
	client *Node
	// short is set once the nodes may have given messages up.
	short  bool
	queues []*removingQueue
}

func playRemovals(t *testing.T, sc *Scenario) {
	rng := seeded(sc.Seed)
	h := &removalHistory{rng: rng, short: rng.IntN(5) == 0}
	h.c = New(t, Options{
		Seed: sc.Seed, Nodes: 3, Path: Path{Latency: 200 * time.Microsecond}, Disk: Speed{Sync: oneOf(rng, time.Millisecond, 8*time.Millisecond)},
		DiskSize: 24 << 20, JournalFileSize: 64 << 10,
		Configure: func(c *config.Config) {
			c.DiskFree = config.Limit{Absolute: removalDiskLimit}
			if h.short {
				c.KeepRemovedBytes = 40 << 10
			}
		},
	})
	h.c.Note("three nodes remove messages, and an operator searches, replays and forgets them")
	defer h.c.client.kill(true)
	for _, n := range h.c.Nodes {
		n.Start()
	}
	h.c.awaitNodes()
	time.Sleep(2 * time.Second) // A node vouches for no time before it has first written the state of its shelf.
	insist(h.c.Nodes[0], admin.SetPolicy, policyOf(ballast, mirrored))
	h.c.fill(h.c.Nodes[0], ballast, 0)
	for i := 0; i < removalEpisodes && !t.Failed(); i++ {
		h.episode(fmt.Sprint("q", i))
	}
	for _, q := range h.queues {
		h.checkLater(q)
	}
	for _, wrong := range Confessions(h.c.log.text(), false) {
		t.Errorf("%s", wrong)
	}
}

func (h *removalHistory) episode(name string) {
	h.client = oneOf(h.rng, h.c.Nodes...)
	q := h.declare(name)
	h.queues = append(h.queues, q)
	h.remove(q)
	time.Sleep(oneOf(h.rng, 0, upTo(h.rng, 50*time.Millisecond), upTo(h.rng, 1500*time.Millisecond)))

	fault, failing := oneOf(h.rng, Faults[:5]...), h.client.other(h.rng)
	h.c.Note(fmt.Sprintf("%s at %s", fault.Name, failing.Name()))
	mend := fault.Do(failing, h.rng)
	served := q.mirrored && fault.Traits&Bearable != 0
	q.mayBeUnknown = !served && !backingqueue.ByOperator.Has(q.cause)
	if served && h.rng.IntN(2) == 0 {
		h.c.situations.reach(removalsWhileAway)
		h.awaitMasterOtherThan(q, failing)
		h.replay(q, h.check(q))
	}
	forgets := served && h.rng.IntN(4) == 0
	if forgets {
		h.awaitMasterOtherThan(q, failing)
		h.forget(q)
	}
	time.Sleep(upTo(h.rng, 3*time.Second))
	mend()
	if fault.Name == "cut off" { // A verdict that is under way at the mending still ends the node's incarnation, and its clients' connections.
		time.Sleep(5 * time.Second)
	}
	h.c.awaitNodes()
	h.awaitCopies(q)

	h.client = oneOf(h.rng, h.c.Nodes...)
	h.sendBallast(h.rng.IntN(60))
	if h.rng.IntN(10) == 0 {
		h.fillDisks()
	}
	if !forgets {
		h.replay(q, h.check(q))
	}
	if !forgets && h.rng.IntN(4) == 0 {
		h.forget(q)
	}
}

// fillDisks has other programs bring the disks of some nodes close to their alarm for a while.
func (h *removalHistory) fillDisks() {
	h.c.Note("other programs fill some disks")
	h.short = true
	for _, n := range h.c.Nodes {
		if h.rng.IntN(4) > 0 {
			defer n.disk.occupy(removalDiskLimit + 100<<10)()
		}
	}
	time.Sleep(3 * time.Second)
}

// removedMessage is a hit of a search.
type removedMessage struct {
	name     string
	cause    backingqueue.Cause
	replayed bool
}

// search returns the messages of a queue, or its removed ones. It tries again while the queue's master does not answer.
func (h *removalHistory) search(q *removingQueue, of *selection.Removals) (all []removedMessage, caveats selection.Caveats) {
	h.c.await(mending, "a search of "+q.name+" succeeds", func() error {
		all, caveats = nil, selection.Caveats{}
		return h.client.askWithin(time.Minute, func(ctx context.Context, n admin.Node) error {
			s := selection.Search{VHost: "/", Queue: q.name, Removed: of, Detail: selection.Contents, Truncate: 100}
			return admin.EachStep(ctx, n, s, func(found *selection.StepResult) error {
				for _, hit := range found.Hits {
					all = append(all, removedMessage{nameIn(hit.Content.Body), hit.Content.Removal, hit.Content.Replayed})
				}
				if found.Removed != nil {
					caveats.Merge(&found.Removed.Caveats)
				}
				return nil
			})
		})
	})
	return all, caveats
}

// check checks the rules 1 to 3, and returns the names of the messages that a replay must bring back.
func (h *removalHistory) check(q *removingQueue) (replayable []string) {
	t := h.c.t
	held, _ := h.search(q, nil)
	found, caveats := h.search(q, q.removals())
	want := slices.DeleteFunc(slices.Clone(q.destroyed), func(name string) bool {
		return slices.ContainsFunc(held, func(m removedMessage) bool { return m.name == name }) // a crash has undone the removal
	})
	q.found = nil
	for _, m := range found {
		switch {
		case !slices.Contains(q.destroyed, m.name) || m.cause != q.cause || slices.Contains(q.found, m.name):
			t.Errorf("a search finds a message that was not removed like that\n%s, as %s", m.name, m.cause)
		case !slices.Contains(want, m.name):
			t.Errorf("a removed message still counts in its queue\n%s", m.name)
		case !slices.Contains(q.replayed, m.name):
			replayable = append(replayable, m.name)
		}
		q.found = append(q.found, m.name)
	}
	switch {
	case !slices.Equal(q.found, want) && !coversTime(&caveats, q.removedAt):
		t.Errorf("a search lacks removed messages, and does not say so\n%s has %v, want %v", q.name, q.found, want)
	case len(want) > len(q.found):
		h.c.situations.reach(removalsUnknown)
	}
	if !caveats.IsComplete() && q.cause != 0 && !h.short && !q.mayBeUnknown {
		t.Errorf("a search has an unknown time without a cause\n%s: %+v", q.name, caveats)
	}
	return replayable
}

// coversTime reports whether a search calls a part of the given time unknown.
func coversTime(c *selection.Caveats, when [2]time.Time) bool {
	return slices.ContainsFunc(c.Unknown, func(u selection.Unknown) bool {
		return u.From <= clock.RealOf(when[1]) && (u.Until == 0 || u.Until >= clock.RealOf(when[0]))
	})
}

// replay checks rule 4.
func (h *removalHistory) replay(q *removingQueue, want []string) {
	target := q.name + "-again"
	task := h.runTask(selection.TaskRequest{VHost: "/", Queue: q.name, Removed: q.removals(), Destination: &selection.Destination{To: target}})
	var got []string
	h.withChannel(func(ch *rabbit.Channel) error {
		for {
			d, ok, err := ch.Get(target, false)
			if !ok {
				return err
			}
			if name := nameIn(d.Body); d.MessageId != name || !bytes.Equal(d.Body, removalBody(name)) {
				h.c.t.Errorf("a replay changes a message\n%s", name)
			}
			got = append(got, nameIn(d.Body))
			must(h.c.t, d.Ack(false))
		}
	})
	time.Sleep(time.Second)                                // The acknowledgements become stable before the next fault.
	if h.short && coversTime(&task.Caveats, q.removedAt) { // the nodes may have given messages up since the search
		want = slices.DeleteFunc(want, func(name string) bool { return !slices.Contains(got, name) })
	}
	if !slices.Equal(got, want) {
		h.c.t.Errorf("a replay does not bring back exactly what was found and not replayed before\n%s gives %v, want %v", q.name, got, want)
	}
	if len(got) > 0 {
		h.c.situations.reach(removalsReplayed)
	}
	q.replayed = append(q.replayed, got...)
}

func (h *removalHistory) runTask(order selection.TaskRequest) (task selection.Task) {
	must(h.c.t, h.client.askWithin(mending, func(ctx context.Context, n admin.Node) (err error) {
		task, err = admin.StartTask(ctx, n, order)
		for err == nil && task.State == selection.Running {
			query := admin.TaskQuery{VHost: "/", Queue: order.Queue, ID: task.ID, Wait: time.Second, Local: true}
			err = admin.MessageTasks.Each(ctx, n, query, func(now selection.Task) error { task = now; return nil })
		}
		if err == nil && task.State != selection.Finished {
			err = fmt.Errorf("the task is %s: %s", task.State, task.Note)
		}
		return err
	}))
	return task
}

func (h *removalHistory) forget(q *removingQueue) {
	h.c.Note("forget " + q.name)
	_, err := answer(h.client, mending, admin.ForgetRemoved, selection.Forget{VHost: "/", Queue: q.name})
	must(h.c.t, err)
	q.forgotten = true
	h.expectForgotten(q)
}

func (h *removalHistory) expectForgotten(q *removingQueue) {
	if found, _ := h.search(q, q.removals()); len(found) > 0 {
		h.c.t.Errorf("a forgotten message can be read\n%s", found[0].name)
	}
}

// checkLater checks at the end of the history that the later episodes have neither lost nor revealed anything of a queue.
func (h *removalHistory) checkLater(q *removingQueue) {
	if !q.forgotten {
		q.mayBeUnknown = true
		h.check(q)
		return
	}
	h.c.situations.reach(removalsForgotten)
	h.expectForgotten(q)
	if len(q.found) == 0 || len(q.replayed) > 0 { // a replay has written the bodies again, for a queue that is not forgotten
		return
	}
	for _, n := range h.c.Nodes {
		h.c.Eventually(time.Minute, "forgotten messages leave the shelf", func() bool {
			return !slices.ContainsFunc(below(n.disk.mem, dataDir), func(path string) bool {
				content, _ := vfs.ReadFile(n.disk.mem, path)
				onShelf := strings.Contains(path, "/removed/") || strings.Contains(path, storejournal.ShelvedSuffix)
				return onShelf && bytes.Contains(content, []byte(q.found[0]))
			})
		})
	}
}
