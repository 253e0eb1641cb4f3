package mirror

import (
	"fmt"
	"maps"
	"slices"

	"warren/dataplane/base/fastmsgpack"
	"warren/dataplane/storage/backingqueue"
)

// This file defines and encodes the meta, the small state that a copy stores beside its messages. After a restart, the meta tells the copy
// whether it is complete, which part of its history it shares with a master, which messages the queue has lost, and which repeated
// publishes it must nack. A meta of an earlier version has fewer fields, and stays readable.

const metaVersion = 1

// metaFields is how many fields this version writes in every meta. The first version wrote 9, and the next 13. The optional list of lacking
// positions is one more.
const metaFields = 15

// epochStart is one entry of the epoch table. The master of that epoch assigned the positions from first on.
type epochStart struct{ epoch, first uint64 }

// floor records the promotion, in epoch, of a copy that could not name the messages that it lacked (mirroring.md, Delta). If the master
// lacks a message from before that promotion, the message may have been lost and not consumed. So a returning copy quarantines such a
// message instead of deleting it (discard.go). If known is set, that applies only to positions below seq.
type floor struct {
	epoch, seq uint64
	known      bool
}

// meta is the state that a copy keeps durably beside its messages and its table of origins.
type meta struct {
	epochs []epochStart
	floor  floor
	// unreconciled is set if this copy has joined a view and has not been synchronised since. baseline is the position from which it
	// receives all operations, if baselineKnown. Until then it is where the copy's earlier history begins, or 0.
	unreconciled  bool
	baseline      uint64
	baselineKnown bool
	nextRef       uint64
	// losses has, by ref, the number up to which an origin's publishes may have been lost. A repeat of such a publish is nacked unless its
	// message is held (mirroring.md, origins).
	losses map[uint64]uint64
	// refused has, by ref, the numbers of an origin's nacked publishes, as ascending runs.
	refused map[uint64][]backingqueue.Range
	// lacks is how many messages below the baseline this copy did not have when the meta was written. If the copy was never told, the
	// number is marked as unknown.
	lacks shortfall
	lost  lostMessages // the queue's account of all messages that it has lost
	// lacking covers the positions of the messages that lacks counts. It is nil if no list is stored, as by releases before 0.8,
	// and empty if the copy lacks none.
	lacking []backingqueue.Range
}

// shortfall is a number of missing messages. more says that an unknown number of others is missing, too.
type shortfall struct {
	messages uint64
	more     bool
}

// lastEpoch returns the newest epoch that this copy knows, or 0 if it knows none.
func (m *meta) lastEpoch() uint64 {
	if len(m.epochs) == 0 {
		return 0
	}
	return m.epochs[len(m.epochs)-1].epoch
}

// begin adds an epoch that gives out positions from first on. It drops the epochs that gave out no position before first, and the oldest
// entries beyond Limits.Epochs. A master that is opened again within its epoch changes nothing. Limits.NoteReached, here and below, returns its
// condition and reports that the named limit was reached.
func (m *meta) begin(epoch, first uint64, l *Limits) {
	if epoch == m.lastEpoch() {
		return
	}
	for n := len(m.epochs); n > 0 && m.epochs[n-1].first >= first; n-- {
		m.epochs = m.epochs[:n-1]
	}
	m.epochs = append(m.epochs, epochStart{epoch, first})
	if n := len(m.epochs) - l.Epochs; l.NoteReached("Epochs", n > 0) {
		m.epochs = slices.Clone(m.epochs[n:])
	}
}

// republishedFrom returns the first position at which a message may stand that an earlier epoch delivered from another position. That
// happens when a master dies with a message that only it had, and the message is published again. ok is false if the queue is
// still in its first epoch.
func (m *meta) republishedFrom() (from uint64, ok bool) {
	switch {
	case len(m.epochs) == 0:
		return 0, false
	case isTruncated(m.epochs): // the epochs of the oldest positions are forgotten, so those are searched as well
		return 0, true
	case m.epochs[0].epoch > 1:
		return m.epochs[0].first, true
	case len(m.epochs) == 1:
		return 0, false
	}
	return m.epochs[1].first, true
}

