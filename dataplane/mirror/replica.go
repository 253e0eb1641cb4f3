package mirror

import (
	"cmp"
	"fmt"
	"maps"

	"warren/dataplane/gm"
	"warren/dataplane/mirror/internal/standing"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// This file has the Replica's state, and the inputs that do not belong to one topic: the ring's outputs, progress of the disk, failed
// proposals, and Flush. Most inputs only record a fact and then call settle, which takes whatever step the copy's role now allows.

// Replica is one queue's copy on one node. See the package comment for who calls what; no method may be called from two
// goroutines at once.
type Replica struct {
	cfg     Config
	limits  *Limits
	env     Env
	q       backingqueue.Queue
	meta    meta        // the copy's own stored state, apart from its messages
	origin  originTable // each origin's latest publish number, to recognise repeats
	returns returns     // the messages' delivery counts and retry times
	safety  safety      // how far consumers may read a stream
	next    uint64      // the next position to be assigned

	role Role
	self gm.Member
	// assignment is the queue's newest record in the cluster's metadata.
	assignment       Assignment
	lastLoss         uint64 // the LastLossEpoch of assignments before this epoch
	ring             Ring
	view             gm.View      // the newest view that was installed in the ring
	awaitingBaseline bool         // the ring has not yet said from which message on this member receives broadcasts
	wasInRing        bool         // the copy has been in a ring, so another node may have been master and hold leases
	persist          persistQueue // ring messages whose effects are not durable yet

	stream          stream
	copyState       standing.State // whether the copy follows the master, and its disk is trusted
	lacking         lacking        // positions of messages that the master holds and this mirror does not
	lackingUnlisted shortfall      // messages at unknown positions that the copy lacks while it does not follow the master
	// lines collects the master's table of origins from Origins operations, until the Position that follows them.
	lines []originLine
	// table is set if lines began with the first chunk, and so is complete when the Position comes.
	table    bool
	joiners  map[gm.Member]joiner
	departed map[gm.Member]bool // members that left the view; true once no more of their messages can come
	// awaitedMasterEnd is, in a planned move, the state that stream must reach before this copy acts: the old master has ended its epoch.
	awaitedMasterEnd     stream
	grants               uint64 // the newest view version that LeaseGrantsExpired has covered
	unsyncProposed       bool   // MirrorUnsynchronised is proposed and not committed
	masterActingProposed bool   // MasterActing is proposed and not committed
	followingReported    bool   // ReportFollowing is proposed for this epoch

	purgedAt clock.Even // see PurgedAt

	arrivals      arrivals
	backlog       unwrittenBacklog
	consumerStats consumerStats
	storedWanted  wantedRecords // the stored list of lost positions
	storedNextRef uint64        // meta.nextRef as the disk has it, which may be ahead

	catchUp    // a mirror's progress in getting the messages below its baseline
	gate       Gate
	runs       map[gm.Member]*syncRun   // a master's synchronisations under way
	retrievals map[gm.Member]*retrieval // a master's retrievals of lost messages under way
	lastRun    uint64                   // the number of the newest run

	term     term  // the state of a master during one epoch
	diskFull bool  // a publish found no room on the disk
	err      error // why this copy has failed
}

// stream is the state of the sequence of operations on the ring: which master sends them, in which epoch, and whether it has ended that
// epoch. A mirror "follows the stream" while it applies every operation.
type stream struct {
	epoch  uint64
	master gm.Member
	ended  bool
}

// joiner is a master's record of a mirror that is not synchronised. The mirror follows the stream from the position baseline on, and needs
// a synchronisation for older messages.
type joiner struct {
	baseline uint64
	// number is the broadcast that all members must have persisted before the mirror is proposed as synchronised.
	number uint64
	whole  bool // the mirror was told that it has all of the master's messages below the baseline
	// proposed says that MirrorSynchronised is under way.
	proposed bool

	requested bool // an operator has asked for its synchronisation
	declined  bool // the mirror holds no old messages, and nobody has asked to copy the backlog
	offered   bool // the mirror has listed its messages, so it can be asked for lost ones (retrieve.go)
	asked     bool // the mirror is a holder, and has been asked for all lost messages (holders.go)
	released  bool // ReleaseHolder is under way
	// cancelled says that an operator has cancelled the mirror's synchronisation.
	cancelled   bool
	paused      int    // ticks until its synchronisation is tried again
	interrupted string // why its last synchronisation was interrupted
}

// New makes the copy over its open backing queue. It is Idle until the first Assign whose view includes this node. An error means that the
// copy's stored state cannot be read, and the store must be quarantined.
func New(c Config) (*Replica, error) {
	m, err := decodeMeta(c.Store.Meta())
	if err != nil {
		return nil, fmt.Errorf("open copy of queue %q in vhost %q: %w", c.Name, c.VHost, err)
	}
	r := &Replica{
		cfg: c, limits: cmp.Or(c.Limits, &defaultLimits), env: c.Env, gate: cmp.Or[Gate](c.Gate, openGate{}), q: c.Store, meta: m,
		copyState: standing.Open(standing.Disk{Damaged: c.Recovery.Damaged, UnknownPositions: c.Recovery.MayHaveLostMore, Outdated: c.Outdated}),
		joiners:   map[gm.Member]joiner{}, departed: map[gm.Member]bool{},
	}
	// The store may have lost more messages than it can name positions for.
	unnamed := c.Recovery.Lost - min(c.Recovery.Lost, uint64(positionsIn(r.q.Lost())))
	r.lackingUnlisted = shortfall{unnamed, m.lacks.more || c.Recovery.MayHaveLostMore || c.Outdated}
	r.next = max(1, r.q.Stats().NextSeq)
	if err := r.loadRecords(); err != nil {
		return nil, fmt.Errorf("open copy of queue %q in vhost %q: %w", c.Name, c.VHost, err)
	}
	r.loadLacking()
	r.assumeUnstoredLosses()
	r.forgetClosed()
	r.storedNextRef = m.nextRef
	return r, nil
}

// loadRecords reads what the store keeps in its table of origins: origins, consumer statistics, ages, lost positions and delivery
// counts.
func (r *Replica) loadRecords() error {
	stored, err := r.records().read()
	if err != nil {
		return err
	}
	r.origin.load(stored.origins)
	r.consumerStats.ConsumerStats = stored.consumerStats
	r.arrivals.load(stored.marks, r.next)
	r.storedWanted = stored.wanted
	if err := stored.wanted.refine(&r.meta.lost); err != nil {
		return err
	}
	return r.returns.load(stored.counts)
}

// Role is what this copy is at present.
func (r *Replica) Role() Role { return r.role }

// Self is this copy's place in the view, zero while Idle.
func (r *Replica) Self() gm.Member { return r.self }

// Store is the backing queue, for reading.
func (r *Replica) Store() backingqueue.Queue { return r.q }

// Synchronised reports whether this copy, by its own knowledge, has the whole content of the queue. The record may say otherwise.
func (r *Replica) Synchronised() bool {
	// unreconciled means that the copy has joined a view and has not been synchronised since. Such a copy still counts if it is Partial,
	// that is, a reserve copy that has every confirmed message; see AcceptReserve.
	reconciled := !r.meta.unreconciled || r.copyState.Extent() == standing.Partial
	return r.copyState.IsTrusted() && reconciled
}

// settle takes the steps that any input may have made possible. A promoted copy tries to act. A master serves its joiners. An ending master
// proposes the transfer. A mirror stops following if it is damaged, and tells the metadata if they wrongly count it as synchronised.
func (r *Replica) settle() error {
	switch r.role {
	case Promoting:
		return r.tryBeginActing()
	case Master:
		if err := r.sendPosition(); err != nil {
			return err
		}
		if err := r.backfill(); err != nil {
			return err
		}
		r.askHolders()
		if err := r.endRetrievals(); err != nil {
			return err
		}
		r.resumeRetrievals()
		if err := r.endFinishedRuns(); err != nil {
			return err
		}
		return r.startRuns()
	case Ending:
		r.tryTransfer()
	case Mirror:
		// A damaged mirror goes on following while the record counts it as synchronised, since it may be the best copy that is left if the
		// master fails. Once the record has changed, the mirror joins anew, so that a synchronisation repairs it.
		if r.copyState.IsFollowing() && !r.copyState.IsTrusted() && !r.recordedAsSynchronised(r.self) {
			return r.stopFollowing((*standing.State).Detach, "the disk has lost messages")
		}
		if complete := r.copyState.IsFollowing() && r.Synchronised(); r.recordedAsSynchronised(r.self) && r.ring != nil && !complete {
			r.proposeSelfUnsynchronised("this copy does not follow the stream")
		}
		if r.recordedAsSynchronised(r.self) && len(r.owed) > 0 {
			r.proposeSelfUnsynchronised("the master has recovered lost messages that this copy lacks")
		}
	}
	return nil
}

// Output handles the next output of the ring member. The ring's driver handles Send and ResetLink itself.
func (r *Replica) Output(o gm.Output) error {
	if r.role == Expelled || r.ring == nil {
		return nil
	}
	var err error
	switch o.Kind {
	case gm.Deliver:
		if o.Sender != r.self {
			err = r.deliver(o)
		}
	case gm.Progress:
		r.term.received = max(r.term.received, o.Received)
		r.term.persisted = max(r.term.persisted, o.Persisted)
	case gm.SenderClosed:
		r.closed(o.Sender)
		if holds(r.view, o.Sender) {
			return r.failed("take SenderClosed", fmt.Errorf("%w: of %v, which is in the view", ErrDefect, o.Sender))
		}
	case gm.Joined:
		err = r.joined(o.Baselines)
	// The ring has skipped messages for this member, so the copy has missed operations.
	case gm.BaselineRaised:
		r.table = false
		if r.copyState.IsFollowing() {
			err = r.requestNewBaseline(fmt.Sprintf("baseline of %s raised from %d to %d", o.Sender.Node, o.From, o.Number))
		}
	case gm.Expelled:
		r.stop("expelled from the ring", true)
	case gm.WindowOpen:
		err = r.windowOpen()
	}
	if err != nil {
		return err
	}
	return r.settle()
}

// closed notes that no further message of the departed member m will come. A ring that this copy has just joined may report that before it
// names m in its baselines, so the fact is kept until joined is called.
func (r *Replica) closed(m gm.Member) {
	if r.awaitingBaseline {
		r.departed[m] = true
		return
	}
	delete(r.departed, m)
}

// joined is called when the ring says from which message on this member receives each sender's broadcasts. It notes the senders that have
// left already. A mirror that does not follow the stream then waits for a baseline, and notes on disk that its old content is not up to
// date.
func (r *Replica) joined(bs []gm.Baseline) error {
	r.awaitingBaseline = false
	for _, b := range bs {
		if _, known := r.departed[b.Sender]; !known && !holds(r.view, b.Sender) {
			r.departed[b.Sender] = false
		}
	}
	maps.DeleteFunc(r.departed, func(_ gm.Member, closed bool) bool { return closed })
	if r.copyState.IsFollowing() || r.role == Promoting || r.view.Members[0] == r.self {
		return nil
	}
	r.copyState.AwaitBaseline()
	// The note is on disk already, unless the disk has since lost messages at unknown positions (UnknownGaps).
	if noted := r.meta.unreconciled && !r.meta.baselineKnown; noted && r.copyState.Content() != standing.UnknownGaps {
		return nil
	}
	return r.awaitBaseline()
}

// DurableAdvanced is called when more of the store's changes have become durable. It tells the ring, and the master of a
// synchronisation. Confirms follow at the next Flush.
func (r *Replica) DurableAdvanced() {
	r.reportPersisted()
	if r.role != Expelled && r.batchesStored() {
		r.ackBatches()
	}
}

// LeaseGrantsExpired says that every member of the view with that version has confirmed that all leases have expired which it granted to
// incarnations that were declared down without being fenced (metadata.md). A promoted master waits for this, because an old master that is
// only cut off may go on acting until those leases expire.
func (r *Replica) LeaseGrantsExpired(version uint64) error {
	r.grants = max(r.grants, version)
	return r.settle()
}

// ProposalFailed says that a command of Env.Propose was refused or got no answer. The copy proposes it again if it is still
// needed, so the caller should wait a moment before this call. A failed TransferMaster makes the old master ask to continue.
func (r *Replica) ProposalFailed(c state.Command) error {
	switch c := c.(type) {
	case *state.MirrorSynchronised:
		m := gm.Member{Node: c.Node, Incarnation: c.Incarnation, JoinIndex: c.JoinIndex}
		if j, ok := r.joiners[m]; ok {
			j.proposed = false
			r.joiners[m] = j
		}
	case *state.MirrorUnsynchronised:
		m := gm.Member{Node: c.Node, Incarnation: c.Incarnation, JoinIndex: c.JoinIndex}
		if m == r.self {
			r.unsyncProposed = false
		} else if r.term.staleMirrors[m] {
			r.proposeStaleMirror(m)
		}
	case *state.ReleaseHolder:
		for m, j := range r.joiners {
			j.released = j.released && m.Node != c.Node
			r.joiners[m] = j
		}
	case *state.ReportFollowing:
		r.followingReportFailed(c)
	case *state.MasterActing:
		r.masterActingProposed = false
	case *state.TransferMaster:
		if c.Epoch == r.term.Epoch {
			r.HandOverTimeout()
		}
	case *state.KeepMaster:
		if c.Epoch == r.term.Epoch+1 {
			r.term.move.keeping = false
		}
	}
	return nil
}

// Flush ends a batch of inputs. It asks the disk for a sync if something waits for one, and tells the ring what is durable. A master that
// holds its leases also passes the confirms and stable removals to the queue process.
func (r *Replica) Flush() error {
	if err := r.broadcastGathered(); err != nil {
		return err
	}
	if err := r.broadcastConsumerStats(); err != nil {
		return err
	}
	if err := r.broadcastCounts(false); err != nil { // false: counts that are not urgent may wait while the ring is full
		return err
	}
	if r.role == Expelled {
		return r.err
	}
	if err := r.storeReturns(); err != nil {
		return err
	}
	if err := r.settle(); err != nil {
		return err
	}
	r.reportPersisted()
	r.sync()
	if r.role != Master || r.ring != nil && !r.env.LeasesHeld() {
		return nil
	}
	if err := r.proposeSynchronised(); err != nil {
		return err
	}
	r.emitStableEvents()
	if err := r.broadcastGathered(); err != nil { // an event may have closed origins
		return err
	}
	if err := r.broadcastSafe(); err != nil {
		return err
	}
	r.reportPersisted() // again, for the changes that the queue process made in response to the events
	r.sync()
	return nil
}

// Close ends the copy and keeps what it has on disk.
func (r *Replica) Close() error {
	r.End()
	if err := r.q.Close(); err != nil {
		return fmt.Errorf("close copy of queue %q: %w", r.cfg.Name, err)
	}
	return nil
}

// End is Close without closing the store, which waits for the disk. The caller closes the store afterwards.
func (r *Replica) End() {
	if r.role != Idle && r.err == nil {
		_ = r.markUndatedArrivals() // a release before 0.5 has stored no arrival times; a failure costs only those
	}
	if r.role == Mirror && r.copyState.IsFollowing() && r.meta.unreconciled {
		_ = r.saveMeta() // stores that fewer messages are lacking now; if that fails, the older, higher number stays
	}
	if r.role != Expelled {
		r.stop("closed", false)
	}
}

// Delete ends the copy and gives its space back.
func (r *Replica) Delete() error {
	if r.role != Expelled {
		r.stop("deleted", false)
	}
	if err := r.q.Delete(); err != nil {
		return fmt.Errorf("delete copy of queue %q: %w", r.cfg.Name, err)
	}
	return nil
}

// stop ends this copy's part in the queue for good. With expelled, it also reports the event WasExpelled, with the reason why.
func (r *Replica) stop(why string, expelled bool) {
	if r.role == Master || r.role == Ending {
		r.env.Resigned(Stopped)
	}
	if r.ring != nil {
		r.ring.Leave()
		r.ring = nil
	}
	r.role = Expelled
	r.dropRuns()
	r.setSafe(0)
	if expelled {
		r.env.Report(r.event(WasExpelled, r.self, 0, why))
	}
}

// failed stops the copy because of err, and returns the error with its context. Flush returns the same error, because the queue
// process ignores errors once it has resigned.
func (r *Replica) failed(what string, err error) error {
	r.stop(what, false)
	r.err = fmt.Errorf("%s for queue %q in vhost %q, epoch %d: %w", what, r.cfg.Name, r.cfg.VHost, r.assignment.Epoch, err)
	return r.err
}

// event makes an Event with the present epoch and view. n is its number of messages.
func (r *Replica) event(k EventKind, m gm.Member, n int, detail string) Event {
	return Event{Kind: k, Epoch: r.assignment.Epoch, View: r.assignment.View.Version, Member: m, Messages: n, Detail: detail}
}

// find returns the member of v that is this incarnation of this node.
func (r *Replica) find(v gm.View) (gm.Member, bool) {
	for _, m := range v.Members {
		if m.Node == r.cfg.Node && m.Incarnation == r.cfg.Incarnation {
			return m, true
		}
	}
	return gm.Member{}, false
}

// recordedAsSynchronised reports whether the metadata count m as synchronised.
func (r *Replica) recordedAsSynchronised(m gm.Member) bool {
	for i, x := range r.assignment.View.Members {
		if x == m {
			return i < len(r.assignment.Synchronised) && r.assignment.Synchronised[i]
		}
	}
	return false
}

// isLossyPromotion reports whether this copy is named master although it was not synchronised.
func (r *Replica) isLossyPromotion() bool {
	return r.assignment.Status == Running && r.assignment.Master == r.self && (r.assignment.LastLossEpoch == r.assignment.Epoch || !r.recordedAsSynchronised(r.self))
}

// holds reports whether m is a member of the view.
func holds(v gm.View, m gm.Member) bool {
	for _, x := range v.Members {
		if x == m {
			return true
		}
	}
	return false
}

// proposeSelfUnsynchronised proposes MirrorUnsynchronised for this copy, which the record counts as synchronised although it is not. Only one such
// proposal is under way at a time.
func (r *Replica) proposeSelfUnsynchronised(why string) {
	if !r.unsyncProposed {
		r.unsyncProposed = true
		r.env.Propose(&state.MirrorUnsynchronised{
			Queue: uint64(r.cfg.Queue), Node: r.self.Node, Incarnation: r.self.Incarnation, JoinIndex: r.self.JoinIndex, Reason: why,
			UnlessLast: r.HasOnlyKnownLosses() && (r.copyState.IsFollowing() || r.role == Promoting),
		})
	}
}

// Backing returns the interface through which the queue process uses the master. It is usable from Env.BecameMaster until Env.Resigned.
func (r *Replica) Backing() queue.Backing { return backing{r} }

// Progress returns the number of this copy's newest broadcast, and the numbers up to which every member of the view has received and
// persisted its broadcasts. ok is false if there is no ring.
func (r *Replica) Progress() (last, received, persisted uint64, ok bool) {
	return r.term.last, r.term.received, r.term.persisted, r.ring != nil
}
