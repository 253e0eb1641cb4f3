package quarantine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"warren/dataplane/broker/cluster/proposer"
	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/dataplane/mirror"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/store"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// A set is a group of quarantined messages that a copy of a queue on this node has set aside. A set is "owed" if its queue may lack its
// messages. The node gives such a set back to its queue without an operator (docs/design/recovery.md, Diverged copies).

const (
	// longestPause is the longest time between two attempts to give a set back that has to wait.
	longestPause = 15 * time.Second
	// expiryInterval is how often the node checks for expired sets.
	expiryInterval = time.Hour
)

// errWaits means that a set cannot be given back yet, for a temporary reason.
var errWaits = errors.New("the set has to wait")

// errAdvanced is errWaits after an attempt that has given some messages back. Consumers are probably making room, so the next attempt
// follows soon.
var errAdvanced = fmt.Errorf("%w for more room", errWaits)

// resumption is what an attempt to give a set back leaves for the next attempt.
type resumption struct {
	reader   *store.QuarantineReader // the closed reader of an attempt that has paused for room, or nil
	next     messageSize             // of the message at which that attempt has paused
	reported bool                    // a pause for disk space or memory has been logged
}

// lacksRoom reports whether an error means that the queue is full, or that one of its nodes is.
func lacksRoom(err error) bool {
	_, full := errors.AsType[*fullError](err)
	_, short := errors.AsType[*shortageError](err)
	return full || short
}

// Wake makes Run check the sets again. It does not wait.
func (s *Salvager) Wake() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// Run gives the owed sets back to their queues, and deletes the sets that have expired, until ctx ends.
func (s *Salvager) Run(ctx context.Context) {
	first := retry.Backoff{First: 250 * time.Millisecond, Max: longestPause}
	s.cfg.Store.ExpireQuarantineSets(s.expires)
	for backoff := first; ctx.Err() == nil; {
		pause := expiryInterval
		again, advanced := s.giveAllBack(ctx)
		if advanced {
			backoff = first
		}
		if again {
			pause = backoff.Next()
		}
		select {
		case <-time.After(pause):
			if pause >= longestPause {
				s.cfg.Store.ExpireQuarantineSets(s.expires)
			}
		case <-s.wake:
			backoff = first
		case <-ctx.Done():
		}
	}
}

// expires reports whether a set may be deleted after seven days. A set is never deleted if it may hold confirmed messages that an existing
// queue lacks.
func (s *Salvager) expires(set *store.QuarantineSet) bool {
	s.name(set) // fills in the queue's name if the set lacks it
	_, exists := s.queueThatMayLack(set)
	// With either of these reasons, the queue lacks nothing: the messages were never confirmed, or the queue has lost none.
	return !exists || set.Why == mirror.WhyUnconfirmed || set.Why == mirror.WhyIncomparable
}

// queueThatMayLack returns the queue of a set, and whether it exists and may lack the set's messages. An exchange's history queue lacks
// nothing, since it only repeats the newest messages of other queues.
func (s *Salvager) queueThatMayLack(set *store.QuarantineSet) (*state.Queue, bool) {
	q, exists := s.queueOf(set)
	return q, exists && !state.IsHistoryQueue(q.Name)
}

// IsAutoGivenBack reports whether the node gives a set back without an operator.
func (s *Salvager) IsAutoGivenBack(set *store.QuarantineSet) bool {
	q, exists := s.queueThatMayLack(set)
	if set.GiveBack == nil || !exists {
		return false
	}
	// An operator may have published the whole set to its queue, and kept it.
	finished := set.Target == queueTarget(set.Label.Name, set.VHost) && set.Published >= set.Messages
	return q.Type != state.Stream && !q.IsTable() && !finished
}

// giveAllBack makes one attempt for each owed set. It reports whether any set is left that needs another, and whether such a set has advanced.
func (s *Salvager) giveAllBack(ctx context.Context) (again, advanced bool) {
	sets, err := s.Sets()
	maps.DeleteFunc(s.begun, func(name string, _ *resumption) bool { // an operator may have salvaged the set, or deleted its queue
		return !slices.ContainsFunc(sets, func(set store.QuarantineSet) bool { return set.Name == name && s.IsAutoGivenBack(&set) })
	})
	for i := range sets {
		if failed := s.giveBack(ctx, &sets[i]); errors.Is(failed, errWaits) {
			again, advanced = true, advanced || errors.Is(failed, errAdvanced)
		} else {
			err = errors.Join(err, failed)
		}
	}
	if err != nil && ctx.Err() == nil {
		s.cfg.Log.Warn("could not give quarantined messages back to their queue; trying again", "error", err)
	}
	return again || err != nil, advanced
}

