package mirror

import (
	"fmt"
	"maps"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"warren/dataplane/backingqueue"
	"warren/dataplane/gm"
	"warren/dataplane/large"
)

// syncRun is one synchronisation as the master sees it. The master walks once through its messages for all mirrors that take part,
// the targets.
type syncRun struct {
	id       uint64
	limits   *Limits
	cursor   uint64 // what is below has been compared, and sent where it was missing
	targets  map[gm.Member]*target
	copying  bool // a mirror wants what the walk finds
	progress Progress
	spare    [][]byte // buffers of batches that were answered
}

// shared is the buffer of a batch, which all mirrors that lack the same are sent. Its memory is used again when all have answered:
// new memory for all that is copied costs more than the copying.
type shared struct {
	b     []byte
	users int // mirrors that have not answered
}

// buffer returns an empty buffer for a batch, a spare one if there is any.
func (n *syncRun) buffer() []byte {
	if i := len(n.spare) - 1; i >= 0 {
		b := n.spare[i]
		n.spare = n.spare[:i]
		return b[:0]
	}
	return make([]byte, 0, n.limits.BatchBytes+n.limits.BatchBytes/8)
}

// release ends one use of a batch's buffer. After the last use, a buffer of the usual size is kept for another batch.
func (n *syncRun) release(s *shared) {
	s.users--
	wanted := len(n.spare) < n.limits.AheadBytes/n.limits.BatchBytes
	usual := cap(s.b) > 0 && cap(s.b) <= 2*n.limits.BatchBytes
	if s.users <= 0 && wanted && usual {
		n.spare = append(n.spare, s.b)
	}
}

// target is the state of one mirror in a run.
type target struct {
	baseline uint64
	// from is the position at which the mirror's first offer began. It has what lies below from an earlier run.
	from   uint64
	offers []offer // that reach beyond the cursor, in order
	// decided says that the first offer has come, and that the mirror takes part.
	decided bool
	gives   bool   // it can be asked for messages
	sent    uint64 // number of the last batch
	// acked is the number of the last batch that the mirror has taken.
	acked uint64
	// stored is the number of the last batch that the mirror has on disk.
	stored   uint64
	sizes    []int     // of the batches from stored+1 to sent
	buffers  []*shared // of the batches from acked+1 to sent
	ahead    int       // bytes of those that it has not taken
	unstored int       // bytes of those that are not on its disk
	finished bool      // the last batch is sent
	ticks    int       // since it moved
}

// offer is what a mirror holds below to, from where its previous offer ended.
type offer struct {
	to   uint64
	held *roaring64.Bitmap
}

// waits reports whether the master expects something of the mirror: its first or next offer, or word that a batch is on disk.
func (t *target) waits(cursor uint64) bool {
	offerDue := len(t.offers) == 0 && !t.finished && cursor < t.baseline
	return !t.decided || t.stored < t.sent || offerDue
}

// full reports whether the mirror must take or store earlier batches before it is sent another.
func (t *target) full(l *Limits) bool {
	return l.Hit("AheadBatches", t.sent-t.acked >= uint64(l.AheadBatches)) ||
		l.Hit("AheadBytes", t.ahead >= l.AheadBytes) ||
		l.Hit("UnstoredBytes", t.unstored >= l.UnstoredBytes)
}

// sending counts a batch of that many bytes, in the buffer s, as under way to the mirror.
func (t *target) sending(bytes int, s *shared) {
	t.sent++
	t.sizes = append(t.sizes, bytes)
	t.buffers = append(t.buffers, s)
	s.users++
	t.ahead += bytes
	t.unstored += bytes
}

// took applies an Ack: the mirror has taken the batches up to number, and has those up to stored on disk. Their bytes stop
// counting against its limits.
func (n *syncRun) took(t *target, number, stored uint64) {
	for ; t.acked < min(number, t.sent); t.acked++ {
		t.ahead -= t.sizes[t.acked-t.stored]
		n.release(t.buffers[0])
		t.buffers[0] = nil
		t.buffers = t.buffers[1:]
	}
	for ; t.stored < min(stored, t.acked); t.stored++ {
		t.unstored -= t.sizes[0]
		t.sizes = t.sizes[1:]
	}
	t.ticks = 0
}

