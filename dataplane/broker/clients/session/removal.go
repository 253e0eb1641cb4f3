package session

import (
	"context"
	"errors"
	"time"

	"warren/dataplane/broker/cluster/removals"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/contents"
	"warren/dataplane/broker/queues/queueproxy"
	"warren/dataplane/door"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// This file purges and deletes queues, for clients and for operators, and records the messages that they remove.

// ownQueueWait is how long the deletion of an exchange waits for the master of the exchange's own queue to count its messages.
const ownQueueWait = 2 * time.Second

// Deletion is a request to delete a queue.
type Deletion struct {
	By                removals.Actor
	IfUnused, IfEmpty bool
	// Permanent destroys the queue at once, so that it cannot be undeleted.
	Permanent bool

	byApplication bool        // neither an operator's tool nor the HTTP API has asked
	owner         state.Owner // the client's connection; zero for an operator, who may also delete exclusive queues
}

// mayBeMistake reports whether the deleted queue should be kept for a while, so that an operator can undelete it. Applications delete their
// empty queues as a matter of routine.
func (d Deletion) mayBeMistake(count removals.Count) bool {
	routine := d.byApplication && count == removals.Count{}
	return !d.Permanent && !routine
}

// completeCount asks the master of q, which has been prepared for the deletion, what its answer has left open: how many of the counted
// messages are transient, and whether it has lost messages that an absent copy may still bring back.
func (s *Service) completeCount(ctx context.Context, q *state.Queue, count *removals.Count) {
	hasAbsentCopy := len(contents.SourcesOf(q, nil).Unsearched) > 0 && !count.Incomplete
	isSurelyEmpty := count.Messages == 0 && !hasAbsentCopy
	if s.cfg.DeletionRecord == nil || !q.CanBeUndeleted() || isSurelyEmpty {
		return
	}
	exact := s.cfg.Count(ctx, []*state.Queue{q})
	count.Transient = exact.Transient
	count.Incomplete = count.Incomplete || (hasAbsentCopy && exact.Incomplete)
}

// keep returns the description with which the deletion of q is kept, or nil.
func (s *Service) keep(q *state.Queue, removal *removals.Removal) *state.Deletion {
	if s.cfg.DeletionRecord == nil {
		return nil
	}
	return s.cfg.DeletionRecord(q, removal)
}

// actor names the session's user for the record of a removal.
func (s *Session) actor() removals.Actor { return removals.User(s.info.User) }

// PurgeQueue drops a queue's ready messages for an operator and returns how many.
func (s *Service) PurgeQueue(ctx context.Context, q *state.Queue, by removals.Actor) (uint64, error) {
	c := s.cfg.Queues.NewInternalChannel(nil)
	defer c.Close(ctx)
	return s.purge(ctx, c, q, by)
}

// purge drops the ready messages of q through the channel c, and returns their number. It refuses a stream and a protected queue.
func (s *Service) purge(ctx context.Context, c *queueproxy.Channel, q *state.Queue, by removals.Actor) (uint64, error) {
	if err := declare.NotForStreams("queue.purge", q); err != nil {
		return 0, err
	}
	if q.Protected {
		return 0, door.Errorf(door.PreconditionFailed, "cannot purge queue '%s' in vhost '%s': %s", q.Name, q.Vhost, state.ProtectedQueueText)
	}
	n, err := c.Purge(ctx, s.proxy(q))
	if err == nil || ctx.Err() != nil { // the master may carry out a purge whose caller has given up
		// A purge is repeated at a new master, which does not know how many messages the old one has removed.
		count := removals.Count{Messages: n, Incomplete: err != nil || s.hasNewMaster(q)}
		s.cfg.Removals.Record(removals.Removal{Kind: removals.Purged, VHost: q.Vhost, Queue: q.Name, By: by, Count: count, Unconfirmed: err != nil})
	}
	return n, callError(q, err)
}

// hasNewMaster reports whether a copy of the queue was promoted since the record q was read.
func (s *Service) hasNewMaster(q *state.Queue) (promoted bool) {
	s.cfg.Node.View(func(st *state.State) {
		now, exists := st.QueueByID(q.ID)
		promoted = exists && now.Epoch != q.Epoch
	})
	return promoted
}

// DeleteQueue deletes a queue for an operator, and returns how many ready messages it had. Those of a queue that is down are not counted.
// Errors: protocol.ErrInUse (IfUnused), protocol.ErrNotEmpty (IfEmpty), or the *door.Error that a client would get.
func (s *Service) DeleteQueue(ctx context.Context, q *state.Queue, d Deletion) (messages uint64, counted bool, err error) {
	c := s.cfg.Queues.NewInternalChannel(nil)
	defer c.Close(ctx)
	return s.deleteQueue(ctx, c, q, d)
}

// deleteQueue deletes a queue, and returns how many ready messages it had, if a master could count them. The master checks the
// conditions, and takes no more messages while the metadata decide. A queue that is down can be deleted too, but not with IfEmpty,
// since nobody can check that. IfEmpty also fails while another copy may still bring lost messages back.
func (s *Service) deleteQueue(ctx context.Context, c *queueproxy.Channel, q *state.Queue, d Deletion) (messages uint64, counted bool, err error) {
	if d.IfEmpty && (len(q.Members) > 1 || len(q.LateCopies) > 0 || q.LateMessages() > 0) && q.Status != state.QueueDown {
		// Depth waits for a master, which knows whether messages are missing
		if ready, _, err := c.Depth(ctx, s.proxy(q)); err == nil && ready == 0 {
			if err := s.refuseIfIncomplete(ctx, q); err != nil {
				return 0, false, err
			}
		}
	}
	var held queueproxy.Contents
	prepared := false
	if q.Status != state.QueueDown {
		held, err = c.PrepareDelete(ctx, s.proxy(q), d.IfUnused, d.IfEmpty)
		if err != nil && !errors.Is(err, protocol.ErrDown) {
			return 0, false, err
		}
		prepared = err == nil
	}
	if !prepared && d.IfEmpty {
		return 0, false, door.Errorf(door.PreconditionFailed,
			"queue '%s' in vhost '%s' is down: cannot check whether it is empty", q.Name, q.Vhost)
	}
	end, removal := state.DeleteQueue{Owner: d.owner, Permanent: d.Permanent}, queueDeletion(q, d.By, countOf(q, held, prepared))
	if d.By == removals.Broker { // of the broker's own clients, only shovels and federation links delete queues
		removal.Cause = state.CauseJobRemoved
	}
	s.completeCount(ctx, q, &removal.Count)
	if d.mayBeMistake(removal.Count) {
		end.Keep = s.keep(q, &removal)
	}
	err = s.proposeDeletion(ctx, c, q, end, prepared)
	s.cfg.Removals.RecordOutcome(removal, err)
	return held.Ready, prepared, deletionRefusal(err)
}

// DeleteExpired deletes a queue whose master has found it unused, and returns how many ready messages the queue held.
// Error: protocol.ErrInUse if it has been used since.
func (s *Service) DeleteExpired(ctx context.Context, q *state.Queue) (messages uint64, err error) {
	c := s.cfg.Queues.NewInternalChannel(nil)
	defer c.Close(ctx)
	held, err := c.PrepareExpiry(ctx, s.proxy(q))
	if err != nil {
		return 0, err
	}
	removal := queueDeletion(q, removals.Broker, countOf(q, held, true))
	removal.Kind, removal.Cause = removals.QueueExpired, state.CauseExpired
	s.completeCount(ctx, q, &removal.Count)
	err = s.proposeDeletion(ctx, c, q, state.DeleteQueue{Expired: true, Keep: s.keep(q, &removal)}, true)
	if err == nil {
		s.cfg.Removals.Record(removal)
	}
	return held.Ready, deletionRefusal(err)
}

// proposeDeletion removes q from the metadata, and returns the error of Node.Propose. If the proposal fails and the master was prepared
// for the deletion, the master is told to go on.
func (s *Service) proposeDeletion(ctx context.Context, c *queueproxy.Channel, q *state.Queue, end state.DeleteQueue, prepared bool) error {
	at := s.proxy(q)
	end.Vhost, end.Name, end.ID = q.Vhost, q.Name, q.ID
	_, err := s.cfg.Node.Propose(ctx, &end)
	if err != nil && prepared {
		c.AbortDelete(at)
	}
	return err
}

// deletionRefusal converts the error of a proposed deletion for a client. That the object is gone already is no error.
func deletionRefusal(err error) error {
	if errors.Is(err, state.ErrNotFound) {
		return nil
	}
	return refusal(err)
}

// DiscardQueue deletes the queue of an MQTT session that its client has ended. The deletion counts as automatic (Expired), and does not
// need the queue's master. The caller must have checked the permissions.
func (s *Session) DiscardQueue(ctx context.Context, q *state.Queue) error {
	cfg := &s.service.cfg
	removal := queueDeletion(q, s.actor(), cfg.Count(ctx, []*state.Queue{q}))
	removal.Cause, removal.Detail = state.CauseSession, "its MQTT session has ended"
	_, err := cfg.Node.Propose(ctx, &state.DeleteQueue{Vhost: q.Vhost, Name: q.Name, ID: q.ID, Expired: true, Keep: s.service.keep(q, &removal)})
	cfg.Removals.RecordOutcome(removal, err)
	return deletionRefusal(err)
}

// DeleteExchange deletes an exchange for an operator. That the exchange is gone already is no error.
func (s *Service) DeleteExchange(ctx context.Context, cmd *state.DeleteExchange, by removals.Actor) error {
	c := s.cfg.Queues.NewInternalChannel(nil)
	defer c.Close(ctx)
	return deletionRefusal(s.deleteExchange(ctx, c, cmd, by, s.cfg.Node.Propose))
}

// proposeFunc commits a command to the metadata.
type proposeFunc func(context.Context, state.Command) (state.Result, error)

// deleteExchange deletes an exchange. The messages in the own queue of a delayed or history exchange go with the exchange, and are
// recorded and kept.
func (s *Service) deleteExchange(ctx context.Context, c *queueproxy.Channel, cmd *state.DeleteExchange, by removals.Actor, propose proposeFunc) error {
	var own *state.Queue
	s.cfg.Node.View(func(st *state.State) {
		if x, exists := st.Exchange(cmd.Vhost, cmd.Name); exists {
			own, _ = st.Queue(x.Vhost, state.OwnQueue(x.Name, x.Type))
		}
	})
	if own == nil {
		_, err := propose(ctx, cmd)
		return err
	}
	at := s.proxy(own)
	counting, cancel := context.WithTimeout(ctx, ownQueueWait)
	held, uncounted := c.PrepareDelete(counting, at, false, false)
	cancel()
	removal := queueDeletion(own, by, countOf(own, held, uncounted == nil))
	removal.Cause, removal.Detail = state.CauseExchange, "its exchange was deleted"
	s.completeCount(ctx, own, &removal.Count)
	cmd.Keep = s.keep(own, &removal)
	_, err := propose(ctx, cmd)
	if err != nil && uncounted == nil {
		c.AbortDelete(at)
	}
	s.cfg.Removals.RecordOutcome(removal, err)
	return err
}

func queueDeletion(q *state.Queue, by removals.Actor, count removals.Count) removals.Removal {
	return removals.Removal{Kind: removals.QueueDeleted, VHost: q.Vhost, Queue: q.Name, By: by, Count: count}
}

// countOf returns how many messages go with a queue. answered says whether the queue's master has reported what it holds. The
// count is incomplete if messages may still return, so such a queue is kept for an undeletion although it looks empty.
func countOf(q *state.Queue, held queueproxy.Contents, answered bool) removals.Count {
	return removals.Count{Messages: held.Ready + held.Unacked, Incomplete: !answered || contents.SourcesOf(q, nil).ExpectMessages()}
}
