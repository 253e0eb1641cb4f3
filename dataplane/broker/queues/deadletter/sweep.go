package deadletter

import (
	"context"
	"log/slog"
	"time"

	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

const (
	sweepPause   = 10 * time.Second
	sweepTimeout = 2 * time.Second // for one queue
	// MaxPositions is how many letters one question may be about.
	MaxPositions = 4096
)

// Queues is a Sweeper's access to the queues. A source queue sends dead letters to target queues, which remember each letter in order to
// recognise a repeat.
type Queues interface {
	// Masters returns the queues whose master is on this node.
	Masters() []backingqueue.ID
	// Sources returns the letters that a target queue on this node remembers.
	Sources(ctx context.Context, target backingqueue.ID) ([]backingqueue.OriginID, error)
	// Forgotten asks the master of a source, on whatever node, which of its letters it will never send again.
	Forgotten(ctx context.Context, source backingqueue.ID, letters []protocol.Position) ([]protocol.Position, error)
	// Forget makes a target queue on this node forget letters.
	Forget(target backingqueue.ID, letters []backingqueue.OriginID)
}

// Sweeper makes target queues forget letters that their sources will never send again. Normally the source says so itself, but not if its
// master died after removing the message, or if the queue was deleted.
type Sweeper struct {
	queues Queues
	log    *slog.Logger
	seen   sources // the letters that targets remembered in the last round
}

// sources are the letters that targets remember, by target.
type sources map[backingqueue.ID]map[backingqueue.OriginID]bool

// NewSweeper makes a sweeper; Run does the work.
func NewSweeper(q Queues, log *slog.Logger) *Sweeper { return &Sweeper{queues: q, log: log} }

// Run sweeps every ten seconds until ctx ends.
func (s *Sweeper) Run(ctx context.Context) {
	tick := time.NewTicker(sweepPause)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			s.round(ctx)
		}
	}
}

// round sweeps every queue whose master is on this node, and remembers the letters that are new for the next round.
func (s *Sweeper) round(ctx context.Context) {
	next := sources{}
	for _, target := range s.queues.Masters() {
		s.sweep(ctx, target, next)
	}
	s.seen = next
}

// sweep asks the sources about the letters that target remembered in the previous round already, and has target forget
// those that will never come again. Other letters are most likely still under way, and are only noted in next. At most
// MaxPositions letters of each source are asked about.
func (s *Sweeper) sweep(ctx context.Context, target backingqueue.ID, next sources) {
	ctx, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	ids, err := s.queues.Sources(ctx, target)
	if err != nil {
		return // this node is no longer master, or the queue is busy; the next round asks again
	}
	old := map[backingqueue.ID][]protocol.Position{}
	for _, id := range ids {
		if queue.IsRestore(id) { // the origin of a restore, which is closed when the restore ends
			continue
		}
		if !s.seen[target][id] {
			if next[target] == nil {
				next[target] = map[backingqueue.OriginID]bool{}
			}
			next[target][id] = true
			continue
		}
		source := backingqueue.ID(id.Incarnation)
		if len(old[source]) < MaxPositions {
			// The origin of a letter carries the source's ID in Incarnation, and the message's position in Connection and Channel.
			old[source] = append(old[source], protocol.Position{Epoch: id.Connection, Seq: id.Channel})
		}
	}
	for source, letters := range old {
		gone, err := s.queues.Forgotten(ctx, source, letters)
		if err != nil {
			s.log.Debug("could not query the source queue of dead letters", "queue", source, "error", err)
		}
		if len(gone) > 0 {
			s.queues.Forget(target, originsOf(source, gone))
		}
	}
}

// originsOf returns the origins under which a source has published the letters at these positions.
func originsOf(source backingqueue.ID, letters []protocol.Position) (ids []backingqueue.OriginID) {
	for _, at := range letters {
		l := queue.Letter{Position: at}
		ids = append(ids, l.ID(source))
	}
	return ids
}