// eligible tells whether a mirror is to take part in a synchronisation now.
func (r *Replica) eligible(m gm.Member, j joiner) bool { return j.paused == 0 && r.needsRun(m, j) }

// needsRun reports whether a joiner is to be synchronised, now or after its pause. That is so unless it is complete, was
// cancelled, or has nothing and nobody has asked for a copy. A cancelled mirror still takes part if it is only asked for lost
// messages.
func (r *Replica) needsRun(m gm.Member, j joiner) bool {
	wanted := !j.declined || r.copiesTo(m, j)
	repaired := wanted && !j.cancelled
	return !j.whole && (repaired || r.asks(j))
}

// copiesTo tells whether a mirror is filled even if it holds nothing.
func (r *Replica) copiesTo(m gm.Member, j joiner) bool {
	automatic := r.a.Sync.Automatic && !slices.Contains(r.a.Temporary, m.Node)
	return j.requested || automatic || slices.Contains(r.a.Repaired, m.Node)
}

// asks reports whether a joiner needs a run only so that its offer shows the master's lost messages. The master holds nothing
// below its baseline, so nothing is copied, and the policy and operators have no say.
func (r *Replica) asks(j joiner) bool {
	return !j.declined && r.meta.lost.wantsBelow(j.baseline) && drained(r.q.Stats(), j.baseline)
}

// startRun broadcasts SyncStart if a mirror needs a synchronisation and is not in the present run. That run is then ended and
// begun again with all such mirrors. Their new offers keep what was sent from being sent twice.
func (r *Replica) startRun() error {
	if r.ring == nil || len(r.joiners) == 0 {
		return nil
	}
	var to []gm.Member
	more := false
	for _, m := range r.a.View.Members {
		j, ok := r.joiners[m]
		if !ok || !r.eligible(m, j) {
			continue
		}
		to = append(to, m)
		more = more || r.run == nil || r.run.targets[m] == nil
	}
	if !more {
		return nil
	}
	if r.run != nil {
		if err := r.endRun(nil, flagOver); err != nil {
			return err
		}
	}
	r.runs++
	r.run = &syncRun{id: r.runs, limits: r.limits, cursor: ^uint64(0), targets: map[gm.Member]*target{}}
	for _, m := range to {
		r.run.targets[m] = &target{baseline: r.joiners[m].baseline}
	}
	return r.cast(gm.Control, encodeSyncStart(r.run.id, to), needNothing)
}

// endRun broadcasts a SyncEnd that names the mirrors in done as complete, and marks them so. With flagOver the run ends for all
// mirrors.
func (r *Replica) endRun(done []gm.Member, flags uint64) error {
	id := uint64(0)
	if r.run != nil {
		id = r.run.id
	}
	if flags&flagOver != 0 {
		r.run = nil
	}
	class := gm.Control
	if len(done) > 0 {
		class = gm.Barrier
		if err := r.tellLoss(); err != nil { // a mirror that is like the master must know what both lack
			return err
		}
	}
	// It needs nothing of this disk: what a mirror may be vouched for against, earlier operations have asked for, and SyncEnd
	// does not count as persisted before them.
	if err := r.cast(class, encodeSyncEnd(id, flags, done), needNothing); err != nil {
		return err
	}
	for _, m := range done {
		if j, ok := r.joiners[m]; ok {
			j.whole, j.number = true, r.newest()
			r.joiners[m] = j
		}
	}
	return nil
}

// leaveOut goes on without a mirror, which is tried again after a pause.
func (r *Replica) leaveOut(m gm.Member, why string) {
	delete(r.run.targets, m)
	if j, ok := r.joiners[m]; ok {
		j.paused, j.interrupted = pausedFor, why
		r.joiners[m] = j
		r.env.Report(r.event(SyncInterrupted, m, 0, why))
	}
}

// target returns the mirror that has sent m, and its state in the run. The state is nil if m does not belong to the present run.
func (r *Replica) target(node string, incarnation uint64, m *syncMessage) (gm.Member, *target) {
	if r.run == nil || r.role != Master || m.epoch != r.term.Epoch || m.id != r.run.id {
		return gm.Member{}, nil
	}
	for g, t := range r.run.targets {
		if g.Node == node && g.Incarnation == incarnation {
			return g, t
		}
	}
	return gm.Member{}, nil
}

