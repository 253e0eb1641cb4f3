package queuehost

import (
	"context"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/queues/deadletter"
	"warren/dataplane/link"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// This file collects the figures of the queues whose masters are on this node, for operators' listings, the HTTP API and the
// metrics. The holdings are the unsettled messages of each consumer.

// figuresTimeout is how long a node waits for the figures of all its queues together. So a queue that hangs on its disk delays a listing by
// no more than that, and only its own figures are missing. figuresCallTimeout is how long another node waits for the answer.
const (
	figuresTimeout     = 2 * time.Second
	figuresCallTimeout = figuresTimeout + time.Second
)

// idleFiguresAge is how long the cached figures of an idle queue stay valid if it has messages in memory, which the store may page out
// meanwhile.
const idleFiguresAge = time.Minute

// idleFigures are the cached figures of a queue to which nothing has happened since the time at.
type idleFigures struct {
	info.Figures
	at time.Time
}

// cacheIdleFigures keeps the figures of an idle queue, so that lists of thousands of queues need not wake them all. It is called by the actor
// after everything else was done.
func (c *queueCopy) cacheIdleFigures() {
	c.asked = false
	f := c.figures()
	losingReturns := f.ReturnLoss != nil && f.ReturnLoss.Growing
	if f.DroppedLetters != nil || losingReturns { // These figures can change with a new binding or with time, and neither wakes the queue.
		return
	}
	// The figures are cached only if time alone cannot change them: the rates have settled (IsStable, IsIdle), no synchronisation runs or
	// waits, and no mirror lags.
	if f.Known && c.process.Counters().IsStable && c.failures.IsIdle() && f.ConsumerProgress.IsStable() && !f.Syncing && f.SyncWaitsFor == "" && f.MirrorLag == 0 && f.MirrorWindow == 0 {
		c.idle.Store(&idleFigures{f, time.Now()})
	}
}

// figures returns the figures of the given queues. They are Known only for queues whose masters are on this node.
func figures(ctx context.Context, h *Host, ids []uint64) []info.Figures {
	return askCopies(ctx, h, ids, false)
}

const callHoldings = "queue.holdings"

// UnackedStats is like Figures, but also fills in info.Figures.UnackedStats, the unsettled messages of each consumer.
func (r Remote) UnackedStats(ctx context.Context, node string, queues []uint64) ([]info.Figures, error) {
	if r.Host != nil && node == r.Self {
		return askCopies(ctx, r.Host(), queues, true), nil
	}
	ctx, cancel := context.WithTimeout(ctx, figuresCallTimeout)
	defer cancel()
	f, err := link.Ask[[]info.Figures](ctx, r, node, callHoldings, queues)
	if err == nil && len(f) != len(queues) {
		return r.Figures(ctx, node, queues)
	}
	return f, err
}

// holdings answers callHoldings.
func (s Server) holdings(ctx context.Context, _ link.PeerID, body []byte) ([]byte, error) {
	ids, err := decodeQueueIDs(body)
	if err != nil {
		return nil, err
	}
	return link.Marshal(askCopies(ctx, s.Host(), ids, true))
}

// askCopies returns the figures of the queues, in their order; only those of masters on this node are Known. An idle queue is
// answered from its cache without being woken. With holdings, the figures also say what each consumer holds. h may be nil.
func askCopies(ctx context.Context, h *Host, ids []uint64, holdings bool) []info.Figures {
	var now clock.Even
	if h != nil {
		now = h.cfg.Clock.Time()
	}
	return gatherFigures(ctx, ids, func(id uint64, answer chan<- info.Figures) bool {
		if h == nil {
			return false
		}
		c := h.copy(backingqueue.ID(id))
		if c == nil || !c.master.Load() {
			return false
		}
		f := c.idle.Load()
		// The cache has no holdings, so it answers a request for them only if the queue has no consumers.
		if f != nil && (!holdings || f.Consumers == 0) && (f.MessagesRAM == 0 || time.Since(f.at) < idleFiguresAge) {
			answer <- c.withBlockReason(withCurrentAges(f.Figures, now))
			return true
		}
		c.do(func() error {
			c.asked = true // makes the actor call cacheIdleFigures when it has nothing left to do
			f := c.figures()
			if holdings && f.Known {
				f.UnackedStats = c.process.UnackedStats()
			}
			answer <- c.withBlockReason(f)
			return nil
		})
		return true
	})
}

// withBlockReason adds why the publishers of the queue's virtual host are blocked, which may explain consumers that hold messages and
// are quiet. It is not cached, since it changes while the queue is idle.
func (c *queueCopy) withBlockReason(f info.Figures) info.Figures {
	if f.ConsumerProgress == nil || len(f.ConsumerProgress.Quiet) == 0 || c.host.cfg.BlockReason == nil {
		return f
	}
	if reason, since := c.host.cfg.BlockReason(c.record.Load().Vhost); reason != "" {
		f.ConsumerProgress = new(*f.ConsumerProgress) // a copy, because the cached figures share ConsumerProgress
		f.ConsumerProgress.Blocked, f.ConsumerProgress.BlockedSince = reason, f.ConsumerProgress.Now.Add(-time.Since(since).Milliseconds())
	}
	return f
}

// gatherFigures asks all queues at once and waits for at most figuresTimeout. ask reports whether an answer will come, and must not block.
// Queues that do not answer in time are marked as TimedOut.
func gatherFigures(ctx context.Context, ids []uint64, ask func(id uint64, answer chan<- info.Figures) bool) []info.Figures {
	out := make([]info.Figures, len(ids))
	answers := make(chan info.Figures, len(ids))
	waiting := map[uint64]int{} // index in out
	for i, id := range ids {
		out[i].ID = id
		if _, twice := waiting[id]; !twice && ask(id, answers) {
			waiting[id] = i
		}
	}
	ctx, cancel := context.WithTimeout(ctx, figuresTimeout)
	defer cancel()
	for len(waiting) > 0 {
		select {
		case f := <-answers:
			out[waiting[f.ID]] = f
			delete(waiting, f.ID)
		case <-ctx.Done():
			for _, i := range waiting {
				out[i].TimedOut = true
			}
			return out
		}
	}
	return out
}

// figures returns the copy's figures. It is called by the actor.
func (c *queueCopy) figures() info.Figures {
	f := info.Figures{ID: uint64(c.id)}
	if c.replica == nil || !c.master.Load() {
		return f
	}
	counters, stats := c.process.Counters(), c.replica.Store().Stats()
	f = info.Figures{
		ID: uint64(c.id), Known: true, Messages: uint64(counters.Ready + counters.Unacked + counters.KeptLetters), MessagesReady: uint64(counters.Ready),
		MessagesUnacknowledged: uint64(counters.Unacked), MessagesPersistent: uint64(stats.Persistent), MessagesRAM: uint64(stats.MessagesRAM),
		MessageBytes: uint64(stats.Bytes), MessageBytesReady: uint64(counters.ReadyBytes),
		MessageBytesUnacknowledged: uint64(counters.UnackedBytes), MessageBytesPersistent: uint64(stats.PersistBytes),
		MessageBytesRAM: uint64(stats.BytesRAM), Memory: uint64(stats.IndexBytes + stats.BytesRAM),
		Consumers: uint64(counters.Consumers), ConsumerCapacity: counters.Capacity,
		MessageStats: counters.Messages.WithWallClock(counters.Active, c.calendar()),
		Footprint:    uint64(footprint(stats)),
	}
	if counters.Delayed > 0 {
		f.MessagesDelayed, f.NextRetry, f.LastRetry = uint64(counters.Delayed), counters.NextRetry, counters.LastRetry
		f.Messages += f.MessagesDelayed
	}
	f.Discarded, f.ReturnLoss, f.LimitIncrease = counters.Discards, c.process.ReturnLoss(c.routeOfLetters), c.process.LimitIncrease()
	f.Rejections, f.Overflow, f.ExcludedMirrors = c.process.Rejections(), c.process.Overflow(), c.stall.leftOut()
	f.EndsWithMove, f.MoveAbandoned = c.endsWithMove(), c.moves.whyAbandoned()
	// Altered identifies the last change of the queue's options, and is reported only once the master serves by those options.
	if c.process.Serving() && !c.process.AwaitsRestart() {
		f.Altered = c.q.Altered
	}
	if r := f.Rejections; r != nil {
		r.Since = c.calendar().Real(c.process.Now().Add(-r.First))
	}
	if c.letters.out != nil {
		c.letters.out.AddLosses(&f.Discarded)
		f.DroppedLetters = c.letters.out.RecentDrops(c.q, c.letters.to, c.host.cfg.Clock.Time())
		f.StalledLetters = min(c.letters.out.Stalled(), uint64(counters.DeadLetters))
	}
	f.FailureRates = c.failures.Measure(c.process.Now(), counters.Rejected, f.Discarded.Destroyed())
	if s := counters.SingleActive; s != nil {
		f.SingleActiveConsumerTag = s.Tag
		f.Active = info.ConsumerID{Node: s.Node.Name, Incarnation: s.Node.Incarnation, Number: s.ID}
	}
	if e := counters.Exclusive; e != nil {
		f.ExclusiveConsumerTag = e.Tag
		f.ExclusiveConsumerPID = info.PID{Node: e.Node.Name, Creation: e.Node.Incarnation, ID: e.Connection, Serial: e.Channel}
	}
	f.Groups = c.process.GroupFigures()
	if f.Groups != nil {
		f.Memory += uint64(f.Groups.Memory)
	}
	f.MessagesDLX, f.PublishesWaiting = uint64(counters.DeadLetters), uint64(counters.Held)
	if f.Messages > 0 {
		f.ConsumerProgress = c.process.ConsumerProgress()
	}
	c.describeOldest(&f, stats.FirstSeq)
	f.Lost, f.LostMore = c.replica.Losses()
	f.Regained = c.replica.TotalLost() - f.Lost
	// Messages that a returning copy offered too late count as lost, although they may never have been confirmed.
	f.InDoubt = c.q.LateMessages()
	f.Lost += f.InDoubt
	f.LostPositions = c.replica.LostPositions()
	f.RoomReserved = uint64(c.process.RoomReserved())
	if last, received, _, ok := c.replica.Progress(); ok {
		f.MirrorLag, f.MirrorLagSeconds = last-min(last, received), c.stall.lag.Behind().Seconds()
	}
	if c.ring != nil {
		if st := c.ring.Group().Stats(); st.Window > 0 {
			f.MirrorWindow = min(1, float64(st.Unstable)/float64(st.Window))
		}
	}
	c.syncing.figures(&f)
	f.Syncing = f.Syncing || c.replica.Retrieving()
	return f
}

// routeOfLetters reports whether the queue's dead letters would reach any queue, and names the targets that are bounded.
func (c *queueCopy) routeOfLetters() (routed bool, bounded []string) {
	c.host.cfg.Metadata.View(func(s *state.State) {
		outcome, targets := deadletter.PredictOutcome(s, c.q)
		routed, bounded = len(outcome.Risks()) == 0, targets
	})
	return routed, bounded
}

// streamCopy returns the state of this copy, or nil unless it is an open copy of a stream. It is called by the actor.
func (c *queueCopy) streamCopy() *StreamCopy {
	if c.replica == nil || c.q.Type != state.Stream {
		return nil
	}
	store := c.replica.Store()
	stats := store.Stats()
	safe, _ := c.replica.SafePosition()
	return &StreamCopy{First: max(stats.FirstSeq, 1), End: max(stats.NextSeq, 1), Safe: max(safe, 1), Files: store.Files()}
}
