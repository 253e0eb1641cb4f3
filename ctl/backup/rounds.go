package backup

import (
	"context"
	"errors"
	"sync"
	"time"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/dataplane/mirror/snapshot"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// A restore works on its queues in rounds, which have nothing to do with the rounds of a standby. A queue that fails or has to wait is
// retried in the next round, so that it does not delay the others.

const (
	// waitTimeout is how long a queue may wait for an alarm, a synchronisation or a slow disk without taking a message.
	waitTimeout = 10 * time.Minute
	// minAttempts is how often a queue is tried before it is given up, however long the rounds take.
	minAttempts = 4
	// rivalCure is the advice when two concurrent restores have each taken some of the queues.
	rivalCure = "if neither of the two ends with status 0, run a single one with --if-not-empty replace"
)

var (
	errTransient = admin.Errorf(admin.CodeRefused, "the cluster has no durable queue of this name; delete a transient one that has it")
	errNoQueue   = admin.Errorf(admin.CodeRefused, "the cluster has no durable queue of this name: it could not be declared, "+
		"or was deleted during the restore")
	errVanished = admin.Errorf(admin.CodeRefused, "the queue was deleted during the restore")
	errNoHolder = admin.Errorf(admin.CodeRefused, "its exchange is missing, or has another type than in the backup; "+
		"delete an exchange that has the name")
	errReplaced  = admin.Errorf(admin.CodeRefused, "the queue was deleted and declared again")
	errForgotten = admin.Errorf(admin.CodeRefused,
		"the queue has lost its progress: another restore has replaced its messages, or it lost all copies")
	errOvertaken = admin.Errorf(admin.CodeRefused,
		"another restore has come first since this one looked at the queue; its messages are not counted here")
	errUnpurged = admin.Errorf(admin.CodeRefused, "it has messages that may have been published since the earlier attempt, "+
		"so replace does not purge it; purge it yourself, or keep them with --if-not-empty append")
	errDown = errors.New("the queue is down")
)

// waitingError is the reason why a queue cannot accept messages at present.
type waitingError string

func (e waitingError) Error() string { return string(e) }

// stall describes a period in which a queue has made no progress.
type stall struct {
	since    time.Time
	attempts int
	// needsMirrors is true if the queue accepts nothing until a mirror that is behind has been synchronised.
	needsMirrors bool
}

// destination is the state of one queue while it is restored. One goroutine at a time works on it.
type destination struct {
	archive.Name
	source *archive.Queue
	id     uint64 // the queue's ID in the cluster; 0 until it is found

	ownMessages   uint64            // how many messages the queue held that are not from this restore
	bytes         int64             // the size of their bodies
	earlier       snapshot.Progress // the progress of an earlier attempt, if one has begun in this queue
	turn          uint64            // the queue's snapshot.Progress.Turn when the plan looked at it
	expectedDrops uint64            // how many of the backup's messages the queue's limits are known to drop
	limitExempt   bool              // the queue keeps all restored messages, even beyond its length limit
	rules         admin.BackupQueue // the queue's limits once the definitions are restored
	contents      *contents         // nil until loadContents has read the backup's messages
	unknown       bool              // the queue did not report whether it has messages
	noPurge       bool              // its messages came after the first attempt, so replace does not purge them
	skipped       bool              // the restore leaves the queue unchanged
	refusal       string            // why it is skipped; empty if the operator asked for that

	// claimed is set once the queue's master has begun the restore, and filled once the queue has accepted the backup's last message. A
	// rewind clears both: it starts the queue's restore again, because restored messages may have been lost.
	claimed, filled bool
	number          uint64                 // the number of the last restored message that the queue has accepted
	checked         int                    // how many blocks have been read
	damaged         map[int]error          // by block
	account         snapshot.RestoreCounts // the master's count of what became of the restored messages
	newest          uint64                 // the position of its newest restored message at the last count
	rewinds         int                    // how often the queue's restore was started again
	redelivered     bool                   // consumers may have had its messages before a rewind
	behind          bool                   // a mirror is not synchronised

	stall   stall
	waiting string // the last reason that the operator was told
	failure error  // why it was given up
}

func filter(queues []*destination, keep func(*destination) bool) (kept []*destination) {
	for _, q := range queues {
		if keep(q) {
			kept = append(kept, q)
		}
	}
	return kept
}

// queueSet sends requests to the masters of the restored queues, and retries them across failovers.
type queueSet struct {
	*attempt
	run *run // the record in the cluster by which a later attempt continues
	all []*destination

	listing sync.Mutex // held by the one goroutine that lists the queues within a round
	mu      sync.Mutex // guards the rest within a round
	listed  time.Time
	records map[archive.Name]admin.BackupQueue
}

// active are the queues that are neither skipped nor given up.
func (s *queueSet) active() []*destination {
	return filter(s.all, func(q *destination) bool { return !q.skipped && q.failure == nil })
}

func (s *queueSet) unfilled() []*destination {
	return filter(s.active(), func(q *destination) bool { return !q.filled })
}

// work is one step of a restore on one queue. It may be repeated.
type work func(context.Context, *destination) error

// round does work once on each queue, and returns those that are to be tried again. A queue is given up when its error is
// final, or it has made no progress for limit.
func (s *queueSet) round(
	ctx context.Context, atOnce int, queues []*destination, limit time.Duration, w work,
) ([]*destination, error) {
	err := forEachParallel(ctx, atOnce, queues, func(ctx context.Context, q *destination) error {
		err := w(ctx, q)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err == nil:
			q.stall = stall{}
		default:
			s.retryLater(ctx, q, limit, err)
		}
		return nil
	})
	return filter(queues, func(q *destination) bool { return q.failure == nil && q.stall.attempts > 0 }), err
}

