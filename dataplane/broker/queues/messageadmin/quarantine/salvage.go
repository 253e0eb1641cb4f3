// Package quarantine publishes quarantined messages again. These are messages that copies of queues on this node had to set aside on disk,
// in groups called sets. An operator can salvage a set. A set whose queue may lack its messages is "owed", and the node gives it back by
// itself.
//
// For example, all nodes of a queue crash, and the queue continues from the first copy that returns. A copy that returns later has further
// messages at its end. It cannot insert them into the running queue, so it sets them aside, and they are published again from there. Until
// then the queue's metadata count these late messages as "in doubt", so that operators see that the queue may lack them.
package quarantine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"warren/dataplane/broker/cluster/proposer"
	"warren/dataplane/broker/queues/queueproxy"
	"warren/dataplane/broker/queues/routing"
	"warren/dataplane/door"
	"warren/dataplane/link"
	"warren/dataplane/mirror"
	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/store"
	"warren/metadata/state"
)

// A batch of at most this many messages or bytes is published, confirmed, and then marked as published. A crash can therefore duplicate at
// most one batch.
const (
	batchCount = 512
	batchBytes = 8 << 20
	// alarmPause is how often a publisher checks whether a resource alarm has ended.
	alarmPause = 100 * time.Millisecond
)

// Request says what to publish again, and where.
type Request struct {
	Set string // the set's name on this node
	// The target is Queue, or Exchange with RoutingKey. If neither is given, it is the set's original queue.
	VHost, Queue, Exchange, RoutingKey string
	Restart                            bool // from the first message, whatever was published before
	Keep                               bool // do not remove the set when all is published
	AllowOverflow                      bool // the messages may push others out of a full queue

	// owedTo is the queue to which the node gives the set back, or 0 if an operator salvages the set. Messages that are given back keep
	// their exchange, routing key and expiry.
	owedTo backingqueue.ID
	// resume carries a give-back from one attempt to the next. It is nil if an operator salvages the set.
	resume *resumption
}

// Result is the outcome of a Request.
type Result struct {
	Published int    // messages published by this call
	Before    int    // messages published by earlier calls
	Kept      bool   // the set is still there
	Damage    string // describes the unreadable parts, which were not published
	VHost     string
	Target    string // a queue or an exchange
}

// Incarnation holds what publishing needs of the node during one period in which it is up.
type Incarnation struct {
	Context context.Context
	Number  uint64
	Routes  *routing.Table
	Proxies *queueproxy.Table
}

// Store has the sets; see store.Store.
type Store interface {
	QuarantineSets() ([]store.QuarantineSet, error)
	OpenQuarantineSet(name string) (*store.QuarantineReader, error)
	ReopenQuarantineSet(earlier *store.QuarantineReader) (*store.QuarantineReader, error)
	ExpireQuarantineSets(expires func(*store.QuarantineSet) bool)
	CanSpare(bytes int64) bool
	CanRelocate(bytes int64) bool
}

// Config of a Salvager.
type Config struct {
	Self  string
	Log   *slog.Logger
	Store Store
	// Queue finds a queue's record.
	Queue func(backingqueue.ID) (*state.Queue, bool)
	// Propose has a command executed. A refusal is an error.
	Propose func(context.Context, state.Command) (state.Result, error)
	// Room, if set, returns how much a queue accepts before it is full, or nil if it has no limit.
	Room func(context.Context, *state.Queue) (*selection.Room, error)
	// Blocked says whether publishers are blocked at present.
	Blocked func() bool
	// BlockedBesidesLocalDisk is Blocked without this node's disk alarm.
	BlockedBesidesLocalDisk func() bool
	// CanSpareMemory says whether this node can use so many more bytes without raising its memory alarm.
	CanSpareMemory func(bytes int64) bool
	// Peers calls the other nodes.
	Peers link.Caller
	// Present returns the present incarnation, false while the node takes no part in its cluster.
	Present func() (Incarnation, bool)
}

