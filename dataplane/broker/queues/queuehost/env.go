package queuehost

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"time"

	"warren/dataplane/base/logs/logcategory"
	"warren/dataplane/gm"
	"warren/dataplane/link"
	"warren/dataplane/mirror"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/store"
	"warren/metadata/state"
)

// env implements mirror.Env, the services that the replica of a queue's copy needs from its node. Its methods are called on the goroutine
// of the copy's actor.
type env struct{ c *queueCopy }

var _ mirror.Env = env{}

// JoinRing implements mirror.Env.
func (e env) JoinRing(self gm.Member) (mirror.Ring, error) {
	cfg := e.c.host.cfg.RingLimits
	cfg.Self = self
	m, err := e.c.host.cfg.Rings.Join(e.c.actor, uint64(e.c.id), cfg)
	if err != nil {
		return nil, err
	}
	e.c.ring, e.c.defects.ofRing = m, 0 // no defect of the new ring has been reported yet
	return m, nil
}

// Propose implements mirror.Env. A failure or a refusal is reported to the replica after retryPause.
func (e env) Propose(cmd state.Command) {
	c := e.c
	c.submit(cmd, func(err error) {
		if err == nil {
			return
		}
		if !errors.Is(err, state.ErrStale) {
			c.log.Warn("could not update the queue's metadata", "command", fmt.Sprintf("%T", cmd), "error", err)
		}
		time.AfterFunc(retryPause, func() {
			c.do(func() error {
				if c.replica == nil {
					return nil
				}
				return c.replica.ProposalFailed(cmd)
			})
		})
	})
}

// LeasesHeld implements mirror.Env.
func (e env) LeasesHeld() bool { return e.c.leases.held() }

// IncarnationUp implements mirror.Env.
func (e env) IncarnationUp(node string, incarnation uint64) bool {
	return e.c.host.incarnationUp(node, incarnation)
}

// SendSync implements mirror.Env. It cuts the message into frames of at most FrameBytes, each of which says whether another
// follows. It notes when the link is full, so that the synchronisation pauses.
func (e env) SendSync(to gm.Member, head, rest []byte) bool {
	peers := e.c.host.cfg.Peers
	info, ok := peers.Peer(to.Node)
	if !ok || info.ID.Incarnation != to.Incarnation {
		return false
	}
	limits := &e.c.host.cfg.MirrorLimits
	for first := true; first || len(head)+len(rest) > 0; first = false {
		h := head[:min(len(head), limits.FrameBytes)]
		r := rest[:min(len(rest), limits.FrameBytes-len(h))]
		head, rest = head[len(h):], rest[len(r):]
		more := byte(0)
		// NoteReached returns its condition, and lets the simulation note that the limit was reached.
		if limits.NoteReached("FrameBytes", len(head)+len(rest) > 0) {
			more = 1
		}
		name := append(binary.AppendUvarint(make([]byte, 0, 11), uint64(e.c.id)), more) // the frame's prefix: the queue's ID and the flag more
		room, err := peers.Queue(info.ID, link.Flow{Queue: uint64(e.c.id), Lane: LaneSync}, FrameSync, name, h, r)
		if err != nil {
			return false
		}
		if room <= 0 {
			e.c.transfers.markLinkFull(protocol.NodeID{Name: to.Node, Incarnation: to.Incarnation})
		}
	}
	peers.Flush(info.ID)
	return true
}

// SetAside implements mirror.Env.
func (e env) SetAside(about mirror.Quarantine) (backingqueue.Queue, error) {
	c := e.c
	if err := c.store.Close(); err != nil {
		return nil, fmt.Errorf("close a copy to set it aside: %w", err)
	}
	label := e.label(about)
	path, err := c.host.cfg.Store.SetAsideAs(c.id, label)
	if err != nil {
		return nil, fmt.Errorf("set a copy aside: %w", err)
	}
	c.log.Warn("content of this copy set aside", "reason", about.Why, "path", path)
	e.requestGiveBack(label)
	if _, err := c.openStore(); err != nil {
		return nil, err
	}
	return c.store, nil
}

// SetAsidePart implements mirror.Env.
func (e env) SetAsidePart(about mirror.Quarantine, entries iter.Seq2[backingqueue.Entry, error]) error {
	label := e.label(about)
	path, err := e.c.host.cfg.Store.SetPartAside(e.c.id, label, entries)
	if err != nil {
		return err
	}
	e.c.log.Warn("part of this copy set aside", "reason", about.Why, "path", path)
	e.requestGiveBack(label)
	return nil
}

// label returns the description that is stored with the messages that a copy quarantines.
func (e env) label(about mirror.Quarantine) store.Label {
	label := store.Label{VHost: e.c.q.Vhost, Name: e.c.q.Name, Why: about.Why}
	if about.GiveBack != nil {
		label.GiveBack = &store.GiveBackInfo{Since: about.GiveBack.Since, Messages: about.Messages}
		for _, s := range about.GiveBack.Epochs {
			label.GiveBack.Epochs = append(label.GiveBack.Epochs, store.EpochStart{Epoch: s.Epoch, First: s.First})
		}
	}
	return label
}

