package mirror

import (
	"errors"
	"fmt"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"warren/dataplane/base/fastmsgpack"
	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
)

// In a synchronisation, a mirror offers the positions that it holds, and the master walks through its own messages and sends the difference
// in batches. Times are in ticks of SyncTick. A mirror that keeps the master waiting for stalledTicks ticks is left out, and is tried again
// after retryTicks ticks. A mirror whose disk has no room is tried again after noRoomRetryTicks ticks.
const (
	stalledTicks     = 10
	retryTicks       = 2
	noRoomRetryTicks = 5
)

// SyncPolicy is what the queue's policy says of synchronisation.
type SyncPolicy struct {
	// Automatic copies the backlog to an empty mirror without being asked. A mirror that already holds old messages is always synchronised.
	Automatic bool
	// Blocking stops all operations of the queue during a synchronisation (Replica.Blocked).
	Blocking bool
	// Batch is the largest number of messages in a batch. 0 and 1 stand for Limits.BatchMessages.
	Batch int
}

// Progress is the progress of a synchronisation. ToGo and BytesAhead are estimates.
type Progress struct {
	Done       uint64 // messages that the master has compared or sent
	ToGo       uint64
	Sent       uint64 // messages that were sent
	Bytes      uint64 // their bytes
	Discarded  uint64 // messages that mirrors were told to drop, because they were removed in their absence
	BytesAhead uint64 // estimate of what is still to be sent
}

// syncKind names a message of a synchronisation on the links.
type syncKind uint8

const (
	syncOffer syncKind = iota + 1
	syncBatch
	syncAck
	// syncWant and syncFound fetch lost messages from a mirror (retrieve.go).
	syncWant
	syncFound
	// syncNoRoom says that the mirror's disk has no room for the synchronisation.
	syncNoRoom
	// syncComplete says that the mirror was complete in the epoch that id names (unknown_loss.go).
	syncComplete
)

const syncVersion = 1

// syncMessage is a message of a synchronisation between a mirror and its master, beside the ring.
type syncMessage struct {
	kind  syncKind
	epoch uint64
	id    uint64 // identifies the synchronisation

	// isReturningCopy is set in an Offer if the mirror came with content of an earlier membership, or was synchronised then.
	isReturningCopy bool
	// Offer: held covers [from, to). Batch: after this batch the mirror lacks nothing below to. Found: the Want is answered up to to.
	from, to uint64
	held     *roaring64.Bitmap

	number uint64               // Batch, Ack: the number of the batch
	stored uint64               // Ack: the number up to which all batches are on disk
	gone   []backingqueue.Range // Batch: positions that the mirror must drop; Want: positions that the master asks for
	count  int                  // Batch, Found: the number of encoded entries that follow
}

// encode encodes the message without a batch's entries, which the caller sends after it.
func (m *syncMessage) encode() []byte {
	b := make([]byte, 0, 64+20*len(m.gone))
	// Every message begins with four fields: version, kind, epoch and id.
	fields := map[syncKind]int{syncOffer: 8, syncBatch: 7 + m.count, syncAck: 6, syncWant: 5, syncFound: 5 + m.count, syncNoRoom: 4, syncComplete: 4}[m.kind]
	b = fastmsgpack.AppendUint(fastmsgpack.AppendArray(b, fields), syncVersion)
	b = fastmsgpack.AppendUint(fastmsgpack.AppendUint(fastmsgpack.AppendUint(b, uint64(m.kind)), m.epoch), m.id)
	switch m.kind {
	case syncOffer:
		b = fastmsgpack.AppendUint(fastmsgpack.AppendUint(fastmsgpack.AppendBool(b, m.isReturningCopy), m.from), m.to)
		m.held.RunOptimize()
		held, err := m.held.ToBytes()
		if err != nil {
			panic(fmt.Sprintf("mirror: a bitmap cannot be written to memory: %v", err))
		}
		return fastmsgpack.AppendBytes(b, held)
	case syncBatch:
		return appendRanges(fastmsgpack.AppendUint(fastmsgpack.AppendUint(b, m.number), m.to), m.gone)
	case syncWant, syncFound:
		return m.encodeRetrieval(b)
	case syncNoRoom, syncComplete:
		return b
	}
	return fastmsgpack.AppendUint(fastmsgpack.AppendUint(b, m.number), m.stored)
}

