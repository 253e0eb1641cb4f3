package simulation

import (
	"math"
	"slices"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/metadata/state"
)

// This file checks the rules about acknowledged messages and reported losses in all episodes of a history of copies. Those episodes also
// destroy disks and crash several nodes, so these checks have exceptions. The trials in copies_returns_test.go need none of them.

const (
	// storing is how long the copies of a queue may take to store an acknowledgement while all of their nodes are fit.
	storing = time.Second
	// regrouping is how long the cluster may take to notice that a node has ended, and to repair its rings.
	regrouping = 15 * time.Second
)

// acknowledgement is a consumer's acknowledgement that its node has taken.
type acknowledgement struct {
	through *Node
	sent    time.Time
	stable  bool // all copies in the view have stored it
	// orphaned says that the node which kept the acknowledgement has ended, or has lost its majority, before the acknowledgement was stable.
	orphaned bool
}

// excuse lets all messages up to the end of the present episode return after their acknowledgements, for the given cause.
func (h *copyHistory) excuse(cause *exception) { h.excusedUpTo[cause] = math.MaxInt }

// endExcuses is called between episodes. Later messages are not affected by what has happened so far.
func (h *copyHistory) endExcuses() {
	for cause, number := range h.excusedUpTo {
		h.excusedUpTo[cause] = min(number, len(h.names))
	}
}

// orphanAcknowledgements is called before a node ends. It notes which acknowledgements are stable, and which may be lost with the node.
func (h *copyHistory) orphanAcknowledgements(ending *Node) {
	running := len(slices.DeleteFunc(slices.Clone(h.c.Nodes), func(n *Node) bool { return !n.runs() }))
	for _, name := range h.names {
		a := h.messages[name].acknowledged
		if a == nil || a.stable || a.orphaned {
			continue
		}
		a.stable = time.Since(a.sent) > storing && 2*running > len(h.c.Nodes) && h.ringIsSound(queueOfName(name))
		a.orphaned = !a.stable && (a.through == ending || 2*(running-1) <= len(h.c.Nodes))
	}
	h.lastEnd = time.Now()
}

// ringIsSound says whether a queue's copies have been able to store an acknowledgement just now.
func (h *copyHistory) ringIsSound(queue string) bool {
	q, _ := h.c.witness.record(queue)
	return masterOf(q) != "" && !slices.ContainsFunc(h.c.Nodes, func(n *Node) bool {
		m, member := q.Member(n.Name())
		longGone := (!member || m.State != state.MemberUp) && time.Since(h.lastEnd) > regrouping
		return !longGone && !n.fitSince(time.Now().Add(-storing))
	})
}

// judgeRepeat checks that a delivered message has not been acknowledged before.
func (h *copyHistory) judgeRepeat(d *rabbit.Delivery) {
	m := h.messages[nameIn(d.Body)]
	a := m.acknowledged
	m.acknowledged = nil
	if returnedTwice.allows(isSalvaged(d)) {
		m.salvaged = true
	}
	switch {
	case a == nil, m.salvaged:
	case orphanedAck.allows(a.orphaned):
	case unsoundDisk.allows(m.number <= h.excusedUpTo[unsoundDisk]):
	case forcedPromotion.allows(m.number <= h.excusedUpTo[forcedPromotion]):
	default:
		h.c.t.Errorf("an acknowledged message is delivered again\n%s was acknowledged through %s at %s",
			nameIn(d.Body), a.through.Name(), h.c.age(a.sent))
	}
}

// awaitNoLosses checks that no queue keeps a holder or reports a loss. All faults are mended, and the copies are filled again.
func (h *copyHistory) awaitNoLosses() {
	for _, queue := range copiedQueues {
		switch {
		case !slices.Contains(h.c.witness.lossyPromotions(), queue):
		case lossOnDisk.allows(h.excusedUpTo[unsoundDisk] > 0):
			h.c.expectNoHolder(queue)
		default:
			h.c.expectNoLoss(queue)
		}
	}
}
