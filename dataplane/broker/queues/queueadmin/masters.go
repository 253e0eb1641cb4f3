// Package queueadmin carries out operators' commands on queues anywhere in the cluster: it moves and promotes masters, rebalances them,
// synchronises mirrors, adds and removes members, and collects the queues' figures.
//
// [Masters] keeps no state of any queue. It reads a queue's record, proposes commands, and asks the nodes of the copies through [Copies].
// The metadata and the master judge each step again, so an outdated record leads to a refusal. Only one rebalancing runs on a node at a
// time.
//
// A node is unavailable if it counts as up, but is silent or stopping. A node's share is the number of masters that it has when they are
// spread evenly. An alteration changes the declaration of an existing queue. A zone is an availability zone. A forecast (package forecast)
// predicts what the loss of a node or a member would cost. For the other terms, see [state.Queue] (record, view, epoch),
// [state.Queue.Vouches], [state.Tombstone] and [info.Figures].
package queueadmin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/base/memory"
	"warren/dataplane/broker/cluster/proposer"
	"warren/dataplane/broker/queues/queuehost"
	"warren/dataplane/link"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

const (
	callTimeout = 2 * time.Second
	// movePoll and syncPoll are the intervals at which a wait polls the metadata, or the master.
	movePoll = 10 * time.Millisecond
	syncPoll = 50 * time.Millisecond
	// abandonedPoll is how often a master whose move takes long is asked whether it has given up.
	abandonedPoll = 500 * time.Millisecond
)

// The errors that tell an operator why a synchronisation or a move has not taken place.
var (
	ErrNotMirrored = errors.New("the queue is not mirrored")
	ErrNotSyncing  = errors.New("the queue is not being synchronised")
	ErrQueueDown   = errors.New("the queue is down")

	errMoveCancelled = errors.New("the move was not committed in time, and the old master continues")
)

// Metadata is how Masters reads and changes the metadata; see proposer.Proposer.
type Metadata interface {
	View(func(*state.State))
	Up() bool
	CatchUp(context.Context) error
	Propose(context.Context, state.Command) (state.Result, error)
	// AwaitEverywhere waits until every node that can be reached has applied the changes that this node has.
	AwaitEverywhere(context.Context)
}

// Copies asks nodes about their copies of queues; see queuehost.Remote.
type Copies interface {
	Move(ctx context.Context, node string, queue uint64, to string) error
	Sync(ctx context.Context, node string, queue uint64, verb queuehost.SyncVerb) (queuehost.SyncAnswer, error)
	Messages(ctx context.Context, node string, queue uint64) (int, error)
	Watermark(ctx context.Context, node string, queue uint64) (queuehost.Watermark, error)
	Figures(ctx context.Context, node string, queues []uint64) ([]info.Figures, error)
	UnackedStats(ctx context.Context, node string, queues []uint64) ([]info.Figures, error)
	Keys(ctx context.Context, node string, queue uint64) (info.KeyReport, error)
	Peek(ctx context.Context, node string, q queuehost.PeekRequest) (queuehost.PeekAnswer, error)
}

// Masters carries out operators' commands on queues, by asking the nodes of their masters and proposing changes to the metadata. Its
// methods may be called from any goroutine.
type Masters struct {
	self     string
	log      *slog.Logger
	metadata Metadata
	copies   Copies
	peers    Peers

	rebalancing sync.Mutex
	histories   *memory.Pool // see ReadHistory
}

// New makes the Masters of node self.
func New(self string, log *slog.Logger, m Metadata, c Copies, p Peers, histories *memory.Pool) *Masters {
	return &Masters{self: self, log: log, metadata: m, copies: c, peers: p, histories: histories}
}

// record returns the newest record of a queue that this node knows. ok is false if the queue does not exist.
func (m *Masters) record(id uint64) (q *state.Queue, ok bool) {
	m.metadata.View(func(s *state.State) { q, ok = s.QueueByID(id) })
	return q, ok
}

