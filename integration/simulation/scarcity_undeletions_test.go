package simulation

import (
	"context"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// A history of scarcity with Scenario.Undeleting plays these episodes instead of the others. Its disks have room for some kept copies. These
// rules hold in addition:
//
//  1. A kept copy neither causes nor prolongs a disk alarm.
//  2. An undeleted queue has all its confirmed messages, unless the disks were short and the undeletion reports the loss.
var undeletionEpisodes = []scarcityEpisode{
	{"a small backlog is deleted and undeleted", (*scarcityHistory).undeleteSmallBacklog},
	{"a kept backlog gives way to another", (*scarcityHistory).crowdOutKeptBacklog},
	{"a backlog is deleted on full disks", (*scarcityHistory).undeleteOnFullDisks},
}

const (
	// keptFileSize is the size of the journal's files in these histories. The store keeps deleted queues only while several files fit.
	keptFileSize = 128 << 10
	// keptRoom is how many bytes the disks have above their alarm.
	keptRoom = 6 << 20
)

// undeleteSmallBacklog has room for the kept copies, so nothing excuses a loss.
func (h *scarcityHistory) undeleteSmallBacklog() {
	queue := h.keepBacklog(5 + h.rng.Int64N(15))
	h.perhapsRestart()
	if h.undelete(queue) {
		h.c.t.Errorf("an undeletion reports a loss, though the disks have room\n%s", queue)
	}
}

// crowdOutKeptBacklog undeletes a queue while another backlog fills the disks, or after that backlog has raised the alarm.
func (h *scarcityHistory) crowdOutKeptBacklog() {
	queue := h.keepBacklog(20 + h.rng.Int64N(40))
	others := h.declare(1, h.anyType())
	if h.rng.IntN(2) == 0 {
		h.startPublisher(h.steady, 2, 5*time.Millisecond, others...)
		time.Sleep(upTo(h.rng, 1500*time.Millisecond))
	} else {
		h.fillDisks(others)
		h.checkAlarmedNodesKeepNothing()
	}
	h.perhapsRestart()
	h.discarded[queue] = h.undelete(queue)
}

// undeleteOnFullDisks demands that a deletion unblocks the publisher as soon as a purge would.
func (h *scarcityHistory) undeleteOnFullDisks() {
	queues := h.declare(2, h.anyType())
	h.fillDisks(queues).stopped.Store(true)
	h.deleteByOperator(queues[0])
	h.c.Eventually(10*time.Second, "a deletion ends the disk alarm", func() bool { return len(h.alarms()) == 0 })
	h.awaitPublishers()
	h.perhapsRestart()
	h.discarded[queues[0]] = h.undelete(queues[0])
}

// keepBacklog declares a queue, gives it at least so many messages, and deletes it.
func (h *scarcityHistory) keepBacklog(messages int64) (queue string) {
	queue = h.declare(1, h.anyType())[0]
	p := h.startPublisher(h.steady, 1, 20*time.Millisecond, queue)
	for deadline := time.Now().Add(recovery); p.confirmed.Load() < messages && time.Now().Before(deadline); {
		time.Sleep(10 * time.Millisecond)
	}
	p.stopped.Store(true)
	h.awaitPublishers()
	h.deleteByOperator(queue)
	return queue
}

// awaitPublishers waits for publishers that were stopped.
func (h *scarcityHistory) awaitPublishers() {
	h.c.Eventually(mending, "the publishers have their answers", func() bool {
		return !slices.ContainsFunc(h.publishers, func(p *scarcePublisher) bool { return !isDone(p.done) })
	})
}

func (h *scarcityHistory) deleteByOperator(queue string) {
	messages, err := answer(h.steady, time.Minute, admin.DeleteQueue, admin.QueueDeletion{VHost: "/", Name: queue})
	must(h.c.t, err)
	h.expenses.removed.Add(int64(messages) * scarceBody)
	h.expenses.missing.Add(int64(messages) * scarceBody) // a node that gives its copy up gets it again after the undeletion
}

// perhapsRestart restarts the failing node in every other call.
func (h *scarcityHistory) perhapsRestart() {
	if h.rng.IntN(2) == 0 {
		h.endFailingNode()
		time.Sleep(upTo(h.rng, 5*time.Second))
		h.c.awaitNodes()
	}
}

// undelete brings a queue back, and returns whether the operator is told that messages are lost.
func (h *scarcityHistory) undelete(queue string) (lossReported bool) {
	var result info.Undeletion
	must(h.c.t, h.steady.askWithin(mending, func(ctx context.Context, node admin.Node) (err error) {
		result, err = admin.Undelete.Ask(ctx, node, admin.DeletedSelector{VHost: "/", Queue: queue})
		return err
	}))
	h.c.Note("undelete " + queue + ": " + strings.Join(slices.Concat(result.Warnings, result.Down), "; "))
	if len(result.Warnings) == 0 {
		h.c.situations.reach(undeletedQueue)
		return false
	}
	h.c.situations.reach(undeletedWithLoss)
	h.undeletedWithLoss = true
	return keptCopyGone.allows(true)
}

// checkAlarmedNodesKeepNothing checks that no node with a disk alarm still has a kept copy.
func (h *scarcityHistory) checkAlarmedNodesKeepNothing() {
	alarms := h.alarms()
	for _, tombstone := range h.steady.metadataNow().Tombstones() {
		for _, deleted := range tombstone.Queues {
			for _, alarm := range alarms {
				n := h.c.Nodes[slices.IndexFunc(h.c.Nodes, func(n *Node) bool { return n.Name() == alarm.Node })]
				_, keeps := deleted.Queue.Member(alarm.Node)
				space, _ := n.disk.mem.Space(dataDir) // it cannot fail
				if keeps && tombstone.Deletion.Messages > 0 && space.Free < n.conf.DiskFree.Absolute {
					h.c.t.Errorf("a node keeps a deleted queue during its disk alarm\n%s keeps %s", alarm.Node, deleted.Queue.Name)
				}
			}
		}
	}
}