// takeOffer notes what a mirror holds. One that holds nothing takes part only if somebody asks for it.
func (r *Replica) takeOffer(node string, incarnation uint64, m *syncMessage) {
	g, t := r.target(node, incarnation, m)
	if t == nil {
		return
	}
	t.ticks = 0
	if j := r.joiners[g]; m.gives && !j.gives {
		j.gives = true
		r.joiners[g] = j
	}
	if !t.decided {
		j := r.joiners[g]
		if !r.copiesTo(g, j) && !m.returner && m.from == 0 && r.onlyBackfilled(m.held) {
			j.declined = true
			r.joiners[g] = j
			delete(r.run.targets, g)
			return
		}
		t.decided, t.from = true, m.from
		if !r.run.copying {
			r.run.copying = true
			r.env.Report(r.event(SyncStarted, g, r.below(t.baseline), ""))
		}
	}
	t.gives = m.gives
	t.offers = append(t.offers, offer{m.to, m.held})
}

// takeAck applies a mirror's answer to its batches, and counts it as progress if it says anything new.
func (r *Replica) takeAck(node string, incarnation uint64, m *syncMessage) {
	if _, t := r.target(node, incarnation, m); t != nil && m.number <= t.sent {
		if m.number > t.acked || m.stored > t.stored {
			r.term.syncSteps++
		}
		r.run.took(t, m.number, m.stored)
	}
}

// below estimates how many messages this master holds below a baseline.
func (r *Replica) below(baseline uint64) int {
	st := r.q.Stats()
	return max(0, st.Messages-int(min(r.next-baseline, uint64(st.Messages))))
}

// settleRun takes the mirrors out of the run that are finished or gone, and ends the run with the last of them. It follows
// every input and sends no message, so it never waits for the budget that those mirrors occupy.
func (r *Replica) settleRun() error {
	if r.run == nil {
		return nil
	}
	answered := func(t *target) bool { return t != nil && t.finished && t.acked == t.sent }
	for _, t := range r.run.targets {
		if answered(t) {
			// The walk has passed over what the disk has lost, so the mirror must hear of the loss before its SyncEnd.
			if err := r.DiskDamaged(); err != nil {
				return err
			}
			break
		}
	}
	maps.DeleteFunc(r.run.targets, func(m gm.Member, t *target) bool {
		j, ok := r.joiners[m]
		return !ok || j.whole || j.baseline != t.baseline || !holds(r.a.View, m) // gone, drained, or begun anew
	})
	var done []gm.Member
	for _, m := range r.a.View.Members {
		if answered(r.run.targets[m]) && !r.findsUntold() {
			done = append(done, m)
			delete(r.run.targets, m)
			r.env.Report(r.event(SyncDone, m, int(r.run.progress.Sent), fmt.Sprintf("%d bytes sent", r.run.progress.Bytes)))
		}
	}
	switch {
	case len(r.run.targets) == 0:
		return r.endRun(done, flagOver)
	case len(done) > 0:
		return r.endRun(done, 0)
	}
	return nil
}

// walk does the next step of the run, up to where the offers of all unfinished mirrors reach. It does nothing while one of them
// has no offer left, or has too much under way.
func (r *Replica) walk() (more bool, err error) {
	if r.role != Master {
		return false, nil
	}
	limit := ^uint64(0)
	var open []gm.Member
	for _, m := range r.a.View.Members {
		switch t := r.run.targets[m]; {
		case t == nil || t.finished:
		case len(t.offers) == 0 || t.full(r.limits):
			return false, nil
		default:
			open = append(open, m)
			limit = min(limit, t.offers[0].to)
		}
	}
	if limit == 0 || len(open) == 0 {
		return false, nil
	}
	return r.window(open, limit)
}