func nameOf(q *state.Queue) string { return fmt.Sprintf("queue '%s' in vhost '%s'", q.Name, q.Vhost) }

// Transfer moves the master of a queue to a synchronised mirror, without loss (docs/design/metadata.md, Promotion by hand). It returns when
// the metadata have recorded the move. A move to the master's own node does nothing. The error says in one sentence what stands in the way.
func (m *Masters) Transfer(ctx context.Context, q *state.Queue, to string) error {
	switch {
	case !m.metadata.Up():
		return proposer.ErrNotUp
	case q.Status == state.QueueDown:
		return fmt.Errorf("%s is down: it has no master to move; see 'rabbitmqctl why'", nameOf(q))
	case q.Master == to:
		return nil
	case !q.Mirrored():
		return fmt.Errorf("%s is not mirrored", nameOf(q))
	}
	// The master's node must know what this node knows, above all that the target is synchronised, before it judges the request.
	m.metadata.AwaitEverywhere(ctx)
	call, cancel := context.WithTimeout(ctx, callTimeout)
	err := m.copies.Move(call, q.Master, q.ID, to)
	cancel()
	if judged := (*link.CallError)(nil); errors.As(err, &judged) && judged.Code == link.CodeFailed {
		return fmt.Errorf("%s cannot be moved from %s to %s: %s", nameOf(q), q.Master, to, judged.Text)
	}
	if err != nil {
		return fmt.Errorf("%s cannot be moved from %s to %s: %w", nameOf(q), q.Master, to, err)
	}
	now, err := m.awaitNewEpoch(ctx, q)
	if why, is := errors.AsType[abandoned](err); is {
		return fmt.Errorf("%s cannot be moved from %s to %s: %w", nameOf(q), q.Master, to, why)
	}
	if err != nil {
		return fmt.Errorf("%s: the outcome of the move to %s is unknown: %w", nameOf(q), to, err)
	}
	switch {
	case now == nil:
		return fmt.Errorf("%s was deleted during its move", nameOf(q))
	case now.Status != state.QueueRunning:
		return fmt.Errorf("%s was not moved: %w", nameOf(q), ErrQueueDown)
	case now.Master == q.Master:
		return fmt.Errorf("%s: %w", nameOf(q), errMoveCancelled)
	case now.Master != to:
		return fmt.Errorf("%s was not moved to %s, because its master changed to %s meanwhile", nameOf(q), to, now.Master)
	}
	m.metadata.AwaitEverywhere(ctx)
	return nil
}

// abandoned says why a master has given up its move.
type abandoned string

// Error implements error.
func (a abandoned) Error() string { return string(a) }

// figuresOf asks the master of one queue. If the master does not answer, the figures are not Known.
func (m *Masters) figuresOf(ctx context.Context, q *state.Queue) info.Figures {
	figures, _ := askFigures(ctx, m.copies.Figures, q.Master, []*state.Queue{q})
	return figures[0]
}

// checkSurvivesMove returns an error if a move of its master would delete the queue. Rebalancing leaves such a queue where it is.
func (m *Masters) checkSurvivesMove(ctx context.Context, q *state.Queue) error {
	if q.AutoDelete && m.figuresOf(ctx, q).EndsWithMove {
		return fmt.Errorf("%s stays on %s: %s", nameOf(q), q.Master, info.EndsWithMoveText)
	}
	return nil
}

// transferUnlessDeleting is Transfer for a move that no operator has requested for this particular queue. It refuses a move that would delete the
// queue.
func (m *Masters) transferUnlessDeleting(ctx context.Context, q *state.Queue, to string) error {
	if err := m.checkSurvivesMove(ctx, q); err != nil {
		return err
	}
	return m.Transfer(ctx, q, to)
}

