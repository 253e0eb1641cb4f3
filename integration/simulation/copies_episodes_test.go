package simulation

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
)

// copyEpisode is one part of a history of copies. It begins with all nodes running, and may leave any of them stopped.
type copyEpisode struct {
	name string
	play func(h *copyHistory, queue string)
}

var copyEpisodes = []copyEpisode{
	{"a mirror returns", (*copyHistory).mirrorReturns},
	{"a mirror moves", (*copyHistory).mirrorMoves},
	{"the master's disk is damaged", (*copyHistory).masterIsDamaged},
	{"a node is drained", (*copyHistory).nodeIsDrained},
	{"the policy comes after the backlog", (*copyHistory).policyComesLate},
	{"masters crash in turn", (*copyHistory).mastersCrashInTurn},
	{"the longest copies start last", (*copyHistory).longestCopiesStartLast},
	{"volumes are mounted late", (*copyHistory).volumesAreMountedLate},
	{"the master's disk is lost", (*copyHistory).masterLosesItsDisk},
	{"hosts are replaced in turn", (*copyHistory).hostsAreReplaced},
}

// meanwhile waits a while for the queue to continue, and has clients and operators use it during a fault.
func (h *copyHistory) meanwhile(queue string) {
	patience := oneOf(h.rng, 2*time.Second, 45*time.Second, 45*time.Second, 45*time.Second)
	for began := time.Now(); time.Since(began) < patience; time.Sleep(100 * time.Millisecond) {
		if master := h.master(queue); master != nil && master.runs() && h.describe(queue).Known {
			break
		}
	}
	h.publish(queue)
	absent := h.absentBacklog(queue)
	for range h.rng.IntN(3) {
		switch h.rng.IntN(10) {
		case 0, 1, 2:
			h.consume(queue, h.rng.IntN(60))
		case 3, 4:
			h.publish(oneOf(h.rng, copiedQueues...))
		case 5:
			h.purge(queue)
		case 6:
			_ = order(h.running(), admin.SetPolicy, policyOf(queue, h.randomPolicy())) // the cluster may have no majority
		case 7:
			time.Sleep(70 * time.Second) // absent mirrors are replaced
		default:
			time.Sleep(upTo(h.rng, 20*time.Second))
		}
	}
	if slices.ContainsFunc(absent, func(name string) bool { return h.messages[name].mayHaveExpired() }) {
		h.c.situations.reach(expiryWhileAway)
	}
}

// keepMajority starts stopped nodes, other than the given one, until a majority runs.
func (h *copyHistory) keepMajority(without *Node) {
	for _, i := range h.rng.Perm(len(h.c.Nodes)) {
		stopped := slices.DeleteFunc(slices.Clone(h.c.Nodes), (*Node).runs)
		if n := h.c.Nodes[i]; 2*len(stopped) > len(h.c.Nodes) && n != without {
			n.startIfDown()
		}
	}
}

// crashMaster crashes the node of the queue's master, if the queue has one, and has the queue used without that node.
func (h *copyHistory) crashMaster(queue string) {
	if master := h.master(queue); master != nil {
		h.crash(master)
		h.keepMajority(master)
	}
	h.meanwhile(queue)
}

// policyComesLate gives a queue with a backlog new mirrors, one of which takes over without that backlog.
func (h *copyHistory) policyComesLate(queue string) {
	h.removeMirrors(queue)
	h.publish(queue)
	h.throttle(1000)
	h.setPolicy(queue)
	time.Sleep(upTo(h.rng, 2*time.Second))
	h.publish(queue)
	for range 1 + h.rng.IntN(2) {
		h.crashMaster(queue)
	}
}

// mastersCrashInTurn has all mirrors miss messages, and crashes one master after the other while they catch up.
func (h *copyHistory) mastersCrashInTurn(queue string) {
	h.throttle(oneOf(h.rng, 500, 5000))
	for _, n := range h.members(queue) {
		if n != h.master(queue) {
			h.end(n)
			h.keepMajority(n)
			time.Sleep(upTo(h.rng, 8*time.Second))
			h.publish(queue)
		}
	}
	for range 1 + h.rng.IntN(3) {
		oneOf(h.rng, h.members(queue)...).startIfDown()
		time.Sleep(upTo(h.rng, 3*time.Second))
		h.crashMaster(queue)
	}
}

// longestCopiesStartLast has power failures in which a majority of the disks forget different numbers of their last
// writes. Those nodes start first, and the queue continues without the others.
func (h *copyHistory) longestCopiesStartLast(queue string) {
	var late []*Node
	for range 1 + h.rng.IntN(2) {
		// The nodes that were late in the first power failure are among the first after the second one.
		candidates := slices.DeleteFunc(h.members(queue), func(n *Node) bool { return !n.runs() })
		late = candidates[:min(len(candidates), len(h.c.Nodes)/2)]
		var setBacks []func()
		for _, n := range h.c.Nodes {
			if n.runs() && (!slices.Contains(late, n) || h.rng.IntN(4) == 0) {
				setBacks = append(setBacks, n.remember(storeDir))
				h.publish(queue)
				h.consume(queue, h.rng.IntN(2)*h.rng.IntN(20))
			}
		}
		for _, n := range h.c.Nodes {
			h.endBy("power failure", n)
		}
		h.destroy(func() {
			for _, setBack := range setBacks {
				setBack()
			}
		})
		for _, i := range h.rng.Perm(len(h.c.Nodes)) {
			if n := h.c.Nodes[i]; !slices.Contains(late, n) {
				n.startIfDown()
				time.Sleep(upTo(h.rng, 3*time.Second))
			}
		}
		h.meanwhile(queue)
	}
	for _, n := range late[min(len(late), 1):] {
		n.startIfDown()
		h.meanwhile(queue)
	}
}

