package queuehost

import (
	"fmt"
	"slices"
	"time"

	"warren/dataplane/broker/queues/queuehost/internal/scheduler"
	"warren/dataplane/gm"
	"warren/dataplane/mirror"
	"warren/dataplane/queue/protocol"
)

// transfers implements mirror.Gate. A transfer copies messages between a master and one mirror: in a synchronisation to the mirror, and in
// a retrieval of lost messages (run 0) from it. transfers gets each one a place in the node's scheduler, and enforces the limits on
// throughput and memory. The copy's actor owns it.
type transfers struct {
	c   *queueCopy
	all []*transfer
	// full are the nodes whose link takes no more of this queue's batches now (Host.SyncRoom).
	full map[protocol.NodeID]bool
	// paces are the rate limiters for mirroring_sync_max_throughput, by the mirror's node. They outlast a transfer, so that restarting it
	// does not evade the limit.
	paces map[string]*scheduler.RateLimiter
	large int64 // bytes of large messages in flight, counted in the pool for synchronisations
}

// transfer is the host's state of a mirror.Transfer that has asked for a place.
type transfer struct {
	job    scheduler.Job
	mirror gm.Member
	run    uint64
	sent   uint64 // bytes that the rate limiters have counted
	// booked is the estimated size of the next batch, as booked with the node's rate limiter, and turn says when it may be sent.
	booked int64
	turn   scheduler.Reservation
	timer  *time.Timer
	// waitsFor tells operators what is holding the next batch back, and is empty if nothing is.
	waitsFor string
	queued   bool // The transfer is waiting for a place, and before is how many others come first.
	before   int
}

func (t *transfer) is(of mirror.Transfer) bool { return t.mirror == of.Mirror && t.run == of.Run }

// Buffer implements mirror.Gate.
func (ts *transfers) Buffer() []byte { return ts.c.host.scheduler.Buffer() }

// Recycle implements mirror.Gate.
func (ts *transfers) Recycle(b []byte) { ts.c.host.scheduler.Recycle(b) }

// Received implements mirror.Gate. The bytes that a master fetches count against the same limits as those that it sends.
func (ts *transfers) Received(of mirror.Transfer, bytes int) {
	t := ts.find(of)
	ts.charge(t, t.sent+uint64(bytes))
}

// Admit implements mirror.Gate: it decides whether a transfer may send its next batch. If the transfer has to wait, the copy is woken when
// the reason may be gone.
func (ts *transfers) Admit(of mirror.Transfer, batchBytes int) mirror.Verdict {
	c, t := ts.c, ts.find(of)
	t.waitsFor, t.queued = "", false
	if ts.exceedsQueueLimit(t) {
		if !of.Unanswered { // No batch is in flight. Leave the place to other queues, or this queue's limit would slow them all.
			c.host.scheduler.Leave(&t.job)
		}
		t.waitsFor = "the limit mirroring_sync_max_throughput"
		return mirror.Pause
	}
	running, before := c.host.scheduler.RequestSlot(&t.job, ts.urgency(t), of.Bytes)
	switch {
	case !running:
		t.queued, t.before = true, before
		return mirror.AwaitTurn
	case of.Run != 0 && ts.full[protocol.NodeID{Name: t.mirror.Node, Incarnation: t.mirror.Incarnation}]: // in a retrieval, the mirror sends
		t.waitsFor = "room on the link to " + t.mirror.Node
	case ts.waitsForNodeLimit(t, batchBytes):
		t.waitsFor = "the limit of set_sync_throughput"
	// Only a single large message makes a batch exceed BatchBytes. Such a batch needs memory from the pool for synchronisations.
	case batchBytes > c.host.cfg.MirrorLimits.BatchBytes && !c.permits.reserve(forSync, int64(batchBytes)):
		t.waitsFor = "memory that other large messages occupy"
	default:
		return mirror.Proceed
	}
	return mirror.Pause
}

// find returns the host's state of a transfer, which it creates on first use.
func (ts *transfers) find(of mirror.Transfer) *transfer {
	for _, t := range ts.all {
		if t.is(of) {
			return t
		}
	}
	t := &transfer{job: scheduler.Job{Node: of.Mirror.Node, Wake: ts.wake}, mirror: of.Mirror, run: of.Run}
	ts.all = append(ts.all, t)
	return t
}

func (ts *transfers) wake() { ts.c.post(evFlush{}) }

// urgency ranks a transfer by how short of copies its queue is. A retrieval is urgent because the messages that it fetches may be on no
// other disk.
func (ts *transfers) urgency(t *transfer) scheduler.Urgency {
	switch q := ts.c.q; {
	case !q.HasMinCopies():
		return scheduler.CannotConfirm
	case q.SynchronisedCopies() < 2 || t.run == 0:
		return scheduler.OneCopy
	}
	return scheduler.Replicated
}

