package messageadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/broker/cluster/removals"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/queue/selection"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// This file carries out orders, which are an operator's requests to move or delete selected messages of a queue. A run is the execution of
// one order. A task is a run in the background, which can be listed, awaited and cancelled.

const (
	// mostRunning is how many tasks of one user, or of the tools, a node runs at once.
	mostRunning = 8
	mostEnded   = 200       // ended tasks are forgotten while the list is longer than this
	keptFor     = time.Hour // how long an ended task is remembered
	// announceAfter is how long a task runs before its beginning is recorded, in case its node dies before it can record the end.
	announceAfter = time.Second
)

var errCancelled = errors.New("cancelled")

// task is a move, deletion or replay that this node is carrying out, or has finished.
type task struct {
	owner  string
	queue  uint64 // 0 for a replay from a name that no queue has
	cancel context.CancelCauseFunc
	done   chan struct{}

	// These fields are guarded by Service.mu.
	status selection.Task
	ended  time.Time
}

// Operator identifies who gives an order. Record writes a move, or the beginning of a long task, to the history. Deleted records the
// outcome of a deletion; the Removal lacks its actor.
type Operator struct {
	Name    string
	Record  func(text string)
	Deleted func(removals.Removal)
}

// prepare validates an order and returns its run. It refuses an order that cannot have any effect.
func (s *Service) prepare(ctx context.Context, o selection.TaskRequest, by Operator) (*run, error) {
	if o.Removed != nil {
		return s.prepareReplay(ctx, o, by)
	}
	q, err := s.open(ctx, o.VHost, o.Queue)
	switch {
	case err != nil:
		return nil, err
	case q.Type == state.Stream:
		return nil, door.Errorf(door.PreconditionFailed, "%s is a stream: its messages can be searched and exported, but not moved or deleted", nameOf(q))
	case state.IsHoldingQueue(q.Name):
		return nil, door.Errorf(door.PreconditionFailed, "%s is the broker's own: its messages cannot be moved or deleted", nameOf(q))
	case o.Destination != nil && o.Destination.To == q.Name:
		return nil, door.Errorf(door.PreconditionFailed, "the messages are in queue '%s' already", q.Name)
	}
	if err := s.refuseAmbiguousSelection(q, &o.Select); err != nil {
		return nil, err
	}
	o.Select = s.selectionForMaster(q, o.Select)
	r, err := s.newRun(o, q, by)
	if err == nil && o.ForGood {
		_, err = authorise(ctx, q.Vhost, q.Name, rights.Configure)
	}
	if err != nil || o.Destination == nil {
		return r, err
	}
	r.status.Verb, r.status.To = "move", o.Destination.To
	if p := rights.FromContext(ctx); p != nil {
		err = r.up.MayPublish(p, q.Vhost, &message.Message{RoutingKey: o.Destination.To})
	}
	if err == nil && o.Destination.To != "" && !o.Destination.AsPublish {
		_, err = s.queue(q.Vhost, o.Destination.To)
	}
	return r, err
}

// newRun returns the run of an order on the messages of q, as a deletion.
func (s *Service) newRun(o selection.TaskRequest, q *state.Queue, by Operator) (r *run, err error) {
	r = &run{
		s: s, order: o, q: q, by: by, began: time.Now(), troubles: map[uint64]*targetTrouble{},
		publishStatus: func(selection.Task) {}, release: func() {},
	}
	r.status = selection.Task{
		Node: s.cfg.Self, VHost: q.Vhost, Queue: q.Name, Verb: "delete", DryRun: o.DryRun, By: by.Name,
		Began: int64(clock.Read(s.cfg.Clock).Real),
		State: selection.Running, Causes: []selection.Cause{},
	}
	r.up, err = s.currentIncarnation()
	return r, err
}

// Do carries out an order while its caller waits. It begins no further step once the duration longest has passed.
func (s *Service) Do(ctx context.Context, o selection.TaskRequest, by Operator, longest time.Duration) (selection.Task, error) {
	r, err := s.prepare(ctx, o, by)
	if err != nil {
		return selection.Task{}, err
	}
	r.until = time.Now().Add(longest)
	err = r.runToEnd(ctx)
	return r.status, err
}

