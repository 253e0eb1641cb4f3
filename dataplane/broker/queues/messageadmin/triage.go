package messageadmin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/broker/bridge/protected"
	"warren/dataplane/broker/queues/messageadmin/shelves"
	"warren/dataplane/broker/queues/queuehost"
	"warren/dataplane/broker/queues/queueproxy"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/queue/selection"
	"warren/metadata/base/clock"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// This file has the Service, and what all its commands share: finding the queue, checking the user's permissions, and repeating a request
// until the queue's current master answers it.

const (
	stepTimeout = queuehost.TargetTimeout + 10*time.Second
	// searchWait and taskWait are how long a search and a task wait for a master that answers.
	searchWait = 20 * time.Second
	taskWait   = 2 * time.Minute
	pause      = 100 * time.Millisecond
)

// ErrUnavailable means that the queue, or this node, does not serve at present.
var ErrUnavailable = errors.New("try again later")

// Masters asks the masters of queues; see queuehost.Remote.
type Masters interface {
	Search(ctx context.Context, node string, step *selection.Step) (selection.StepResult, error)
	Settle(ctx context.Context, node string, b *selection.Batch) (selection.BatchResult, error)
	Figures(ctx context.Context, node string, queues []uint64) ([]info.Figures, error)
}

// Incarnation holds what a task needs of the node during one period in which it is up.
type Incarnation struct {
	Context context.Context
	Go      func(func())
	Proxies *queueproxy.Table
	// MayPublish checks the permissions to publish a message, as a client's channel would.
	MayPublish func(by *rights.Principal, vhost string, m *message.Message) error
}

// Config of a Service.
type Config struct {
	Self    string
	Log     *slog.Logger
	View    func(func(*state.State))
	Masters Masters
	Shelves *shelves.Cluster
	Clock   clock.Source
	// Alarm and Quota say why all publishers are blocked, and why those of a virtual host are; "" if they are not.
	Alarm          func() string
	Quota          func(vhost string) string
	MaxMessageSize int64
	// Present returns false while the node takes no part in its cluster.
	Present func() (Incarnation, bool)
}

// Service searches, moves, deletes, imports and replays messages with the permissions of the context's rights.Principal. Without a
// principal it acts for a command-line tool, which may do everything. Its methods may be called from any goroutine. Refusals are
// *door.Error; other errors wrap ErrUnavailable.
type Service struct {
	cfg               Config
	changesInProgress atomic.Int64 // batches that are changing messages now; see changeUnlessSealed

	mu         sync.Mutex
	tasks      []*task            // oldest first
	lastTaskID int64              // the number behind the newest task ID
	pieces     map[string]*pieces // partly received bodies that are too large for one request
	paces      map[uint64]pace    // samples of the consumers' rate, by queue
}

// New makes a Service.
func New(cfg Config) *Service {
	return &Service{cfg: cfg, pieces: map[string]*pieces{}, paces: map[uint64]pace{}}
}

func nameOf(q *state.Queue) string { return fmt.Sprintf("queue '%s' in vhost '%s'", q.Name, q.Vhost) }

func (s *Service) queue(vhost, name string) (q *state.Queue, err error) {
	exists := false
	s.cfg.View(func(st *state.State) { q, exists = st.Queue(vhost, name) })
	if !exists {
		return nil, door.Errorf(door.NotFound, "no queue '%s' in vhost '%s'", name, vhost)
	}
	return q, nil
}

func (s *Service) currentIncarnation() (Incarnation, error) {
	up, ok := s.cfg.Present()
	if !ok {
		return up, fmt.Errorf("node %s is not up; %w", s.cfg.Self, ErrUnavailable)
	}
	return up, nil
}

// authoriseVHost returns the context's principal with its current permissions, or an error if these do not allow it into the virtual host.
func authoriseVHost(ctx context.Context, vhost string) (*rights.Principal, error) {
	p := rights.FromContext(ctx)
	if p == nil {
		return nil, nil
	}
	p, err := p.Refreshed()
	if err != nil {
		return nil, door.Errorf(door.AccessRefused, "%v", err)
	}
	return p, p.Check(door.PermissionQuery{Kind: door.KindVHost, VHost: vhost})
}

// authorise is authoriseVHost, but also checks a permission on a queue.
func authorise(ctx context.Context, vhost, queue, permission string) (*rights.Principal, error) {
	p, err := authoriseVHost(ctx, vhost)
	if p == nil || err != nil {
		return nil, err
	}
	return p, p.Check(door.PermissionQuery{Kind: door.KindQueue, VHost: vhost, Permission: permission, Name: queue})
}

// authoriseRead is authorise for consuming from the queue.
func authoriseRead(ctx context.Context, vhost, queue string) (*rights.Principal, error) {
	return authorise(ctx, vhost, queue, rights.Read)
}