// epochOf returns the epoch that assigned seq, or 0 if that is not known.
func (m *meta) epochOf(seq uint64) uint64 {
	i, found := slices.BinarySearchFunc(m.epochs, seq, func(e epochStart, seq uint64) int {
		switch {
		case e.first < seq:
			return -1
		case e.first > seq:
			return 1
		}
		return 0
	})
	if !found {
		i--
	}
	if i < 0 {
		return 0
	}
	return m.epochs[i].epoch
}

// refuse notes that number was nacked.
func (m *meta) refuse(ref, number uint64, l *Limits) {
	rs := m.refused[ref]
	if n := len(rs); n > 0 && rs[n-1].Last+1 == number {
		rs[n-1].Last = number
		return
	}
	m.refused[ref] = append(rs, backingqueue.Range{First: number, Last: number})
	m.forgetRefusals(l)
}

// forgetRefusals keeps the number of runs of refused publishes within its limit. The origin with the most runs gives up its
// oldest, and is treated as if it had lost messages up to there: a repeat is nacked unless the message is held.
func (m *meta) forgetRefusals(l *Limits) {
	total, most := 0, uint64(0)
	for ref, rs := range m.refused {
		total += len(rs)
		n := len(m.refused[most])
		winsTie := len(rs) == n && ref < most
		if len(rs) > n || winsTie {
			most = ref
		}
	}
	if !l.NoteReached("RefusedRanges", total > l.RefusedRanges) {
		return
	}
	rs := m.refused[most]
	m.losses[most] = max(m.losses[most], rs[0].Last)
	m.refused[most] = slices.Delete(rs, 0, 1)
	if len(rs) == 1 {
		delete(m.refused, most)
	}
}

func (m *meta) isRefused(ref, number uint64) bool {
	for _, r := range m.refused[ref] {
		if r.First <= number && number <= r.Last {
			return true
		}
	}
	return false
}

// settle forgets the losses and refusals of an origin's publishes up to number, which will never be repeated. For the same reason, the
// stale entries may stay on disk until the next write.
func (m *meta) settle(ref, number uint64) {
	if l, ok := m.losses[ref]; ok && l <= number {
		delete(m.losses, ref)
	}
	rs := m.refused[ref]
	for len(rs) > 0 && rs[0].Last <= number {
		rs = rs[1:]
	}
	if len(rs) == 0 {
		delete(m.refused, ref)
	} else {
		m.refused[ref] = rs
	}
}

// saveMeta writes the meta, with the present count of what this copy lacks and with the exact list of lost positions. It stores
// nextRef ahead of its true value, so that further origins can be opened without another write.
func (r *Replica) saveMeta() error {
	r.meta.lacks = r.missingCount()
	stored := r.meta
	stored.lacking = nil
	if stored.unreconciled {
		r.limits.NoteReached("LackingRanges", len(r.lacking.positions) > r.limits.LackingRanges)
		stored.lacking = append([]backingqueue.Range{}, mergeRuns(r.lacking.positions, r.limits.LackingRanges)...)
	}
	// The margin grows with the size of the meta and with the number of open origins, such as dead letters in flight.
	stored.nextRef += uint64(len(stored.losses) + len(stored.refused) + len(r.origin.byRef)/2)
	err := r.saveWanted(func(runs int) error {
		stored.lost = stored.lost.withMergedRuns(runs)
		_, err := r.q.SetMeta(stored.encode(r.limits))
		return err
	})
	if err != nil {
		return r.failed("write meta", err)
	}
	r.storedNextRef = stored.nextRef
	return nil
}

