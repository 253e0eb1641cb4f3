// Package replacement gives a queue with ha-mode exactly a new mirror when one of its nodes stays down (docs/design/metadata.md,
// Placement). Every node measures the downtime, so that a new leader of the metadata need not start again. Only the leader proposes
// replacements.
package replacement

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"time"

	"warren/metadata/state"
)

const (
	interval       = 250 * time.Millisecond // between two checks
	proposeTimeout = 30 * time.Second
	pausePerQueue  = 100 * time.Microsecond // the pause between two scans of all queues, for each queue
)

// Metadata is this node's access to the cluster's metadata; see raftstore.Store.
type Metadata interface {
	View(func(*state.State))
	Propose(context.Context, state.Command) (state.Result, error)
	IsLeader() bool
}

// Run replaces the members of queues whose nodes have been down for delay, until ctx ends.
func Run(ctx context.Context, meta Metadata, delay time.Duration, log *slog.Logger) {
	a := newAbsences(delay)
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		now := time.Now()
		for _, cmd := range dueReplacements(now, a, meta) {
			log := log.With("queue", cmd.Queue, "peer", cmd.Node)
			switch err := propose(ctx, meta, cmd); {
			case ctx.Err() != nil:
				return
			case err == nil:
				log.Info("mirror has been down for too long; another node gets a copy")
			case errors.Is(err, state.ErrNoNode):
				a.postpone(now, cmd.Queue)
				log.Warn("mirror has been down for too long, and no other node can take a copy")
			case !errors.Is(err, state.ErrStale) && !errors.Is(err, state.ErrNotFound):
				log.Warn("could not replace a mirror that has been down for too long", "error", err)
			}
		}
	}
}

// dueReplacements returns the replacements that this node must propose now. Every node notes which nodes are away, but only the leader walks
// over the queues, and it does so less often the more queues there are.
func dueReplacements(now time.Time, a *absences, meta Metadata) (cmds []*state.ReplaceMirror) {
	leader := meta.IsLeader()
	meta.View(func(s *state.State) {
		nodes := map[string]*state.Node{}
		for _, n := range s.Nodes() {
			nodes[n.Name] = n
		}
		late := a.overdueNodes(now, nodes)
		if len(late) == 0 || !leader {
			return
		}
		if now.Before(a.nextScanAt) {
			return
		}
		a.nextScanAt = now.Add(time.Duration(s.QueueCount()) * pausePerQueue)
		for _, q := range s.Queues() {
			if node := a.memberToReplace(now, q, late); node != "" {
				cmds = append(cmds, &state.ReplaceMirror{Queue: q.ID, Node: node})
			}
		}
	})
	return cmds
}

func propose(ctx context.Context, meta Metadata, cmd state.Command) error {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	r, err := meta.Propose(ctx, cmd)
	if err != nil {
		return err
	}
	return r.Refusal()
}

// absences finds members of queues that have been away for too long and have no replacement. It reads no clock: its methods get the time as
// an argument.
type absences struct {
	delay      time.Duration
	nextScanAt time.Time            // when the queues may be scanned again
	awaySince  map[string]time.Time // for each node that is not up, when this node first noticed
	next       map[uint64]time.Time // for each queue that found no free node, when to try again
}

func newAbsences(delay time.Duration) *absences {
	return &absences{delay: delay, awaySince: map[string]time.Time{}, next: map[uint64]time.Time{}}
}

// overdueNodes notes since when each node has been away, and returns the nodes that have been away for at least the delay.
func (a *absences) overdueNodes(now time.Time, nodes map[string]*state.Node) map[string]bool {
	late := map[string]bool{}
	maps.DeleteFunc(a.awaySince, func(name string, _ time.Time) bool { return nodes[name] == nil })
	maps.DeleteFunc(a.next, func(_ uint64, at time.Time) bool { return !now.Before(at) })
	for name, n := range nodes {
		if n.Status.Up() {
			delete(a.awaySince, name)
			continue
		}
		since, known := a.awaySince[name]
		if !known {
			since, a.awaySince[name] = now, now
		}
		if now.Sub(since) >= a.delay {
			late[name] = true
		}
	}
	return late
}

// memberToReplace returns the node of a member of q that is to be replaced now, or "". That is a member on a late node that has no
// replacement yet, in a running queue with ha-mode exactly.
func (a *absences) memberToReplace(now time.Time, q *state.Queue, late map[string]bool) string {
	if now.Before(a.next[q.ID]) {
		return ""
	}
	for _, m := range q.Members {
		if late[m.Node] && q.NeedsReplacement(m) && !q.HasAllCopiesUp() {
			return m.Node
		}
	}
	return ""
}

// postpone puts off the next attempt for a queue for which no node was free.
func (a *absences) postpone(now time.Time, queue uint64) {
	a.next[queue] = now.Add(max(a.delay, 10*time.Second))
}