// mayFill is mirror.Config.MayFill. A transfer stops short of the disk alarm, which would block the publishers of all queues.
// A queue that cannot confirm is exempt, because its publishers wait for the synchronisation.
func (ts *transfers) mayFill(bytes int) bool {
	return !ts.c.q.HasMinCopies() || ts.c.host.cfg.Store.CanSpare(int64(bytes))
}

// exceedsQueueLimit reports whether mirroring_sync_max_throughput forbids sending now.
func (ts *transfers) exceedsQueueLimit(t *transfer) bool {
	pace := ts.paces[t.mirror.Node]
	if pace == nil {
		return false
	}
	now, limit := time.Now(), ts.c.host.cfg.SyncMaxThroughput
	// Booking 0 bytes yields the time at which the bytes already sent are within the limit.
	return ts.wakeAfterWait(t, pace.Wait(now, limit, pace.Reserve(now, limit, 0)))
}

// waitsForNodeLimit books the next batch with the node's rate limiter, and reports whether the batch has to wait.
func (ts *transfers) waitsForNodeLimit(t *transfer, batchBytes int) bool {
	node, limit := ts.c.host.scheduler, ts.nodeLimit()
	if t.booked == 0 {
		t.booked = int64(batchBytes)
		t.turn = node.Reserve(limit, t.booked)
	}
	return ts.wakeAfterWait(t, node.Wait(limit, t.turn))
}

// nodeLimit returns the throughput that set_sync_throughput allows the whole node, or 0 for no limit.
func (ts *transfers) nodeLimit() uint64 {
	if limit := ts.c.host.cfg.SyncThroughput; limit != nil {
		return limit()
	}
	return 0
}

// wakeAfterWait schedules a wake-up of the copy after wait, and reports whether wait is not zero.
func (ts *transfers) wakeAfterWait(t *transfer, wait time.Duration) bool {
	switch {
	case wait == 0:
		return false
	case t.timer == nil:
		t.timer = time.AfterFunc(wait, ts.wake)
	default:
		t.timer.Reset(wait)
	}
	return true
}

// charge counts the bytes that a transfer has sent since the last call against the rate limits, in place of its booking.
func (ts *transfers) charge(t *transfer, sent uint64) {
	bytes := int64(sent - t.sent)
	ts.c.host.scheduler.Reserve(ts.nodeLimit(), bytes-t.booked)
	t.sent, t.booked = sent, 0
	limit := ts.c.host.cfg.SyncMaxThroughput
	if limit == 0 {
		return
	}
	if ts.paces == nil {
		ts.paces = map[string]*scheduler.RateLimiter{}
	}
	if ts.paces[t.mirror.Node] == nil {
		ts.paces[t.mirror.Node] = &scheduler.RateLimiter{}
	}
	ts.paces[t.mirror.Node].Reserve(time.Now(), limit, bytes)
}

// reconcile compares the list with the replica's transfers. It is called after every batch of events and when the replica is
// closed, so a place and its memory are returned however a transfer ends.
func (ts *transfers) reconcile() {
	if len(ts.all) == 0 {
		return
	}
	c := ts.c
	var current []mirror.Transfer
	if c.replica != nil && !c.failed {
		current = slices.Collect(c.replica.Transfers())
	}
	before := ts.large
	ts.large = 0
	ts.all = slices.DeleteFunc(ts.all, func(t *transfer) bool {
		i := slices.IndexFunc(current, t.is)
		if i < 0 {
			ts.charge(t, t.sent) // cancels the booking of a batch that was never sent
			c.host.scheduler.Leave(&t.job)
			return true
		}
		if current[i].Sent > t.sent {
			ts.charge(t, current[i].Sent)
		}
		ts.large += int64(current[i].Large)
		return false
	})
	c.host.cfg.Pools.Sync.Add(max(0, ts.large-before))
	c.host.cfg.Pools.Sync.Release(max(0, before-ts.large))
}

// markLinkFull notes that the link to a node is full.
func (ts *transfers) markLinkFull(node protocol.NodeID) {
	if ts.full == nil {
		ts.full = map[protocol.NodeID]bool{}
	}
	ts.full[node] = true
}

// waitsFor names what this node's transfers of the queue wait for. It returns "" if one of them is not held back.
func (ts *transfers) waitsFor() (what string) {
	for _, t := range ts.all {
		switch {
		case t.queued:
			what = fmt.Sprintf("its turn, as number %d in the line for %s", t.before+1, t.mirror.Node)
		case t.waitsFor != "":
			what = t.waitsFor
		default:
			return ""
		}
	}
	return what
}