// retryLater handles a queue's failure in a round. The queue is given up if the error is permanent, or if it has made no progress for limit and
// in minAttempts attempts. For most reasons to wait, such as an alarm, waitTimeout replaces limit.
func (s *queueSet) retryLater(ctx context.Context, q *destination, limit time.Duration, err error) {
	q.stall.attempts++
	if q.stall.since.IsZero() {
		q.stall.since = time.Now()
	}
	var reason waitingError
	if !errors.As(err, &reason) {
		s.relist(ctx)
	}
	if reason == snapshot.WaitingForSync && s.current(q).Behind > 0 {
		reason, err = waitingForMirrors, waitingForMirrors
	}
	q.stall.needsMirrors = reason == waitingForMirrors
	if reason != "" {
		s.reportWaiting(q, string(reason))
	}
	if reason != "" && reason != snapshot.WaitingForSync && reason != snapshot.WaitingForRoom {
		limit = waitTimeout
	}
	stalled := time.Since(q.stall.since) > limit && q.stall.attempts >= minAttempts
	if isPermanent(err) || stalled {
		q.failure = err
	}
}

// reportWaiting tells the operator why a queue waits, unless that reason was the last one told.
func (s *queueSet) reportWaiting(q *destination, reason string) {
	if reason != q.waiting && s.OnWaiting != nil {
		q.waiting = reason
		s.OnWaiting(q.Name, reason)
	}
}

// repeatRounds repeats work on the queues, round after round, until each has succeeded or was given up.
func (s *queueSet) repeatRounds(ctx context.Context, queues []*destination, limit time.Duration, w work) error {
	for {
		left, err := s.round(ctx, queuesAtOnce, queues, limit, w)
		if err != nil || len(left) == 0 {
			return err
		}
		if err := s.backOff(ctx); err != nil {
			return err
		}
		queues = left
	}
}

// backOff is the pause between two rounds. The mirrors that queues wait for are synchronised in it.
func (s *queueSet) backOff(ctx context.Context) error {
	s.syncMirrors(ctx, filter(s.active(), func(q *destination) bool { return q.stall.needsMirrors }))
	if !retry.Sleep(ctx, retryPause) {
		return ctx.Err()
	}
	return s.list(ctx)
}

// list brings the records of the queues up to date.
func (s *queueSet) list(ctx context.Context) error {
	all, err := s.cluster.queues(ctx)
	if err != nil {
		return err
	}
	records := make(map[archive.Name]admin.BackupQueue, len(all))
	for _, q := range all {
		records[archive.Name{VHost: q.VHost, Name: q.Name}] = q
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.records, s.listed = records, time.Now()
	return nil
}

// current is a queue's record as it was listed last.
func (s *queueSet) current(q *destination) admin.BackupQueue {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.records[q.Name]
}

// relist refreshes the queues' metadata after a failure within a round. Many queues may fail at once, so only one goroutine
// lists, and at most once a second.
func (s *queueSet) relist(ctx context.Context) {
	if !s.listing.TryLock() {
		return
	}
	defer s.listing.Unlock()
	s.mu.Lock()
	stale := time.Since(s.listed) >= time.Second
	s.mu.Unlock()
	if stale {
		_ = s.list(ctx) // the queue's own error is reported instead
	}
}

// sendRequest sends one request to the queue's master, in as many pieces as its data need.
func (s *queueSet) sendRequest(
	ctx context.Context, q *destination, request snapshot.RestoreRequest,
) (p snapshot.Progress, err error) {
	s.mu.Lock()
	record, exists := s.records[q.Name]
	s.mu.Unlock()
	switch {
	case !exists && q.id != 0:
		return p, errVanished
	// A holding queue belongs to an exchange, so a missing one points to that exchange. IsHoldingQueue also matches MQTT's tables, which
	// have no exchange.
	case !exists && state.IsHoldingQueue(q.Name.Name) && !state.IsTable(q.Name.Name):
		return p, errNoHolder
	case !exists:
		return p, errNoQueue
	case record.Down:
		return p, errDown
	case q.id == 0:
		q.id = record.ID
	case q.id != record.ID:
		return p, errReplaced
	}
	request.Address = snapshot.Address{Node: record.Master.Node, Session: s.run.Run}
	request.Queue, request.Source = q.id, q.source.ID
	data := request.Data
	for request.Size = len(data); ; {
		request.Data = data[request.Offset:min(len(data), request.Offset+s.cluster.batchSize.piece(request.Offset))]
		began := time.Now()
		err = s.cluster.at(ctx, request.Node, func(ctx context.Context, n admin.Node) (err error) {
			p, err = admin.BackupRestore.Ask(ctx, n, request)
			return err
		})
		if len(data) > 0 {
			s.cluster.batchSize.adapt(time.Since(began), len(request.Data), err)
		}
		request.Offset += len(request.Data)
		if err != nil || request.Offset == len(data) {
			return p, err
		}
	}
}

// step calls sendRequest for a queue that has begun the restore, and records the queue's progress. Any progress ends the queue's stall.
func (s *queueSet) step(
	ctx context.Context, q *destination, request snapshot.RestoreRequest,
) (snapshot.Progress, error) {
	p, err := s.sendRequest(ctx, q, request)
	switch {
	case err != nil:
		return p, err
	case !p.Begun && p.Waiting == "":
		return p, errForgotten
	case p.Number > q.number:
		q.stall = stall{}
	}
	q.number = p.Number
	if p.Waiting != "" {
		return p, waitingError(p.Waiting)
	}
	return p, nil
}