// requestGiveBack acts if newly quarantined messages are ones that their queue may lack (label.GiveBack is set). It publishes an event for
// operators, and asks the node to return the messages to the queue.
func (e env) requestGiveBack(label store.Label) {
	cfg := &e.c.host.cfg
	if label.GiveBack == nil {
		return
	}
	if cfg.Event != nil {
		cfg.Event("queue.messages.doubted", "name", label.Name, "vhost", label.VHost, "node", cfg.Self.Name, "messages", int64(label.GiveBack.Messages))
	}
	if cfg.GiveBack != nil {
		cfg.GiveBack()
	}
}

// BecameMaster implements mirror.Env. It starts the queue process as master. The process flags messages as redelivered if an earlier master may
// have delivered them without this copy's knowledge.
func (e env) BecameMaster(t mirror.Term) queue.Events {
	c := e.c
	c.master.Store(true)
	c.mayRememberLetters.Store(true) // so the sweeper of dead letters must ask this copy
	c.letters.forget()               // drops the dead letters that an earlier term had in flight
	c.check(c.process.Promote(c.replica.Backing(), t.Epoch, t.New))
	// MarkPossiblyDelivered flags both the messages that this copy holds and those that nodes publish again. MarkRepeatsPossiblyDelivered
	// flags only the latter.
	if held, repeated := c.unseen.Begin(t); held {
		c.check(c.process.MarkPossiblyDelivered())
	} else if repeated {
		c.process.MarkRepeatsPossiblyDelivered()
	}
	// After a planned move, consumers catch up with the publishes that the move has held back. A move's timeout that is still pending means
	// that this master's own move was cancelled, so that it takes the queue back.
	if takenBack := c.pending(taskMoveTimeout); t.HandedOver || takenBack {
		c.process.CatchUp()
	}
	c.moves.scheduleReview(0) // reviews the queue's placement at once
	return c.process
}

// Resigned implements mirror.Env. During a planned move the process is only suspended, since the move may be cancelled.
func (e env) Resigned(r mirror.Resignation) {
	c := e.c
	if r == mirror.Suspended {
		c.process.Suspend()
		c.letters.forget()
		return
	}
	c.master.Store(false)
	c.resign()
}

// Report implements mirror.Env. It logs the replica's event, and passes losses on to operators.
func (e env) Report(ev mirror.Event) {
	log := e.c.log.With("epoch", ev.Epoch, "view", ev.View, logcategory.Mirroring.Attr())
	switch ev.Kind {
	case mirror.Promoted:
		log.Info("this node's copy is master", "messages", ev.Messages)
	case mirror.PromotedWithLoss:
		log.Error("this node's copy was promoted without being synchronised", "messages_lost", lossText(ev.Messages), "detail", ev.Detail)
		e.lost(ev)
	case mirror.MasterStopped:
		log.Info("this node's copy is no longer master", "successor", ev.Member.Node)
	case mirror.Discarded:
		log.Info("outdated messages of this copy dropped; the master has the queue", "messages", ev.Messages)
	case mirror.SetAside:
		log.Warn("messages set aside: they may exist nowhere else", "messages", ev.Messages, "detail", ev.Detail)
	case mirror.BaselineKnown:
		log.Info("this node's copy follows the master", "messages_missing", ev.Messages)
	case mirror.Defect:
		e.c.reportDefects(1, ev.Detail)
	case mirror.SyncStarted:
		log.Info("synchronisation started", "peer", ev.Member.Node, "messages", ev.Messages)
	case mirror.SyncDone:
		log.Info("synchronisation complete", "peer", ev.Member.Node, "messages_sent", ev.Messages, "detail", ev.Detail)
	case mirror.SyncCancelled:
		log.Warn("synchronisation cancelled", "messages_sent", ev.Messages)
	case mirror.SyncInterrupted:
		log.Warn("synchronisation interrupted; the mirror is tried again later", "peer", ev.Member.Node, "detail", ev.Detail)
	case mirror.Lost:
		log.Error("messages lost: this node's disk cannot read them, and no other copy has them", "messages_lost", ev.Messages, "detail", ev.Detail)
		e.lost(ev)
	case mirror.LostMessagesRecovered:
		log.Info("lost messages found in another copy", "peer", ev.Member.Node, "messages", ev.Messages)
	case mirror.WasExpelled:
		log.Info("this node's copy left the view", "detail", ev.Detail)
	}
}

// lost publishes the event that messages are lost. If their number is unknown, the field messages is -1, and at_least counts the known
// losses.
func (e env) lost(ev mirror.Event) {
	e.c.damage.lostAt = time.Now()
	fields := []any{"name", e.c.q.Name, "vhost", e.c.q.Vhost, "node", e.c.host.cfg.Self.Name, "messages", int64(ev.Messages)}
	if ev.Messages < 0 {
		fields = append(fields, "at_least", int64(ev.AtLeast))
	}
	if tell := e.c.host.cfg.Event; tell != nil {
		tell("queue.messages.lost", fields...)
	}
}

// lossText returns a number of lost messages for the log, where a negative number means "unknown".
func lossText(n int) any {
	if n < 0 {
		return "unknown"
	}
	return n
}

// onDurable is called by the store's goroutine when its watermark has moved. The flag durable keeps a second evDurable out of the mailbox.
func (e env) onDurable(backingqueue.LSN) {
	if !e.c.durable.Swap(true) {
		e.c.post(evDurable{})
	}
}
