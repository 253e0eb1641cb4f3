package session

import (
	"context"
	"errors"
	"sync"
	"time"

	"warren/dataplane/broker/cluster/removals"
	"warren/dataplane/broker/declare"
	"warren/metadata/state"
)

const (
	// orphanInterval is how often exclusive queues are compared with the connections that are open.
	orphanInterval = time.Second
	// orphanWatch is how long the comparisons go on after the end of a connection that may have left an exclusive queue. The
	// connection's declaration may still be executed during that time.
	orphanWatch = time.Minute
	// maxConcurrentDeletions is how many queues are deleted concurrently.
	maxConcurrentDeletions = 16
)

// owners is the set of this incarnation's open connections. An exclusive queue whose connection is not in the set is an orphan.
type owners struct {
	mu          sync.Mutex
	open        map[uint64]bool
	suspectedAt time.Time // when suspectOrphans was last called
}

func (o *owners) add(number uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.open[number] = true
}

func (o *owners) remove(number uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.open, number)
}

// suspectOrphans makes DeleteOrphans search the queues for orphans during the next orphanWatch.
func (o *owners) suspectOrphans() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.suspectedAt = time.Now()
}

func (o *owners) isOpen(number uint64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.open[number]
}

// DeleteOrphans runs until ctx ends. It deletes the exclusive queues of connections that have ended, and releases their replays of
// histories. A connection deletes its queues when it closes, but that deletion may fail, and a declaration may be executed after
// the connection has ended. The queues are searched only while orphans are suspected, once more afterwards, and for as long as
// some are found.
func (s *Service) DeleteOrphans(ctx context.Context) {
	tick := time.NewTicker(orphanInterval)
	defer tick.Stop()
	left, watching := false, false // orphans were found by the last search; orphans were suspected at the last tick
	for {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		s.releaseReplays(ctx)
		s.owners.mu.Lock()
		recently := time.Since(s.owners.suspectedAt) < orphanWatch
		s.owners.mu.Unlock()
		// The last search must see every declaration, and one may stay uncommitted in the Raft log while there is no majority. So the watch
		// is extended until this node has caught up.
		if watching && !recently && s.cfg.Node.CatchUp(ctx) != nil {
			s.owners.suspectOrphans()
			continue
		}
		due := watching || recently || left
		watching = recently
		if !due {
			continue
		}
		orphans := s.orphans()
		left = len(orphans) > 0
		if left {
			s.deleteOwned(ctx, orphans, removals.Broker)
		}
	}
}

// QueueChanged starts a search for orphans if q is exclusive to a connection that has ended. No read of the metadata can rule out such a
// late declaration: a leader whose followers cannot write still answers reads, and commits the pending entries of its log later.
func (s *Service) QueueChanged(q *state.Queue) {
	if s.isOwnedHere(q) && !s.owners.isOpen(q.Owner.Connection) {
		s.owners.suspectOrphans()
	}
}

// isOwnedHere says whether a queue is exclusive to a connection of this incarnation, open or not.
func (s *Service) isOwnedHere(q *state.Queue) bool {
	return q.Exclusive && q.Owner.Node == s.cfg.Self.Name && q.Owner.Incarnation == s.cfg.Self.Incarnation
}

// orphans are the exclusive queues of this incarnation's connections that have ended.
func (s *Service) orphans() (queues []*state.Queue) {
	s.cfg.Node.View(func(st *state.State) {
		s.owners.mu.Lock()
		defer s.owners.mu.Unlock()
		for _, q := range st.Queues() {
			if s.isOwnedHere(q) && !s.owners.open[q.Owner.Connection] {
				queues = append(queues, q)
			}
		}
	})
	return queues
}

// deleteOwned deletes exclusive queues on behalf of their owner, and says whether all are gone.
func (s *Service) deleteOwned(ctx context.Context, queues []*state.Queue, by removals.Actor) bool {
	var wg sync.WaitGroup
	var mu sync.Mutex
	var last error
	failed := 0
	room := make(chan struct{}, maxConcurrentDeletions)
	for _, q := range queues {
		room <- struct{}{}
		wg.Go(func() {
			defer func() { <-room }()
			if !s.exists(q) {
				return
			}
			removal := queueDeletion(q, by, s.prepareOwned(ctx, q))
			removal.Detail = "it was exclusive, and its connection has ended"
			_, err := s.cfg.Node.Propose(ctx, &state.DeleteQueue{Vhost: q.Vhost, Name: q.Name, ID: q.ID, Owner: q.Owner})
			if err == nil { // after a failure, the deletion is tried again
				s.cfg.Removals.Record(removal)
			}
			if err != nil && !errors.Is(err, state.ErrNotFound) {
				mu.Lock()
				defer mu.Unlock()
				failed++
				last = err
			}
		})
	}
	wg.Wait()
	if failed > 0 && ctx.Err() == nil {
		s.cfg.Log.Warn("could not delete exclusive queues whose connection has ended; trying again", "queues", failed, "error", last)
	}
	return failed == 0
}

// exists reports whether the metadata still have this very queue, and not only one of its name.
func (s *Service) exists(q *state.Queue) (exists bool) {
	s.cfg.Node.View(func(st *state.State) { _, exists = st.QueueByID(q.ID) })
	return exists
}

// prepareOwned lets an exclusive queue that is about to be deleted pass on the dead letters that are under way, and counts its messages.
// It does not ask the master of an empty queue without a dead letter exchange.
func (s *Service) prepareOwned(ctx context.Context, q *state.Queue) removals.Count {
	if q.Status == state.QueueDown {
		return removals.Count{Incomplete: true}
	}
	args, _ := declare.Arguments(q.Arguments) // arguments that cannot be read have no effect
	mayHoldMessages := s.cfg.MayHoldMessages != nil && s.cfg.MayHoldMessages(q)
	if !mayHoldMessages && !declare.SettingsOf(q, args).DeadLetters.On {
		return removals.Count{}
	}
	c := s.cfg.Queues.NewInternalChannel(nil)
	defer c.Close(ctx)
	contents, err := c.PrepareDelete(ctx, s.proxy(q), false, false) // the queue is deleted even if its master does not answer
	return countOf(q, contents, err == nil)
}