// window compares the master's messages from the cursor on with what the mirrors hold, as far as one batch goes, and sends
// each what it lacks and what it must drop.
func (r *Replica) window(open []gm.Member, limit uint64) (more bool, err error) {
	n := r.run
	if n.cursor == ^uint64(0) {
		for _, m := range open {
			n.cursor = min(n.cursor, n.targets[m].from)
		}
	}
	w := window{r: r, from: n.cursor, to: limit, batches: make([]syncMessage, len(open)), pieces: make([]pieces, len(open))}
	// The users of the buffer are the mirrors, and this function until it returns.
	s := &shared{users: 1}
	defer n.release(s)
	for _, m := range open {
		w.targets = append(w.targets, n.targets[m])
	}
	if err := w.fill(); err != nil {
		return false, err
	}
	if err := r.tellDelivered(w.delivered); err != nil {
		return false, err
	}
	n.cursor = max(w.to, w.from)
	s.b = w.buffer
	for i, m := range open {
		t, b := w.targets[i], &w.batches[i]
		if err := w.gone(m, t, b); err != nil {
			return false, err
		}
		for len(t.offers) > 0 && t.offers[0].to <= n.cursor {
			t.offers = t.offers[1:]
		}
		t.finished = n.cursor >= t.baseline
		if b.count == 0 && len(b.gone) == 0 && !t.finished {
			continue
		}
		own := w.pieces[i].of(s.b)
		t.sending(len(own), s)
		b.kind, b.epoch, b.id, b.number, b.to = syncBatch, r.term.Epoch, n.id, t.sent, min(n.cursor, t.baseline)
		if !r.env.SendSync(m, b.encode(), own) {
			r.leaveOut(m, "nothing can be sent to it")
		}
	}
	return true, nil
}

// window is one step's part of the walk.
type window struct {
	r        *Replica
	from, to uint64
	targets  []*target
	batches  []syncMessage // one for each target
	pieces   []pieces      // of buffer, one for each target
	buffer   []byte        // encoded entries; nil: there are none
	// delivered are the marked messages that a mirror holds already. It may have been away when they were marked.
	delivered []backingqueue.Range
}

// pieces lists the byte ranges of a batch's buffer that one mirror is sent.
type pieces []struct{ from, to int }

// add appends a byte range, and joins it to the last one if they touch.
func (p *pieces) add(from, to int) {
	if n := len(*p); n > 0 && (*p)[n-1].to == from {
		(*p)[n-1].to = to
		return
	}
	*p = append(*p, struct{ from, to int }{from, to})
}

// of returns the bytes of the pieces. It copies them only if there are several.
func (p pieces) of(buffer []byte) []byte {
	if len(p) == 1 {
		return buffer[p[0].from:p[0].to:p[0].to]
	}
	var out []byte
	for _, s := range p {
		out = large.Append(out, buffer[s.from:s.to])
	}
	return out
}

// fill walks the master's messages in the window, and encodes each message that any mirror lacks once. It also collects the
// delivery marks of messages that a mirror has already. If the batch becomes full first, w.to is lowered to where the walk has
// stopped.
func (w *window) fill() error {
	r := w.r
	messages, walked := 0, 0
	for seq, ok := r.q.Next(w.from); ok && seq < w.to; seq, ok = r.q.Next(seq + 1) {
		walked++
		if w.full(walked, messages) {
			w.to = seq
			break
		}
		start, kept := len(w.buffer), false
		for i, t := range w.targets {
			if !t.lacks(seq) {
				kept = true
				continue
			}
			if len(w.buffer) == start {
				e, held, err := r.read(seq)
				if err != nil {
					return err
				}
				if !held {
					break // its disk has lost it
				}
				if w.buffer == nil {
					w.buffer = r.run.buffer()
				}
				w.buffer = appendEntry(w.buffer, &e)
				messages++
				r.run.progress.Sent++
				r.run.progress.Bytes += uint64(len(w.buffer) - start)
			}
			w.pieces[i].add(start, len(w.buffer))
			w.batches[i].count++
		}
		if kept && r.q.Delivered(seq) {
			w.delivered = extend(w.delivered, seq)
		}
		r.run.progress.Done++
	}
	return nil
}