// Salvager publishes sets for operators, and gives owed sets back by itself. Its methods may be called from any goroutine.
type Salvager struct {
	cfg  Config
	wake chan struct{}
	// damaged holds the damaged owed sets whose readable messages Run has already given back. Only Run uses it.
	damaged map[string]bool
	// begun holds the give-backs that have begun and not ended, by the name of the set. Only Run uses it.
	begun map[string]*resumption
}

// New makes a Salvager.
func New(cfg Config) *Salvager {
	return &Salvager{cfg: cfg, wake: make(chan struct{}, 1), damaged: map[string]bool{}, begun: map[string]*resumption{}}
}

// Sets are the sets of messages that copies on this node had to set aside, oldest first.
func (s *Salvager) Sets() ([]store.QuarantineSet, error) {
	sets, err := s.cfg.Store.QuarantineSets()
	for i := range sets {
		s.name(&sets[i])
	}
	return sets, err
}

// name fills in the queue's name and virtual host of a set that lacks them, if the queue still exists. A set with a reason but no name
// belongs to a deleted queue, whose ID another queue may have after a reset.
func (s *Salvager) name(set *store.QuarantineSet) {
	if set.Label.Name != "" || set.Why != "" {
		return
	}
	if q, ok := s.cfg.Queue(set.Queue); ok {
		set.VHost, set.Label.Name = q.Vhost, q.Name
	}
}

// Publish publishes a set's messages again, in order, each with a header x-salvaged. It waits until all are confirmed, and removes the set.
// It records its progress every 512 messages, so a later call continues there, and a crash duplicates fewer messages than that. The end of
// ctx has the same effect as a crash. The error says how far Publish came and what to do. Errors: proposer.ErrNotUp, a *door.Error about
// the target, backingqueue.ErrNotFound, ErrOpen.
func (s *Salvager) Publish(ctx context.Context, r Request) (out Result, err error) {
	up, ok := s.cfg.Present()
	if !ok {
		return out, proposer.ErrNotUp
	}
	aside, err := s.open(&r)
	if err != nil {
		return out, err
	}
	defer func() { err = errors.Join(err, aside.Close()) }()
	out.Kept = true
	s.name(&aside.Set)
	if out.Target, err = r.fillDefaults(&aside.Set, up.Routes); err != nil {
		return out, err
	}
	r.chooseStart(aside, out.Target)
	for _, d := range aside.Damage {
		out.Damage += d + "\n"
	}
	p := newPublisher(&s.cfg, up, aside, r, out.Target)
	defer p.close()
	if epoch, lost := p.lostSinceProgress(); lost {
		aside.Restart()
		aside.Set.LossEpoch = epoch
	}
	out.VHost, out.Before = r.VHost, aside.Set.Published
	err = p.run(ctx)
	out.Published = aside.Set.Published - out.Before
	if r.resume != nil && lacksRoom(err) {
		r.resume.reader, r.resume.next = aside, p.next
		return out, err
	}
	log := s.cfg.Log.With("set", aside.Set.Path, "vhost", r.VHost, "target", out.Target, "messages", out.Published)
	if full, is := errors.AsType[*fullError](err); is && full.room.Refuses {
		return out, fmt.Errorf("%w: %d of %d messages are published. Set %s is kept; make room and run the command again",
			full, aside.Set.Published, aside.Set.Messages, r.Set)
	} else if is {
		return out, fmt.Errorf("%w: %d of the %d messages of set %s are published, and the other %d would push others out or be lost. The set is kept; "+
			"make room and run the command again, or add --allow-overflow",
			full, aside.Set.Published, aside.Set.Messages, r.Set, aside.Set.Messages-aside.Set.Published)
	}
	if err != nil {
		log.Warn("salvage interrupted", "error", err)
		return out, fmt.Errorf("republish set %s to %s: %d of %d messages are published (the same command resumes there; "+
			"at most the %d after them may be duplicated): %w", r.Set, out.Target, aside.Set.Published, aside.Set.Messages, batchCount, err)
	}
	log.Info("salvage complete", "kept", r.Keep || out.Damage != "")
	// A damaged set is not removed here, because some of its messages were not published. If such a set was given back automatically, its
	// messages still stop counting as in doubt.
	if r.Keep || (out.Damage != "" && r.owedTo == 0) {
		return out, nil
	}
	if err := s.reduceInDoubtCount(ctx, &aside.Set); err != nil || out.Damage != "" {
		return out, err
	}
	out.Kept = false
	return out, aside.Remove()
}