// giveBack counts an owed set's messages as in doubt, and publishes them to their queue. Streams and MQTT's tables cannot append old
// messages, so their sets are left to the operator. It returns errWaits if the set has to wait.
func (s *Salvager) giveBack(ctx context.Context, set *store.QuarantineSet) error {
	q, exists := s.queueThatMayLack(set)
	if set.GiveBack == nil || !exists {
		return nil
	}
	up, ok := s.cfg.Present()
	if !ok {
		return proposer.ErrNotUp
	}
	// The queue's record counts the set's messages as in doubt, once, until they are published.
	end := state.LateEnd{Epoch: set.GiveBack.Since, Messages: uint64(set.GiveBack.Messages)}
	if !q.HasCounted(end) {
		if _, err := s.cfg.Propose(ctx, &state.CountLateEnd{Queue: q.ID, End: end}); err != nil {
			return err
		}
	}
	// Of a damaged set, the readable messages have been given back already.
	if !s.IsAutoGivenBack(set) || s.damaged[set.Name] {
		return nil
	}
	resume := s.begun[set.Name]
	if resume == nil {
		resume = &resumption{next: messageSize{body: 1}}
		s.begun[set.Name] = resume
	}
	published := 0
	err := s.checkQueueAccepts(ctx, q, resume)
	if err == nil {
		claim := state.GiveBack{Queue: q.ID, GiveBackNode: state.NodeIncarnation{Node: s.cfg.Self, Incarnation: up.Number}}
		published, err = s.publishAsGiver(ctx, Request{Set: set.Name, owedTo: set.Queue, resume: resume}, set.Path, claim)
	}
	if short, is := errors.AsType[*shortageError](err); is && !resume.reported {
		resume.reported = true
		s.cfg.Log.Warn("quarantined messages wait for room on a node; they return as consumers make room", "queue", q.Name, "vhost", q.Vhost,
			"set", set.Path, "peer", short.node, "short_of", string(short.lacks))
	}
	switch {
	case err == nil:
		delete(s.begun, set.Name)
	case lacksRoom(err) && published > 0:
		return errAdvanced
	case lacksRoom(err), errors.Is(err, backingqueue.ErrOpen):
		return errWaits
	}
	return err
}

// checkQueueAccepts returns errWaits or a *shortageError if a queue cannot take the next message of a set now. The check saves reading the
// set and changing the metadata in vain, and keeps one queue from holding up the sets of the others.
func (s *Salvager) checkQueueAccepts(ctx context.Context, q *state.Queue, resume *resumption) error {
	if q.Status != state.QueueRunning || !q.HasMinCopies() {
		return errWaits
	}
	if resume.reader != nil {
		if err := s.cfg.checkSpace(ctx, q, resume.next.stored, len(resume.reader.Damage) == 0); err != nil {
			return err
		}
	}
	if s.cfg.Room == nil || state.IsHoldingQueue(q.Name) {
		return nil
	}
	room, err := s.cfg.Room(ctx, q)
	if err == nil && !room.Take(resume.next.body) {
		return errWaits
	}
	return err
}

// publishAsGiver publishes an owed set while the queue's record names this node as the giver. Other nodes may have the same
// messages, and wait meanwhile.
func (s *Salvager) publishAsGiver(ctx context.Context, r Request, path string, claim state.GiveBack) (published int, err error) {
	if _, err := s.cfg.Propose(ctx, &claim); errors.Is(err, state.ErrInUse) {
		return 0, errWaits
	} else if err != nil {
		return 0, err
	}
	out, err := s.Publish(ctx, r)
	if err == nil && out.Damage != "" {
		s.damaged[r.Set] = true
		s.cfg.Log.Error("some quarantined messages cannot be read, and were not given back; their set is kept", "set", path, "detail", out.Damage)
	}
	release := claim
	release.Done = true
	for backoff := (retry.Backoff{First: time.Second, Max: longestPause}); ; { // the other nodes wait until this has succeeded
		_, releasing := s.cfg.Propose(ctx, &release)
		if _, refused := errors.AsType[*state.Error](releasing); releasing == nil || refused || !retry.Sleep(ctx, backoff.Next()) {
			return out.Published, err
		}
	}
}

// prepareGiveBack returns a message of an owed set in the form in which it is given back, and its queue. It returns no queue if the message has
// been purged, or if another node has given it back.
func (p *publisher) prepareGiveBack(e *backingqueue.Entry) (m message.Message, queues []*state.Queue, err error) {
	q, exists := p.cfg.Queue(p.to.owedTo)
	if !exists {
		return m, nil, errWaits
	}
	if q.IsReturnedOrPurged(p.aside.Set.GiveBack.EpochOf(e.Seq), e.Seq) {
		return m, nil, nil
	}
	m, err = property.AsGivenBack(&e.Message, p.salvageHeader(e))
	return m, []*state.Queue{q}, err
}

// lostSinceProgress reports whether the queue of an owed set has had a promotion with loss since the set's progress began, and returns the
// epoch of that promotion. The queue may then lack the messages that the set counts as given back, also if an operator continues the set.
func (p *publisher) lostSinceProgress() (epoch uint64, lost bool) {
	set := &p.aside.Set
	q, exists := p.cfg.Queue(set.Queue)
	if set.GiveBack == nil || !exists || p.target != queueTarget(q.Name, q.Vhost) {
		return 0, false
	}
	return q.LastLossEpoch, q.LastLossEpoch > max(set.LossEpoch, set.GiveBack.Since)
}

// noteGivenBack records in the metadata which messages of an owed set the queue has confirmed.
func (p *publisher) noteGivenBack(ctx context.Context, confirmed []pending) error {
	if p.to.owedTo == 0 { // an operator salvages the set
		return nil
	}
	note := &state.GiveBack{Queue: uint64(p.to.owedTo), GiveBackNode: state.NodeIncarnation{Node: p.cfg.Self, Incarnation: p.up.Number}}
	for _, one := range confirmed {
		if epoch := p.aside.Set.GiveBack.EpochOf(one.position); one.seq != 0 && epoch != 0 { // seq is 0 for a skipped message
			note.Spans = state.JoinSpans(note.Spans, state.Span{Epoch: epoch, First: one.position, Last: one.position})
		}
	}
	if len(note.Spans) == 0 {
		return nil
	}
	_, err := p.cfg.Propose(ctx, note)
	return err
}
