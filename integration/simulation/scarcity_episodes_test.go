package simulation

import (
	"time"
)

// scarcityEpisode is one part of a history of scarcity. It may leave nodes stopped, publishers waiting and alarms raised.
type scarcityEpisode struct {
	name string
	play func(h *scarcityHistory)
}

var scarcityEpisodes = []scarcityEpisode{
	{"publishes wait for a node that is away", (*scarcityHistory).publishWhileANodeIsAway},
	{"a slow consumer on full disks", (*scarcityHistory).consumeSlowly},
	{"a purge on full disks", (*scarcityHistory).purgeOneBacklog},
	{"backlogs are deleted while a full node is away", (*scarcityHistory).deleteBacklogsWhileANodeIsAway},
	{"a node returns to full disks", (*scarcityHistory).restartOnFullDisks},
	{"another program fills one disk", (*scarcityHistory).fillOneDisk},
}

func (h *scarcityHistory) anyType() string { return oneOf(h.rng, "classic", "classic", "quorum") }

// endFailingNode ends the episode's failing node in one of three ways.
func (h *scarcityHistory) endFailingNode() {
	oneOf(h.rng, (*Node).Kill, (*Node).PowerOff, func(n *Node) { _ = n.Stop() })(h.failing)
}

// fillDisks lets backlogs grow side by side until a disk alarm blocks their publisher, which is returned.
func (h *scarcityHistory) fillDisks(queues []string) *scarcePublisher {
	p := h.startPublisher(h.steady, 1+h.rng.IntN(3), 5*time.Millisecond, queues...)
	h.c.Eventually(mending, "the backlogs fill the disks", func() bool {
		before := p.confirmed.Load()
		time.Sleep(5 * time.Second)
		return p.confirmed.Load() == before && len(h.alarms()) > 0
	})
	h.c.situations.reach(diskAlarmOfBacklogs)
	h.expenses.endStretch("filling the disks")
	return p
}

// publishWhileANodeIsAway has publishers go on while quorum queues lack a member. With a witness, those queues have no majority. Their
// publishes then wait in memory, and only the synchronisation of the returning node can end the memory alarm.
func (h *scarcityHistory) publishWhileANodeIsAway() {
	queues := h.declare(2+h.rng.IntN(3), "quorum")
	for _, queue := range queues {
		h.startPublisher(h.steady, 200, 50*time.Millisecond, queue)
	}
	time.Sleep(time.Second)
	h.endFailingNode()
	time.Sleep(10*time.Second + upTo(h.rng, 10*time.Second))
	if h.steady.memoryUsed() > h.steady.conf.MemoryLimit.Absolute {
		h.c.situations.reach(memoryAlarmOfWaitingPublishes)
	}
}

// consumeSlowly takes the oldest messages of one backlog, while the blocked publisher refills whatever becomes free.
func (h *scarcityHistory) consumeSlowly() {
	queues := h.declare(oneOf(h.rng, 1, 1, 2), h.anyType())
	h.fillDisks(queues)
	h.consume(queues[0], 200+h.rng.IntN(100), oneOf(h.rng, 50*time.Millisecond, 300*time.Millisecond))
	h.expenses.endStretch("the slow consumer")
}

// purgeOneBacklog demands that a purge unblocks the publisher, although the other backlogs stay in every file.
func (h *scarcityHistory) purgeOneBacklog() {
	queues := h.declare(2+h.rng.IntN(3), h.anyType())
	p := h.fillDisks(queues)
	before := p.confirmed.Load()
	h.purgeQueue(queues[0])
	h.c.Eventually(10*time.Second, "a purge ends the disk alarm", func() bool { return p.confirmed.Load() > before })
	time.Sleep(10 * time.Second)
	h.expenses.endStretch("the purge")
}

// deleteBacklogsWhileANodeIsAway has a node quarantine many backlogs that share their files. An operator then deletes the sets.
// If deleted queues are kept, the node must give the backlogs up by itself instead.
func (h *scarcityHistory) deleteBacklogsWhileANodeIsAway() {
	h.fillDisks(h.declare(20, "classic")).stopped.Store(true)
	h.endFailingNode()
	time.Sleep(10 * time.Second)
	for _, queue := range h.queues {
		h.deleteQueue(queue)
	}
	h.queues = nil
	h.c.awaitNodes()
	time.Sleep(30 * time.Second)
	h.expenses.endStretch("the quarantine")
	if h.failing.conf.KeepDeleted > 0 {
		return
	}
	const quarantine = dataDir + "/queues/aside"
	sets, err := h.failing.disk.mem.ReadDir(quarantine)
	must(h.c.t, err)
	for _, set := range sets {
		must(h.c.t, h.failing.disk.mem.RemoveAll(quarantine+"/"+set))
	}
	must(h.c.t, h.failing.disk.mem.SyncDir(quarantine))
}

// restartOnFullDisks restarts a node that has missed nothing, or almost nothing. The node must not get its backlogs again.
func (h *scarcityHistory) restartOnFullDisks() {
	h.fillDisks(h.declare(1+h.rng.IntN(3), h.anyType()))
	h.endFailingNode()
	time.Sleep(upTo(h.rng, 10*time.Second))
	h.c.awaitNodes()
	time.Sleep(20 * time.Second)
	h.expenses.endStretch("the restart")
}

// fillOneDisk has another program take the disk of a node that has lost its data, and that therefore lacks every backlog.
func (h *scarcityHistory) fillOneDisk() {
	p := h.startPublisher(h.steady, 10, 20*time.Millisecond, h.declare(1+h.rng.IntN(3), "classic")...)
	time.Sleep(3 * time.Second)
	h.expenses.endStretch("the backlog")
	h.failing.wipe()
	h.expenses.missing.Add(p.confirmed.Load() * scarceBody)
	h.failing.ensure()
	time.Sleep(upTo(h.rng, time.Second))
	free := h.failing.disk.occupy(1 + h.rng.Int64N(3<<20))
	time.Sleep(10*time.Second + upTo(h.rng, 30*time.Second))
	free()
	h.c.awaitNodes()
	h.c.awaitVoters(func() *Node { return h.steady })
}