// refuseIfAway refuses a virtual host whose messages an adoption has not brought to this cluster yet.
func (s *Service) refuseIfAway(vhost string) error {
	away := false
	s.cfg.View(func(st *state.State) { away, _ = protected.MessageLocation(st, vhost) })
	if away {
		return door.Errorf(door.PreconditionFailed, "the messages of vhost '%s' are in the old cluster, or are moving; "+
			"try again when 'warren adopt status' says that Warren serves it", vhost)
	}
	return nil
}

func refuseIfExclusive(q *state.Queue, p *rights.Principal) error {
	if q.Exclusive && p != nil {
		return door.Errorf(door.ResourceLocked, "%s is exclusive: only its connection may read it", nameOf(q))
	}
	return nil
}

func errDown(q *state.Queue) error {
	return fmt.Errorf("%s is down; see 'rabbitmqctl why', and %w", nameOf(q), ErrUnavailable)
}

// open finds a queue whose messages the principal may see.
func (s *Service) open(ctx context.Context, vhost, name string) (*state.Queue, error) {
	p, err := authoriseRead(ctx, vhost, name)
	if err != nil {
		return nil, err
	}
	if err := s.refuseIfAway(vhost); err != nil {
		return nil, err
	}
	q, err := s.queue(vhost, name)
	if err == nil {
		err = refuseIfExclusive(q, p)
	}
	if err == nil && q.Status == state.QueueDown {
		err = errDown(q)
	}
	return q, err
}

// atMaster repeats attempt until a master of the queue has served it. attempt returns as later why the master cannot answer now, or "" once
// it has answered. waits is called with the reason for each repetition.
func (s *Service) atMaster(
	ctx context.Context, q *state.Queue, timeout time.Duration, waits func(why string), attempt func(master string) (later string, err error),
) error {
	for end := time.Now().Add(timeout); ; {
		now, err := s.queue(q.Vhost, q.Name)
		if err != nil || now.ID != q.ID {
			return door.Errorf(door.NotFound, "%s was deleted", nameOf(q))
		}
		if _, err := authoriseRead(ctx, q.Vhost, q.Name); err != nil {
			return err
		}
		later := "the queue is down"
		if now.Status != state.QueueDown {
			later, err = attempt(now.Master)
		}
		switch {
		case err != nil:
			later = fmt.Sprintf("its master on %s does not answer", now.Master)
			s.cfg.Log.Debug("step of an operator's task failed", "queue", q.Name, "vhost", q.Vhost, "error", err)
		case later == "":
			return nil
		}
		waits(later)
		if time.Now().After(end) {
			return fmt.Errorf("%s has not answered for %s: %s; %w", nameOf(q), clock.Words(timeout), later, ErrUnavailable)
		}
		if !retry.Sleep(ctx, pause) {
			return ctx.Err()
		}
	}
}

// step does the next step of a search, and prepares the one after it. The horizon limits the search to the messages that the queue had when
// the search began. After is the position at which the next step continues, and InDeliveryOrder asks for the order of delivery.
func (s *Service) step(
	ctx context.Context, q *state.Queue, step *selection.Step, timeout time.Duration, waits func(string),
) (found selection.StepResult, err error) {
	err = s.atMaster(ctx, q, timeout, waits, func(master string) (_ string, err error) {
		ctx, cancel := context.WithTimeout(ctx, stepTimeout)
		defer cancel()
		found, err = s.cfg.Masters.Search(ctx, master, step)
		return found.RetryReason, err
	})
	if err == nil { // check again, because the answer may have taken long
		_, err = authoriseRead(ctx, q.Vhost, q.Name)
	}
	step.Horizon, step.Select.After, step.InDeliveryOrder = found.Horizon, found.After, found.InDeliveryOrder
	return found, err
}

// Search does one step of a search.
func (s *Service) Search(ctx context.Context, r selection.Search) (none selection.StepResult, _ error) {
	if r.Removed != nil {
		return s.searchRemoved(ctx, r)
	}
	q, err := s.open(ctx, r.VHost, r.Queue)
	if err != nil {
		return none, err
	}
	// A horizon from an earlier step names its queue, by the plain ID or by the public one that operators see. Any other ID belongs to an
	// earlier queue of that name.
	if r.Horizon.Queue != 0 && r.Horizon.Queue != q.ID && r.Horizon.Queue != s.publicQueueID(q) {
		return none, door.Errorf(door.NotFound, "%s was deleted", nameOf(q))
	}
	r.Select = s.selectionForMaster(q, r.Select)
	step := selection.Step{Queue: q.ID, Select: r.Select, Horizon: r.Horizon, Detail: r.Detail, By: r.By, Truncate: r.Truncate}
	found, err := s.step(ctx, q, &step, searchWait, func(string) {})
	found.Horizon.Queue = s.publicQueueID(q)
	return found, err
}