// awaitNewEpoch waits until the queue has another epoch than in q, and returns its record, or nil if the queue was deleted. If the
// master has given up its move, the error has the type abandoned.
func (m *Masters) awaitNewEpoch(ctx context.Context, q *state.Queue) (*state.Queue, error) {
	tick := time.NewTicker(movePoll)
	defer tick.Stop()
	for asked := time.Now(); ; {
		now, ok := m.record(q.ID)
		if !ok {
			return nil, nil
		}
		if now.Epoch != q.Epoch {
			return now, nil
		}
		if !m.metadata.Up() {
			return nil, proposer.ErrNotUp
		}
		if time.Since(asked) >= abandonedPoll {
			if why := m.figuresOf(ctx, q).MoveAbandoned; why != "" {
				return nil, abandoned(why)
			}
			asked = time.Now()
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// Synchronise synchronises all mirrors of a queue, including those that its policy has just added. It returns when that is done or was
// cancelled, or the queue is gone. It repeats the request if the queue gets a new master or new mirrors. The errors are ErrNotMirrored,
// ErrQueueDown, proposer.ErrNotUp, and that of ctx.
func (m *Masters) Synchronise(ctx context.Context, q *state.Queue) error {
	tick := time.NewTicker(syncPoll)
	defer tick.Stop()
	for begun := ""; ; { // begun identifies the view for which the master was asked.
		switch {
		case !m.metadata.Up():
			return proposer.ErrNotUp
		case q.Status == state.QueueDown:
			return fmt.Errorf("synchronise %s: %w", nameOf(q), ErrQueueDown)
		case !q.Mirrored():
			return ErrNotMirrored
		}
		// The master is told to begin once for each view, and after that only asked how many mirrors still wait.
		verb := queuehost.SyncStatus
		view, joining := viewFingerprint(q)
		if begun != view {
			verb = queuehost.SyncBegin
			m.metadata.AwaitEverywhere(ctx) // the master must know the view, too
		}
		a, err := m.askSync(ctx, q, verb)
		if err == nil {
			begun = view
			if a.Waiting == 0 && !joining {
				m.awaitSynchronisedInMetadata(ctx, q.ID)
				m.metadata.AwaitEverywhere(ctx)
				return nil
			}
		}
		select { // An error is retried, because the master is about to change, or this node has yet to learn of a change.
		case <-tick.C:
		case <-ctx.Done():
			return errors.Join(ctx.Err(), err)
		}
		now, ok := m.record(q.ID)
		if !ok {
			return nil
		}
		q = now
	}
}

// awaitSynchronisedInMetadata waits until this node's metadata, which may be behind the master's, show a queue's mirrors as synchronised. It gives up
// after a second, because the synchronisation may have been cancelled.
func (m *Masters) awaitSynchronisedInMetadata(ctx context.Context, id uint64) {
	ctx, cancel := context.WithTimeout(ctx, m.peers.Timeout(time.Second))
	defer cancel()
	behind := func(m state.Member) bool { return m.State == state.MemberUp && !m.Synchronised }
	for q, ok := m.record(id); ok && slices.ContainsFunc(q.Members, behind); q, ok = m.record(id) {
		if !retry.Sleep(ctx, syncPoll) {
			return
		}
	}
}

// viewFingerprint returns a text that changes whenever the queue's epoch or its members in the view do. joining reports that further
// members are about to enter the view.
func viewFingerprint(q *state.Queue) (view string, joining bool) {
	view = fmt.Sprint(q.Epoch)
	for _, member := range q.Members {
		switch member.State {
		case state.MemberUp:
			view += fmt.Sprintf(" %s/%d", member.Node, member.JoinIndex)
		case state.MemberJoining:
			joining = true
		}
	}
	return view, joining
}

func (m *Masters) askSync(ctx context.Context, q *state.Queue, verb queuehost.SyncVerb) (queuehost.SyncAnswer, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	a, err := m.copies.Sync(ctx, q.Master, q.ID, verb)
	if err != nil {
		return a, fmt.Errorf("ask %s about the synchronisation of %s: %w", q.Master, nameOf(q), err)
	}
	return a, nil
}

// CancelSynchronisation ends the synchronisation of a queue's mirrors. It returns ErrNotSyncing, ErrQueueDown, or an error if the master's
// node did not answer.
func (m *Masters) CancelSynchronisation(ctx context.Context, q *state.Queue) error {
	if q.Status == state.QueueDown {
		return fmt.Errorf("%s: %w", nameOf(q), ErrQueueDown)
	}
	if !q.Mirrored() {
		return ErrNotSyncing
	}
	a, err := m.askSync(ctx, q, queuehost.SyncCancel)
	if err == nil && !a.Cancelled { // no synchronisation was under way
		return ErrNotSyncing
	}
	return err
}

// Watermarks asks the members of a queue's view for their replication progress, and returns it by node. A member that does not answer in
// time is left out.
func (m *Masters) Watermarks(ctx context.Context, q *state.Queue) map[string]queuehost.Watermark {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	out := map[string]queuehost.Watermark{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, member := range q.View() {
		wg.Go(func() {
			w, err := m.copies.Watermark(ctx, member.Node, q.ID)
			if err != nil {
				m.log.Debug("queue member did not report its position", "peer", member.Node, "queue", q.Name, "error", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			out[member.Node] = w
		})
	}
	wg.Wait()
	return out
}

// Figures asks the masters' nodes for the statistics of queues, and calls row for each queue as the answers arrive, until row fails. The
// figures of a queue whose master cannot be asked are not Known. complete is false if a queue or a node is up but did not answer in time.
func (m *Masters) Figures(ctx context.Context, queues []*state.Queue, row func(*state.Queue, info.Figures) error) (complete bool, err error) {
	return m.gatherFigures(ctx, m.copies.Figures, queues, row)
}

// figuresCall is a call that fetches the figures of some masters from their node.
type figuresCall func(ctx context.Context, node string, queues []uint64) ([]info.Figures, error)

// gatherFigures asks the nodes of the queues' masters with ask, all nodes at once, and calls row for each queue, one call at a time.
// Queues that are down, or whose master's node is silent, get unknown figures without a question. The results are those of
// Figures.
func (m *Masters) gatherFigures(
	ctx context.Context, ask figuresCall, queues []*state.Queue, row func(*state.Queue, info.Figures) error,
) (complete bool, err error) {
	byNode, silent := map[string][]*state.Queue{}, m.peers.SilentNodes()
	for _, q := range queues {
		node := q.Master
		if q.Status == state.QueueDown || slices.Contains(silent, node) {
			node = ""
		}
		byNode[node] = append(byNode[node], q)
	}
	complete = true
	var mu sync.Mutex
	var wg sync.WaitGroup
	for node, qs := range byNode {
		wg.Go(func() {
			for part := range slices.Chunk(qs, queuehost.MaxFiguresPerCall) {
				figures, failed := askFigures(ctx, ask, node, part)
				mu.Lock()
				if failed != nil {
					complete = complete && !errors.Is(failed, context.DeadlineExceeded)
					m.log.Warn("node did not return its queues' statistics", "peer", node, "error", failed)
				}
				for i, q := range part {
					complete = complete && !figures[i].TimedOut
					if err == nil {
						err = row(q, figures[i])
					}
				}
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return complete, err
}

// askFigures asks one node about its queues, and always returns one entry for each queue. The entries are not Known if node is ""
// or the call fails.
func askFigures(ctx context.Context, ask figuresCall, node string, queues []*state.Queue) ([]info.Figures, error) {
	ids := make([]uint64, len(queues))
	unknown := make([]info.Figures, len(queues))
	for i, q := range queues {
		ids[i], unknown[i].ID = q.ID, q.ID
	}
	if node == "" {
		return unknown, nil
	}
	figures, err := ask(ctx, node, ids)
	if err != nil {
		return unknown, err
	}
	return figures, nil
}
