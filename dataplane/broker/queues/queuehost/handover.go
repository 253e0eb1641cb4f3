package queuehost

import (
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/mastership"
)

// A move of a master must not lose deliveries that are still on their way to the consumers' nodes. With automatic acknowledgement the queue
// has already removed those messages, so the next master could not deliver them again. This file makes the old master wait for them before
// it gives the queue away. A restart is a handover of a master to itself, by which an altered queue takes on its new options.

// receiptTimeout is how long a move of the master is postponed while deliveries with automatic acknowledgement are in flight. After that
// the move is abandoned. For other deliveries the move waits only for Host.moveTimeout and then goes on, since the next master redelivers
// them.
const receiptTimeout = 30 * time.Second

// handover is the first part of a planned move of a queue's master to another node. The master stops the queue, and waits for a receipt
// from each node, which confirms that the node has received all deliveries so far (see queue.Process.BeginHandover). It also waits for the
// answers to its dead letters (see letters.mayBeOnALink).
type handover struct {
	to           string // the node that is to get the master, or ""; this node itself for a restart
	nodeStopping bool   // The node is stopping, so the queue does not serve here again, whether its master moves or not.
	epoch        uint64 // the master's term that the move ends
	began        time.Time
	asked        time.Time // when the publishes were stopped; zero while the move is postponed
	// atRisk is set while the node is stopping and the master still waits for the receipts of deliveries with automatic acknowledgement,
	// which the stop would lose. Any goroutine may read it.
	atRisk atomic.Bool
	// abandoned says why the last move was given up, abandonedTo names its target, and abandonedEpoch its epoch.
	abandoned, abandonedTo string
	abandonedEpoch         uint64
}

func (h *handover) underWay() bool { return h.to != "" || h.nodeStopping }

// begin starts a planned move to a node, by stopping the queue and asking for receipts. The error is that of a move that has
// failed at once.
func (m *moves) begin(to string) error {
	c, h := m.c, &m.handover
	if to != c.host.cfg.Self.Name && c.endsWithMove() {
		c.log.Warn("the move cancels all consumers of this auto-delete queue, so the queue will be deleted with its messages",
			"peer", to, "messages", c.store.Stats().Messages)
	}
	h.to, h.epoch, h.began, h.abandoned = to, c.q.Epoch, time.Now(), ""
	return m.askForReceipts()
}

// askForReceipts stops the queue, and asks each node to confirm that it has received the deliveries so far.
func (m *moves) askForReceipts() error {
	m.handover.asked = time.Now()
	m.c.process.BeginHandover()
	return m.advance()
}

// advance is called after each batch of events, and completes the move once the receipts and the answers to dead letters are there or
// overdue. While deliveries with automatic acknowledgement are unconfirmed, it postpones the move and lets the queue serve; after
// receiptTimeout it gives the move up. The error is the cause for which the move was given up.
func (m *moves) advance() error {
	c, h := m.c, &m.handover
	if !h.underWay() {
		return nil
	}
	if !c.isActingMaster() || c.q.Epoch != h.epoch { // the term has ended
		m.endHandover()
	}
	postponed, paused := h.asked.IsZero(), time.Since(h.asked) // paused is how long the queue has been stopped
	if h.nodeStopping || (h.to != "" && !postponed) {
		c.process.BeginHandover() // again, since the process may have restarted its term
	}
	// missing names the nodes that owe a receipt, and atRisk those among them that were sent deliveries with automatic acknowledgement.
	missing, atRisk := c.process.MissingReceipts()
	if h.nodeStopping {
		h.atRisk.Store(len(atRisk) > 0 && m.expectsReceipts())
	}
	if h.to == "" {
		return nil
	}
	awaitsLetters := h.to != c.host.cfg.Self.Name && c.letters.mayBeOnALink() // after a restart, the repeats follow on the same link
	switch usual := c.host.moveTimeout(); {
	case postponed && !c.process.AwaitsPausedNode(): // the late receipts have come, so the queue is stopped again
		return m.askForReceipts()
	case !postponed && (len(missing) > 0 || awaitsLetters) && paused < usual: // the receipts and answers are not overdue yet
		c.after(taskHandover, usual-paused, onlyWake)
		return nil
	case !postponed && len(atRisk) == 0: // the move loses no message, even if receipts are missing
		return m.complete()
	case time.Since(h.began) < receiptTimeout: // the move is postponed, or goes on waiting
		if !postponed && !h.nodeStopping {
			h.asked = time.Time{}
			c.process.PostponeHandover()
			c.after(taskHandover, receiptTimeout-time.Since(h.began), onlyWake)
		}
		return nil
	}
	return m.abandon(fmt.Errorf("deliveries with automatic acknowledgement have not reached %s within %v, and a move would lose them; "+
		"try again when the links are less busy, or stop those consumers first",
		strings.Join(atRisk, ", "), receiptTimeout))
}

// expectsReceipts reports whether the master has asked for receipts, or can do so. Without its leases it sends nothing to the nodes.
func (m *moves) expectsReceipts() bool {
	c := m.c
	return c.isActingMaster() && (c.leases.held() || c.process.AwaitsPausedNode())
}

// complete ends the master's term and starts the timer of the transfer. If the target can no longer take the queue, the move is
// given up.
func (m *moves) complete() error {
	c := m.c
	if m.handover.to == c.host.cfg.Self.Name {
		m.restart()
		return nil
	}
	target, err := mastership.MoveTarget(c.q, m.handover.to)
	if err == nil {
		err = c.process.CompleteHandover()
	}
	if err == nil {
		err = c.replica.HandOver(mastership.RingMember(target))
	}
	if err != nil {
		return m.abandon(err)
	}
	m.endHandover()
	m.awaitCommit(true)
	return nil
}

// restart completes the handover of a master to itself, with which an altered queue changes the options of its process.
func (m *moves) restart() {
	c := m.c
	m.endHandover()
	_ = c.process.Restart() // the next Flush returns the error, too
	c.letters.forget()
	m.scheduleReview(0)
}

// abandon gives the move up, lets the master go on in its term, and keeps the cause for operators. It returns the cause.
func (m *moves) abandon(cause error) error {
	c, h := m.c, &m.handover
	c.log.Warn("gave up the move of the master", "peer", h.to, "epoch", c.q.Epoch, "error", cause)
	if !h.nodeStopping {
		c.process.CancelHandover()
	}
	h.abandoned, h.abandonedTo, h.abandonedEpoch = cause.Error(), h.to, c.q.Epoch
	m.endHandover()
	m.scheduleReview(time.Second)
	return cause
}

func (m *moves) endHandover() {
	m.handover.to = ""
	m.c.cancel(taskHandover)
}

// whyAbandoned returns why a move was given up in the master's current term. It returns "" if none was, or if another move has begun since.
func (m *moves) whyAbandoned() string {
	if h := &m.handover; h.abandonedEpoch == m.c.q.Epoch {
		return h.abandoned
	}
	return ""
}

// endsWithMove reports whether a move of the master would delete the queue.
func (c *queueCopy) endsWithMove() bool { return c.process.EndsWithMove(declare.CancelsOnFailover) }