// open opens the set of a request. A give-back that has paused for room does not read its set again.
func (s *Salvager) open(r *Request) (*store.QuarantineReader, error) {
	if r.resume == nil || r.resume.reader == nil {
		return s.cfg.Store.OpenQuarantineSet(r.Set)
	}
	earlier := r.resume.reader
	r.resume.reader = nil
	return s.cfg.Store.ReopenQuarantineSet(earlier)
}

// queueOf finds the queue of a set. It also compares the name, because after a reset another queue may have the same ID.
func (s *Salvager) queueOf(set *store.QuarantineSet) (*state.Queue, bool) {
	q, exists := s.cfg.Queue(set.Queue)
	return q, exists && q.Vhost == set.VHost && q.Name == set.Label.Name
}

// reduceInDoubtCount subtracts a published set's messages from its queue's count of messages in doubt.
func (s *Salvager) reduceInDoubtCount(ctx context.Context, set *store.QuarantineSet) error {
	q, exists := s.queueOf(set)
	doubted := 0
	switch {
	case set.GiveBack != nil:
		doubted = set.GiveBack.Messages
	case set.Why == mirror.WhyLate: // a set from a release before 0.8.0
		doubted = set.Messages
	}
	if !exists || doubted == 0 || q.LateMessages() == 0 {
		return nil
	}
	if _, err := s.cfg.Propose(ctx, &state.CountLateEnd{Queue: q.ID, Salvaged: uint64(doubted)}); err != nil {
		return fmt.Errorf("all messages of %s are published, but still count as in doubt; run the command again: %w", set.Name, err)
	}
	return nil
}

// chooseStart chooses where in the set to start. If a kept set was published to another target before, for example to inspect it, it starts from
// the beginning; otherwise the set would be removed although this target lacks some of its messages. Any other salvage may continue into
// another target.
func (r *Request) chooseStart(aside *store.QuarantineReader, target string) {
	set := &aside.Set
	if r.RoutingKey != "" {
		target += fmt.Sprintf(" with key '%s'", r.RoutingKey)
	}
	if r.Restart || set.Target != "" && set.Target != target {
		aside.Restart()
	}
	// The target is remembered only for a set that will be kept.
	set.Target = ""
	if r.Keep || len(aside.Damage) > 0 {
		set.Target = target
	}
}

// fillDefaults fills in the request's defaults, and returns a description of the target.
func (r *Request) fillDefaults(set *store.QuarantineSet, routes *routing.Table) (target string, err error) {
	r.VHost = cmp.Or(r.VHost, set.VHost, "/") // the set of a deleted queue has no virtual host
	if r.Exchange != "" {
		return fmt.Sprintf("exchange '%s' in vhost '%s'", r.Exchange, r.VHost), nil
	}
	if r.Queue == "" {
		r.Queue = set.Label.Name
	}
	if r.Queue == "" {
		return "", door.Errorf(door.PreconditionFailed, "the original queue of %s is unknown: name a queue or an exchange", r.Set)
	}
	target = queueTarget(r.Queue, r.VHost)
	if _, ok := routes.Queue(r.VHost, r.Queue); !ok {
		return "", door.Errorf(door.NotFound, "no %s", target)
	}
	return target, nil
}

// queueTarget describes a queue as the target of a salvage.
func queueTarget(name, vhost string) string {
	return fmt.Sprintf("queue '%s' in vhost '%s'", name, vhost)
}