// Start begins an order in the background, where it continues after ctx has ended. It waits for up to wait, within which most tasks end,
// and returns the task's status.
func (s *Service) Start(ctx context.Context, o selection.TaskRequest, by Operator, wait time.Duration) (none selection.Task, _ error) {
	r, err := s.prepare(ctx, o, by)
	if err != nil {
		return none, err
	}
	t, err := s.launch(ctx, r)
	if err != nil {
		r.release()
		return none, err
	}
	return s.await(ctx, []*task{t}, wait)[0], nil
}

// launch registers a run as a task and starts it in the background. It refuses if the owner has mostRunning tasks already.
func (s *Service) launch(ctx context.Context, r *run) (*task, error) {
	t, life := &task{owner: "the tools", queue: r.q.ID, done: make(chan struct{})}, r.up.Context
	if p := rights.FromContext(ctx); p != nil {
		t.owner, life = fmt.Sprintf("user '%s'", p.User().Name), rights.NewContext(life, p)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.pruneAndCountRunning(t.owner) >= mostRunning {
		return nil, door.Errorf(door.ResourceError, "%s runs %d moves, deletions and replays for %s already; wait for one, or cancel it",
			s.cfg.Self, mostRunning, t.owner)
	}
	life, t.cancel = context.WithCancelCause(life)
	r.status.ID = s.newID()
	t.status, s.tasks = r.status, append(s.tasks, t)
	r.publishStatus = func(status selection.Task) {
		s.mu.Lock()
		defer s.mu.Unlock()
		t.status = status
		if status.State != selection.Running {
			t.ended = time.Now()
		}
	}
	r.up.Go(func() {
		defer close(t.done)
		t.cancel(r.runToEnd(life))
	})
	return t, nil
}

// newID returns a task ID that differs from those of this node's earlier runs, and most likely from those of other nodes.
func (s *Service) newID() string {
	s.lastTaskID = max(s.lastTaskID+1, time.Now().UnixMicro())
	return strconv.FormatInt(s.lastTaskID, 36)
}

// pruneAndCountRunning forgets old tasks, and counts the running ones of an owner.
func (s *Service) pruneAndCountRunning(owner string) (running int) {
	surplus := len(s.tasks) - mostEnded
	s.tasks = slices.DeleteFunc(s.tasks, func(t *task) bool {
		if t.ended.IsZero() {
			if t.owner == owner {
				running++
			}
			return false
		}
		surplus--
		return surplus >= 0 || time.Since(t.ended) > keptFor
	})
	return running
}

// Query selects this node's tasks for a queue: the one with this ID, or else all that are not dry runs.
type Query struct {
	VHost, Queue, ID string // with Cancel, the running ones among them are cancelled
	Cancel           bool
	// OnlyPresentQueue leaves out the replays for earlier queues of the name.
	OnlyPresentQueue bool
	// Wait is how long to wait for the tasks to end.
	Wait time.Duration
}

// Tasks answers a query. The caller checks the rights.
func (s *Service) Tasks(ctx context.Context, q Query) []selection.Task {
	now, missing := s.queue(q.VHost, q.Queue)
	s.mu.Lock()
	s.pruneAndCountRunning("")
	chosen := slices.DeleteFunc(slices.Clone(s.tasks), func(t *task) bool {
		if q.ID != "" {
			return t.status.ID != q.ID || t.status.VHost != q.VHost || t.status.Queue != q.Queue
		}
		isOfQueue := missing == nil && t.queue == now.ID
		if t.status.Verb == "replay" && !q.OnlyPresentQueue { // it may outlast the queue, or concern an earlier one
			isOfQueue = t.status.VHost == q.VHost && t.status.Queue == q.Queue
		}
		return !isOfQueue || t.status.DryRun || q.Cancel && !t.ended.IsZero()
	})
	s.mu.Unlock()
	for _, t := range chosen {
		if q.Cancel {
			t.cancel(errCancelled)
		}
	}
	return s.await(ctx, chosen, q.Wait)
}

// await waits for at most wait until the tasks have ended, and returns their statuses.
func (s *Service) await(ctx context.Context, chosen []*task, wait time.Duration) (all []selection.Task) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for _, t := range chosen {
		select {
		case <-t.done:
		case <-ctx.Done():
		}
		s.mu.Lock()
		all = append(all, t.status)
		s.mu.Unlock()
	}
	return all
}
