package queuehost

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/queues/copyaccess"
	"warren/dataplane/broker/queues/mastership"
	"warren/dataplane/mirror"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

var errMoving = errors.New("a move of its master is under way")

// moves carries out the planned moves of a queue's master from this node to a mirror's node (docs/design/mirroring.md, Planned moves).
type moves struct {
	c        *queueCopy
	pace     mastership.MovePacer // says when a move that the policy wants is due, with a back-off
	handover handover             // the move's first part; its field to is "" unless that is under way
}

// reviewPlacement starts a move if the policy wants the master on another node that has a synchronised mirror. During the back-off after an earlier
// attempt, it checks again later. A queue that the move would delete stays.
// A master whose queue has been altered first hands the queue over to itself.
func (m *moves) reviewPlacement() {
	c := m.c
	if !c.isActingMaster() || m.handover.to != "" {
		return
	}
	if c.process.AwaitsRestart() {
		_ = m.begin(c.host.cfg.Self.Name) // a restart that is given up is logged, and tried again
		return
	}
	to, wait := m.pace.Due(time.Now(), c.q, c.host.takesMasters)
	switch {
	case to == "":
	case wait > 0:
		m.scheduleReview(wait)
	case c.endsWithMove():
		c.log.Warn("the master is not moved to the node that the policy names: "+info.EndsWithMoveText, "peer", to, "epoch", c.q.Epoch)
		m.scheduleReview(0) // this counts as an attempt, so the next review backs off
	default:
		c.log.Info("moving the master to the node that the policy names", "peer", to, "epoch", c.q.Epoch)
		if err := m.to(to); err != nil {
			c.log.Warn("could not move the master", "peer", to, "epoch", c.q.Epoch, "error", err)
		}
	}
}

// scheduleReview schedules a call of reviewPlacement in the copy's actor after the wait, replacing an earlier such call.
func (m *moves) scheduleReview(wait time.Duration) {
	m.c.after(taskReviewPlacement, wait, infallible(m.reviewPlacement))
}

// to starts a planned move of the master to a node. It returns nil once the move is under way, and otherwise says why it cannot
// begin.
func (m *moves) to(node string) error {
	c := m.c
	switch {
	// A move first waits for the nodes' receipts of all deliveries (handover). The replica then has the role Ending, in which the master
	// has announced its end and accepts no operation.
	case m.handover.to != "", c.replica != nil && c.replica.Role() == mirror.Ending:
		return errMoving
	case !c.isActingMaster():
		return copyaccess.ErrNotMaster
	}
	if _, err := mastership.MoveTarget(c.q, node); err != nil {
		return err
	}
	return m.begin(node)
}

// moveTimeout is how long a move may take to be committed. It allows for a trip round the ring of mirrors, and to the leader of the
// metadata and back.
func (h *Host) moveTimeout() time.Duration { return h.cfg.Peers.Timeout(mastership.MoveTimeout) }

// handOver moves the master to the oldest synchronised mirror whose node accepts masters. It does nothing if there is none.
func (m *moves) handOver() error { return m.handOverTo("", m.c.host.takesMasters) }

// handOverTo starts a move to a synchronised mirror on a node for which fit is true, trying them in turn until a move begins. It tries the
// preferred node first, unless the last move to that node was given up. Failures are logged, and the result is always nil.
func (m *moves) handOverTo(preferred string, fit func(node string) bool) error {
	c := m.c
	if !c.isActingMaster() || m.handover.to != "" {
		return nil
	}
	targets := mastership.MoveTargets(c.q, fit)
	if i := slices.IndexFunc(targets, func(m state.Member) bool { return m.Node == preferred }); i > 0 {
		targets[0], targets[i] = targets[i], targets[0]
	}
	if len(targets) > 1 && m.whyAbandoned() != "" && targets[0].Node == m.handover.abandonedTo {
		targets = append(targets[1:], targets[0])
	}
	for _, target := range targets {
		err := m.to(target.Node)
		if err == nil {
			break
		}
		c.log.Warn("could not hand the master over", "peer", target.Node, "epoch", c.q.Epoch, "error", err)
	}
	return nil
}

// fullDiskPause is how long a master that could not leave a full disk waits before it tries again.
const fullDiskPause = 2 * time.Second

// leaveFullDisk moves the master of MQTT's table of sessions away from a full disk, because that table would block consumers with QoS 2 and
// devices with a will, on all nodes. Other masters stay, because they only hold up publishers, whom the disk alarm blocks anyway.
func (m *moves) leaveFullDisk() {
	c := m.c
	if c.q.Name != state.SessionTable || c.pending(taskFullDiskPause) || len(mastership.MoveTargets(c.q, c.host.takesMasters)) == 0 {
		return
	}
	c.after(taskFullDiskPause, fullDiskPause, onlyWake)
	c.log.Warn("disk of the master's node is full; handing the master over", "epoch", c.q.Epoch)
	c.do(m.handOver)
}

// awaitCommit cancels a move that is not committed in time, and repeats the cancellation until the metadata have decided.
func (m *moves) awaitCommit(isFirstWait bool) {
	c := m.c
	c.after(taskMoveTimeout, c.host.moveTimeout(), infallible(func() {
		if c.replica == nil || c.replica.Role() != mirror.Ending {
			return
		}
		if isFirstWait {
			c.log.Warn("master transfer timed out; cancelling it", "epoch", c.q.Epoch)
		}
		m.awaitCommit(false)
		c.replica.HandOverTimeout()
	}))
}

// end stops waiting for the commit of a move that has come to an end.
func (m *moves) end() {
	if m.c.replica.Role() != mirror.Ending {
		m.c.cancel(taskMoveTimeout)
	}
}

// movesAtOnce is how many masters a node hands over at a time. It is limited because a move stops its queue, and is cancelled if it takes
// too long.
const movesAtOnce = 512