// volumesAreMountedLate has the nodes of a queue stop one after the other, and start without their volumes. The volumes
// return in another order.
func (h *copyHistory) volumesAreMountedLate(queue string) {
	h.c.awaitVoters(h.running)
	nodes := h.members(queue)
	if h.rng.IntN(4) == 0 {
		nodes = nodes[:1+h.rng.IntN(len(nodes))]
	}
	dir := storeDir
	if 2*len(nodes) < len(h.c.Nodes) { // a majority keeps its metadata
		dir = oneOf(h.rng, storeDir, dataDir)
	}
	for _, n := range nodes {
		h.publish(queue)
		h.end(n)
	}
	var mounts []func()
	for _, n := range nodes {
		mounts = append(mounts, h.takeVolume(n, dir))
	}
	h.c.awaitNodes()
	h.meanwhile(queue)
	for _, i := range h.rng.Perm(len(nodes)) {
		if dir == dataDir {
			// A node does not start on older metadata while a peer has a link to its last process, as after a power failure.
			h.endBy("kill", nodes[i])
		} else {
			h.end(nodes[i])
		}
		mounts[i]()
		h.c.awaitNodes()
		if h.rng.IntN(2) == 0 {
			h.meanwhile(queue)
		}
	}
}

// masterLosesItsDisk destroys the disk of a master that has confirmed messages while a mirror was away.
func (h *copyHistory) masterLosesItsDisk(queue string) {
	h.c.awaitVoters(h.running)
	master, mirror := h.copiesOf(queue)
	h.end(mirror)
	h.meanwhile(queue)
	h.crash(master)
	h.wipe(master)
	mirror.startIfDown()
	h.meanwhile(queue)
}

// hostsAreReplaced gives each node of a queue an empty disk, and waits in between until the cluster has filled it.
func (h *copyHistory) hostsAreReplaced(queue string) {
	h.publish(queue)
	for _, n := range h.members(queue) {
		h.c.awaitVoters(h.running)
		h.awaitRefills()
		h.endBy("stop", n)
		h.wipe(n)
		h.heal()
	}
}

// mirrorReturns has a mirror miss publishes and removals.
func (h *copyHistory) mirrorReturns(queue string) {
	_, mirror := h.copiesOf(queue)
	h.end(mirror)
	h.consume(queue, h.rng.IntN(60))
	h.publish(queue)
	h.publish(oneOf(h.rng, copiedQueues...))
	mirror.startIfDown()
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
	master.startIfDown()
	time.Sleep(upTo(h.rng, 15*time.Second))
	h.consume(queue, h.rng.IntN(30))
	mirror.startIfDown()
	h.interrupt(queue)
}

func (h *copyHistory) nodeIsDrained(queue string) {
	n := oneOf(h.rng, h.c.Nodes...)
	defer h.c.fitness.disturb(n)()
	mend := drain(n, h.rng)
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
		h.meanwhile(queue)
	case 3, 4:
		h.end(mirror)
		time.Sleep(upTo(h.rng, 5*time.Second))
	case 5:
		h.consume(queue, 1000)
	case 6:
		h.purge(queue)
	case 7:
		h.command(admin.CancelSyncQueue, queue)
		h.cancelled[queue] = true
	case 8:
		h.starve(queue, master)
	}
	time.Sleep(upTo(h.rng, 2*time.Second))
}

// starve has a tiny throughput halt the synchronisations, which the doctor must report.
func (h *copyHistory) starve(queue string, master *Node) {
	h.throttle(1)
	time.Sleep(2 * time.Second)
	before := h.describe(queue)
	time.Sleep(40 * time.Second)
	q := h.describe(queue)
	alone := len(q.Mirrors) == len(q.InSync)+1 // the figures show one mirror, and progress of another would end the stall
	if alone && q.Syncing && q.SyncBytes == before.SyncBytes && strings.Contains(q.SyncWaitsFor, "set_sync_throughput") {
		d, err := master.diagnose()
		must(h.c.t, err)
		reported := func(f admin.Finding) bool {
			return f.Kind == "sync_stalled" && strings.Contains(fmt.Sprint(f.Subjects), "set_sync_throughput")
		}
		if !slices.ContainsFunc(d.Findings, reported) {
			h.c.t.Errorf("the doctor does not report that the synchronisation of %s stands still: %+v", queue, d.Findings)
		}
		h.c.Note("the doctor was asked about a synchronisation that stands still")
	}
	h.throttle(100)
}