// appendEntry adds one entry of a batch, an array [seq, ref, number, delivered, message].
func appendEntry(b []byte, e *backingqueue.Entry) []byte {
	b = fastmsgpack.AppendUint(fastmsgpack.AppendUint(fastmsgpack.AppendUint(fastmsgpack.AppendArray(b, 5), e.Seq), e.Ref), e.Number)
	return message.Append(fastmsgpack.AppendBool(b, e.Delivered), &e.Message)
}

// decodeSync decodes a message of a synchronisation, and passes it to head. If head returns true, entry is then called for each
// message that a Batch or a Found carries. The entries alias b.
func decodeSync(b []byte, head func(*syncMessage) (bool, error), entry func(*backingqueue.Entry) error) error {
	r := fastmsgpack.NewReader(b)
	n := r.Array()
	if v := r.Uint(); r.Err() == nil && (v != syncVersion || n < 4) {
		return fmt.Errorf("%w: synchronisation message of version %d with %d fields", ErrDefect, v, n)
	}
	m := &syncMessage{kind: syncKind(r.Uint()), epoch: r.Uint(), id: r.Uint()}
	switch m.kind {
	case syncOffer:
		m.isReturningCopy, m.from, m.to = r.Bool(), r.Uint(), r.Uint()
		m.held = roaring64.New()
		err := m.held.UnmarshalBinary(r.Bytes())
		if err == nil {
			err = m.held.Validate() // UnmarshalBinary accepts positions that are out of order, which Contains would not find
		}
		if err != nil {
			return fmt.Errorf("%w: read a mirror's offer: %w", ErrDefect, err)
		}
	case syncBatch:
		m.number, m.to, m.gone = r.Uint(), r.Uint(), readRanges(&r)
		m.count = n - 7 // the entries follow the seven fields of the batch's head
	case syncAck:
		m.number = r.Uint()
		m.stored = m.number
		if n > 5 { // an Ack without the sixth field counts as stored
			m.stored = r.Uint()
		}
	case syncWant:
		m.gone = readRanges(&r)
	case syncFound:
		m.to, m.count = r.Uint(), n-5
	case syncNoRoom, syncComplete:
	default:
		return fmt.Errorf("%w: message %d of a synchronisation", ErrDefect, m.kind)
	}
	if err := r.Err(); err != nil {
		return fmt.Errorf("%w: read a synchronisation message: %w", ErrDefect, err)
	}
	if wanted, err := head(m); err != nil || !wanted {
		return err
	}
	var e backingqueue.Entry // reused, since entry copies what it keeps
	for ; m.count > 0; m.count-- {
		fields := r.Array()
		e = backingqueue.Entry{Seq: r.Uint(), Ref: r.Uint(), Number: r.Uint(), Delivered: r.Bool()}
		var err error
		if e.Message, err = message.Decode(&r); err != nil {
			return fmt.Errorf("%w: read a synchronised message: %w", ErrDefect, err)
		}
		r.SkipN(fields - 5)
		if err := r.Err(); err != nil {
			return fmt.Errorf("%w: read a synchronisation batch: %w", ErrDefect, err)
		}
		if err := entry(&e); err != nil {
			return err
		}
	}
	return nil
}

// SyncStep does the next piece of a synchronisation, as master or as mirror. more says that another piece can be done at once. The owner
// calls SyncStep repeatedly between other inputs, so that a synchronisation does not hold them up.
func (r *Replica) SyncStep() (more bool, err error) {
	if r.role != Master {
		// A mirror's part is to offer its positions. incoming is its synchronisation, or nil if it has none.
		return r.role != Expelled && r.incoming != nil && r.offerStep(), nil
	}
	// A master has a retrieval for each mirror from which it fetches lost messages, and a run for each mirror that it synchronises.
	r.resumeRetrievals()
	if len(r.runs) == 0 {
		return false, nil
	}
	for _, m := range r.assignment.View.Members {
		if run := r.runs[m]; run != nil {
			again, err := r.walk(run)
			if err != nil {
				return false, err
			}
			more = more || again
		}
	}
	return more, nil
}