// handOverPoll is how often a node checks whether its masters have moved.
const handOverPoll = 10 * time.Millisecond

// HandOverMasters is called when the node stops. It moves every master that has a synchronised mirror elsewhere, beginning with the queues
// in use. It returns when all have moved or ctx ends, with the number of masters that have not moved. Unless ctx was cancelled, it first
// stops the deliveries of all remaining masters, and waits until those with automatic acknowledgement have arrived.
func (h *Host) HandOverMasters(ctx context.Context) (left int) {
	left = h.handOver(ctx, departure{fit: h.takesMasters})
	if errors.Is(ctx.Err(), context.Canceled) {
		return left
	}
	for _, c := range h.stopDeliveries() {
		q := c.record.Load()
		h.cfg.Log.Error("the node stops although deliveries with automatic acknowledgement are still under way; their messages may be lost",
			"queue", q.Name, "vhost", q.Vhost)
	}
	if left > 0 { // Postponed moves can continue now, and need a moment for their commits.
		ctx, cancel := context.WithTimeout(h.ctx, h.moveTimeout())
		defer cancel()
		left = h.handOver(ctx, departure{fit: h.takesMasters})
	}
	return left
}

// SpreadMasters is like HandOverMasters, for draining the node. The masters go to the nodes that have the fewest. A queue that its move
// would delete stays.
func (h *Host) SpreadMasters(ctx context.Context) (left int) {
	return h.spreadMasters(ctx, h.takesMasters)
}

// spreadMasters hands the masters to those of the fit nodes that have the fewest. A queue that its move would delete stays.
func (h *Host) spreadMasters(ctx context.Context, fit func(node string) bool) (left int) {
	var queues []*state.Queue
	h.cfg.Metadata.View(func(s *state.State) { queues = s.Queues() })
	return h.handOver(ctx, departure{fit: fit, preferredNodes: mastership.ChooseSuccessors(queues, h.cfg.Self.Name, fit), skipIfMoveDeletes: true})
}

// departure says how the masters leave this node.
type departure struct {
	fit               func(node string) bool // whether a node may get masters
	preferredNodes    map[uint64]string      // the preferred target node of each queue, by the queue's ID
	skipIfMoveDeletes bool                   // the queues that a move would delete stay
}

// handOver moves this node's masters away, at most movesAtOnce at a time, and retries the moves that fail. It returns when no movable
// master is left, or when ctx ends. left is then how many have stayed.
func (h *Host) handOver(ctx context.Context, d departure) (left int) {
	var passedOver sync.Map // of *queueCopy
	stays := func(c *queueCopy) bool {
		_, passed := passedOver.Load(c)
		return passed
	}
	tick := time.NewTicker(handOverPoll)
	defer tick.Stop()
	var todo []*queueCopy
	for moving := map[*queueCopy]time.Time{}; ; {
		overdue := 2 * h.moveTimeout()
		maps.DeleteFunc(moving, func(c *queueCopy, since time.Time) bool {
			return !h.isMovable(c, d.fit) || stays(c) || time.Since(since) >= overdue // an overdue move is retried in the next round
		})
		if len(todo)+len(moving) == 0 {
			todo = slices.DeleteFunc(h.movableCopies(d.fit), stays)
			if len(todo) == 0 {
				return 0
			}
		}
		for ; len(todo) > 0 && len(moving) < movesAtOnce; todo = todo[1:] {
			c, heir := todo[0], d.preferredNodes[uint64(todo[0].id)]
			moving[c] = time.Now()
			c.do(func() error {
				if !d.skipIfMoveDeletes || !c.endsWithMove() {
					return c.moves.handOverTo(heir, d.fit)
				}
				c.log.Warn("the master stays on this node: "+info.EndsWithMoveText, "epoch", c.q.Epoch)
				passedOver.Store(c, true)
				return nil
			})
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return len(h.movableCopies(d.fit))
		}
	}
}

// stopDeliveries stops the deliveries of all masters on this node for good. It waits until the deliveries with automatic acknowledgement
// have arrived, since stopping the node would lose them. It returns the masters for which the wait has timed out.
func (h *Host) stopDeliveries() (atRisk []*queueCopy) {
	masters := slices.DeleteFunc(h.all(), func(c *queueCopy) bool { return !c.master.Load() })
	for _, c := range masters {
		c.moves.handover.atRisk.Store(true) // until the copy's actor has checked
		c.do(func() error {
			c.moves.handover.nodeStopping = true
			return nil
		})
	}
	ctx, cancel := context.WithTimeout(h.ctx, receiptTimeout)
	defer cancel()
	for {
		masters = slices.DeleteFunc(masters, func(c *queueCopy) bool { return !c.master.Load() || !c.moves.handover.atRisk.Load() })
		if len(masters) == 0 || !retry.Sleep(ctx, handOverPoll) {
			return masters
		}
	}
}

// movableCopies returns the masters on this node that have a synchronised mirror on a fit node, beginning with the queues in use.
func (h *Host) movableCopies(fit func(node string) bool) []*queueCopy {
	var busy, idle []*queueCopy
	for _, c := range h.all() {
		switch {
		case !h.isMovable(c, fit):
		case c.actor.IsBusy():
			busy = append(busy, c)
		default:
			idle = append(idle, c)
		}
	}
	return append(busy, idle...)
}

// isMovable reports whether c is a master whose newest record has a synchronised mirror on a fit node.
func (h *Host) isMovable(c *queueCopy, fit func(node string) bool) bool {
	if !c.master.Load() {
		return false
	}
	q, ok := h.queue(uint64(c.id))
	return ok && q.Master == h.cfg.Self.Name && len(mastership.MoveTargets(q, fit)) > 0
}