// full reports whether the window must end, after walked messages were looked at and messages of them were encoded.
func (w *window) full(walked, messages int) bool {
	l := w.r.limits
	if l.Hit("WalkMessages", walked > l.WalkMessages) || l.Hit("BatchBytes", len(w.buffer) >= l.BatchBytes) {
		return true
	}
	if batch := w.r.a.Sync.Batch; batch > 1 {
		return messages >= batch
	}
	return l.Hit("BatchMessages", messages >= l.BatchMessages)
}

// lacks tells whether the mirror is to be sent seq.
func (t *target) lacks(seq uint64) bool {
	return seq >= t.from && seq < t.baseline && !t.offers[0].held.Contains(seq)
}

// gone finds the positions in the window that the mirror holds and the master does not. Those that were removed in the mirror's
// absence go into the batch b, to be dropped. The mirror is asked for those that the master has lost.
func (w *window) gone(m gm.Member, t *target, b *syncMessage) error {
	var absent []backingqueue.Range
	it := t.offers[0].held.Iterator()
	it.AdvanceIfNeeded(max(w.from, t.from))
	for it.HasNext() && it.PeekNext() < min(w.to, t.baseline) {
		if seq := it.Next(); !w.r.q.Has(seq) {
			absent = extend(absent, seq)
		}
	}
	removed, wanted, err := w.r.removedOf(absent)
	if err != nil {
		return err
	}
	b.gone = removed
	w.r.run.progress.Discarded += uint64(positionsIn(removed))
	if t.gives {
		w.r.retrieve(m, wanted)
	}
	return nil
}

// SyncQueue asks that all mirrors be synchronised, whatever the policy says of copying. It reports how many are not.
// ErrNotActing if this copy is not an acting master.
func (r *Replica) SyncQueue() (mirrors int, err error) {
	if r.role != Master {
		return 0, fmt.Errorf("synchronise queue %q: %w", r.cfg.Name, ErrNotActing)
	}
	for m, j := range r.joiners {
		j.requested, j.cancelled, j.paused = true, false, 0
		r.joiners[m] = j
		mirrors++
	}
	return mirrors, r.settle()
}

// Requested is how many mirrors SyncQueue asked for are not synchronised.
func (r *Replica) Requested() (n int) {
	for _, j := range r.joiners {
		if j.requested {
			n++
		}
	}
	return n
}

// CancelSync ends the synchronisation that is under way: what was sent stays for the next one, which nothing but SyncQueue, a
// change of the policy or a new master begins for the mirrors that took part. It reports whether one was under way.
func (r *Replica) CancelSync() (bool, error) {
	if r.role != Master || r.run == nil || !r.run.copying {
		return false, nil
	}
	for m := range r.run.targets {
		j := r.joiners[m]
		j.cancelled, j.requested = true, false
		r.joiners[m] = j
	}
	r.env.Report(r.event(SyncCancelled, gm.Member{}, int(r.run.progress.Sent), ""))
	return true, r.endRun(nil, flagOver)
}

// Syncing is how far the synchronisation that is under way has come; ok is false if there is none.
func (r *Replica) Syncing() (p Progress, ok bool) {
	if r.role != Master || r.run == nil || !r.run.copying {
		return Progress{}, false
	}
	p = r.run.progress
	baseline := uint64(0)
	for _, t := range r.run.targets {
		p.Mirrors++
		baseline = max(baseline, t.baseline)
	}
	p.ToGo = uint64(max(0, r.below(baseline)-int(p.Done)))
	if st := r.q.Stats(); st.Messages > 0 {
		p.BytesAhead = p.ToGo * uint64(st.Bytes) / uint64(st.Messages)
	}
	return p, true
}

// SyncAhead calls f for each mirror of the present run, with the bytes that it was sent and has not taken, and the bytes that are
// not on its disk.
func (r *Replica) SyncAhead(f func(m gm.Member, ahead, unstored int)) {
	if r.role != Master || r.run == nil {
		return
	}
	for m, t := range r.run.targets {
		f(m, t.ahead, t.unstored)
	}
}

// Blocked tells whether the queue must take no operation now, because it synchronises and its policy says so.
func (r *Replica) Blocked() bool {
	return r.a.Sync.Blocking && r.role == Master && r.run != nil && r.run.copying
}