// SyncMessage handles a message that a member sent with Env.SendSync. A message that belongs to no current synchronisation is ignored: it
// is late, and its sender knows or will learn that the synchronisation has ended.
func (r *Replica) SyncMessage(node string, incarnation uint64, payload []byte) error {
	if r.role == Expelled {
		return nil
	}
	// take stores one entry, and end is called after the last. They are those of a Batch unless the message turns out to be a Found.
	take, end := r.storeBatchEntry, func() error { r.endBatch(len(payload)); return nil }
	err := decodeSync(payload, func(m *syncMessage) (bool, error) {
		switch m.kind {
		case syncOffer, syncAck, syncNoRoom:
			return false, r.handleMirrorAnswer(r.runOf(node, incarnation, m), m)
		case syncComplete:
			r.handleSyncComplete(node, incarnation, m)
		case syncBatch:
			return r.beginBatch(node, incarnation, m, len(payload))
		case syncWant:
			r.answerWant(node, incarnation, m)
		case syncFound:
			from, v := r.giver(node, incarnation, m) // v is the retrieval that awaits this answer, or nil
			if v == nil {
				return false, nil
			}
			r.beginFound(from, v, m, len(payload))
			take = func(e *backingqueue.Entry) error { return r.storeFound(v, e) }
			end = func() error { return r.endFound(v, m.to, len(payload)) }
			return true, nil
		}
		return false, nil
	}, func(e *backingqueue.Entry) error { return take(e) })
	if err == nil {
		err = end()
	}
	if errors.Is(err, errNoRoom) {
		r.refuseForRoom()
		err = nil
	}
	if err == nil {
		return r.settle() // takes the steps that the message has made possible
	}
	if r.role == Expelled {
		return err
	}
	return r.failed(fmt.Sprintf("receive synchronisation data from %s", node), err)
}

// handleMirrorAnswer applies a mirror's message to its synchronisation, which is nil if it has ended.
func (r *Replica) handleMirrorAnswer(run *syncRun, m *syncMessage) error {
	switch {
	case run == nil:
	case m.kind == syncOffer:
		return r.handleOffer(run, m)
	case m.kind == syncNoRoom:
		return r.postponeRun(run, whyNoRoom, noRoomRetryTicks)
	default:
		r.handleBatchAck(run, m)
	}
	return nil
}

// SyncPending reports whether SyncTick is needed: this master has mirrors that are not synchronised, or is fetching lost messages.
func (r *Replica) SyncPending() bool { return r.role == Master && len(r.joiners)+len(r.retrievals) > 0 }

// SyncSending says that the link to a node is still busy sending earlier data. The mirror there is then not timed out for its silence.
func (r *Replica) SyncSending(node string, incarnation uint64) {
	for m, run := range r.runs {
		if m.Node == node && m.Incarnation == incarnation {
			run.ticks = 0
		}
	}
}

// SyncTick is called about once a second. It ends the pauses of joiners (mirrors that are not synchronised) and retrievals that are due,
// and leaves out a mirror that has kept the synchronisation waiting for too long.
func (r *Replica) SyncTick() error {
	if r.role != Master {
		return nil
	}
	for m, j := range r.joiners {
		if j.paused > 0 {
			j.paused--
			r.joiners[m] = j
		}
	}
	if err := r.tickRetrievals(); err != nil {
		return err
	}
	r.releaseHolders()
	for _, m := range r.assignment.View.Members {
		run := r.runs[m]
		if run == nil || !run.waits() {
			continue
		}
		run.ticks++
		if run.ticks > stalledTicks {
			if err := r.postponeRun(run, "it does not answer", retryTicks); err != nil {
				return err
			}
		}
	}
	return r.settle()
}

// LinkDown says that the link to an incarnation of a node has ended, and what was under way to it is lost.
func (r *Replica) LinkDown(node string, incarnation uint64) error {
	if err := r.pauseRetrievals(node, incarnation); err != nil {
		return err
	}
	if len(r.runs) == 0 || r.role != Master {
		return nil
	}
	for _, m := range r.assignment.View.Members {
		if run := r.runs[m]; run != nil && m.Node == node && m.Incarnation == incarnation {
			if err := r.postponeRun(run, "the link to it ended", retryTicks); err != nil {
				return err
			}
		}
	}
	return r.settle()
}