// encode returns the stored form of the meta. It cuts the lists of losses, refusals and wanted positions to their limits.
func (m *meta) encode(l *Limits) []byte {
	fields := metaFields
	if m.lacking != nil {
		fields++
	}
	b := fastmsgpack.AppendArray(make([]byte, 0, 128), fields)
	b = appendFloor(appendEpochs(fastmsgpack.AppendUint(b, metaVersion), m.epochs), m.floor)
	b = fastmsgpack.AppendBool(fastmsgpack.AppendUint(fastmsgpack.AppendBool(b, m.unreconciled), m.baseline), m.baselineKnown)
	b = fastmsgpack.AppendUint(b, m.nextRef)
	refs := slices.Sorted(maps.Keys(m.losses))
	if l.NoteReached("LossOrigins", len(refs) > l.LossOrigins) {
		refs = refs[len(refs)-l.LossOrigins:]
	}
	b = fastmsgpack.AppendArray(b, 2*len(refs))
	for _, ref := range refs {
		b = fastmsgpack.AppendUint(fastmsgpack.AppendUint(b, ref), m.losses[ref])
	}
	refs = slices.Sorted(maps.Keys(m.refused))
	refs = refs[max(0, len(refs)-l.RefusedRanges):]
	b = fastmsgpack.AppendArray(b, 2*len(refs))
	for _, ref := range refs {
		b = appendRanges(fastmsgpack.AppendUint(b, ref), m.refused[ref])
	}
	lost := m.lost.withMergedRuns(l.WantedRanges)
	b = lost.append(appendShortfall(b, m.lacks), 4)
	if m.lacking != nil {
		b = appendRanges(b, m.lacking)
	}
	return b
}

// decodeMeta reads the stored meta of this or an earlier version. No bytes give the meta of a new copy.
func decodeMeta(b []byte) (meta, error) {
	m := meta{losses: map[uint64]uint64{}, refused: map[uint64][]backingqueue.Range{}}
	if len(b) == 0 {
		return m, nil
	}
	r := fastmsgpack.NewReader(b)
	n := r.Array()
	if v := r.Uint(); r.Err() == nil && (v != metaVersion || n < 9) {
		return m, fmt.Errorf("meta of version %d with %d fields: %w", v, n, ErrDefect)
	}
	m.epochs, m.floor = readEpochs(&r), readFloor(&r)
	m.unreconciled, m.baseline, m.baselineKnown = r.Bool(), r.Uint(), r.Bool()
	m.nextRef = r.Uint()
	for k := r.Array(); k > 1 && r.Err() == nil; k -= 2 {
		ref := r.Uint()
		m.losses[ref] = r.Uint()
	}
	for k := r.Array(); k > 1 && r.Err() == nil; k -= 2 {
		ref := r.Uint()
		m.refused[ref] = readRanges(&r)
	}
	rest := n - 9
	// Fields 10 and 11 hold lacks, and the account of lost messages follows; see metaFields.
	if n >= 13 {
		m.lacks = readShortfall(&r)
		var known int
		m.lost, known = readLost(&r, n-11)
		rest = n - 11 - known
	} else {
		m.lacks.more = m.unreconciled // an earlier version did not store the number
	}
	if n > metaFields {
		m.lacking = append([]backingqueue.Range{}, backingqueue.Union(readRanges(&r))...)
		rest--
	}
	r.SkipN(rest)
	if err := r.Err(); err != nil {
		return m, fmt.Errorf("decode meta: %w", err)
	}
	return m, nil
}

func appendEpochs(b []byte, es []epochStart) []byte {
	b = fastmsgpack.AppendArray(b, 2*len(es))
	for _, e := range es {
		b = fastmsgpack.AppendUint(fastmsgpack.AppendUint(b, e.epoch), e.first)
	}
	return b
}

func readEpochs(r *fastmsgpack.Reader) []epochStart {
	var es []epochStart
	for n := r.Array(); n > 1 && r.Err() == nil; n -= 2 {
		es = append(es, epochStart{r.Uint(), r.Uint()})
	}
	return es
}

// appendShortfall adds two fields; readShortfall reads them.
func appendShortfall(b []byte, s shortfall) []byte {
	return fastmsgpack.AppendBool(fastmsgpack.AppendUint(b, s.messages), s.more)
}

func readShortfall(r *fastmsgpack.Reader) shortfall {
	return shortfall{messages: r.Uint(), more: r.Bool()}
}

// appendFloor adds one array of three; readFloor reads it.
func appendFloor(b []byte, f floor) []byte {
	b = fastmsgpack.AppendUint(fastmsgpack.AppendUint(fastmsgpack.AppendArray(b, 3), f.epoch), f.seq)
	return fastmsgpack.AppendBool(b, f.known)
}

func readFloor(r *fastmsgpack.Reader) floor {
	n := r.Array()
	f := floor{epoch: r.Uint(), seq: r.Uint(), known: r.Bool()}
	r.SkipN(n - 3)
	return f
}
