package mirror

import (
	"fmt"
	"slices"

	"warren/dataplane/base/fastmsgpack"
	"warren/dataplane/gm"
	"warren/dataplane/message"
	"warren/dataplane/queue"
	"warren/dataplane/queue/ages"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// This file encodes and decodes the operations that the copies of a queue broadcast on their ring. A payload is a version followed by
// operations, each a msgpack array of a code and its fields. Operations name an origin by its ref. The operation Position tells joining
// mirrors where the master stands.

// opsVersion is the first value of every payload on the ring. A later version may append fields to an operation, which older readers skip.
// A new operation needs a feature flag (design/upgrades.md).
const opsVersion = 1

// opCode names an operation on the ring.
type opCode uint8

const (
	opNewMaster  opCode = iota + 1 // a master begins its epoch
	opMasterEnds                   // the master ends its epoch
	opPosition                     // gives joining mirrors their baseline
	opPublish
	opRefused
	opRemove
	opDelivered
	opOriginOpened
	opOriginClosed
	opOrigins      // a chunk of the table of origins, which precedes a Position
	opNeedPosition // a copy has missed operations, and asks for another Position
	opSyncStart
	opSyncEnd
	// opSafe and opSkip occur only in streams. opSafe gives the position before which a stream may be read, and opSkip the position at
	// which an empty stream continues.
	opSafe
	opSkip
	opArrivals // when the messages before a Position arrived
	opConsumerStats
	// opBackfill is a publish for a position below a joining mirror's baseline.
	opBackfill
)

// op is one decoded operation that a member has broadcast to the other copies of the queue. The comment of each field lists the operations
// that use it. doc.go has the formats.
type op struct {
	code  opCode
	epoch uint64       // NewMaster, MasterEnds, Position
	seq   uint64       // NewMaster: firstSeq; Position: nextSeq; Publish, Safe, Skip
	flags uint64       // NewMaster, SyncEnd
	lost  lostMessages // NewMaster, Position: the queue's account of lost messages
	ref   uint64       // Publish, Refused, OriginOpened, OriginClosed; Position: the next ref
	// Publish, Refused: the publish number; OriginOpened: the lowest number still kept, less one; SyncStart, SyncEnd: the synchronisation's
	// number
	number uint64
	count  int                   // Remove: how many messages the master dropped; Position: how many it holds
	reason uint8                 // Remove
	kept   kept                  // Remove
	first  bool                  // Origins: the first chunk
	id     backingqueue.OriginID // OriginOpened
	ranges []backingqueue.Range  // Remove, Delivered
	msg    message.Message       // Publish

	returns []returnCount // Delivered

	arrivals      ages.Table          // Arrivals
	consumerStats queue.ConsumerStats // ConsumerStats

	oldest  uint64               // Position: the position of the master's oldest message
	members []gm.Member          // Position, SyncStart, SyncEnd: the mirrors concerned
	epochs  []epochStart         // Position: the first position of each epoch
	floor   floor                // Position: the promotion of a copy that could not name its losses
	held    []backingqueue.Range // Position: ranges that cover the master's messages; nil if not sent
	lines   []originLine         // Origins
}

// originLine is one entry of the table of origins, as it is sent over the ring.
type originLine struct {
	origin  backingqueue.Origin
	loss    uint64
	refused []backingqueue.Range
}

// start returns a new payload that holds the version, with room for about n more bytes.
func start(n int) []byte {
	b := make([]byte, 0, n+32)
	b = fastmsgpack.AppendUint(b, opsVersion)
	return b
}

// joinOps adds the operations of a payload to those of another, which may be nil.
func joinOps(b, payload []byte) []byte {
	if b == nil {
		return payload
	}
	r := fastmsgpack.NewReader(payload)
	r.Uint() // the version
	return append(b, payload[r.Offset():]...)
}

// head appends the beginning of an operation: an array with the code and room for that many fields.
func head(b []byte, fields int, code opCode) []byte {
	return fastmsgpack.AppendUint(fastmsgpack.AppendArray(b, fields+1), uint64(code))
}

// flagLossy of NewMaster: promoted without being synchronised.
const flagLossy = 1

// encodeNewMaster encodes a NewMaster. first is the first position of the new epoch. The account of lost messages adds a varying number of
// fields.
func encodeNewMaster(epoch, first, flags uint64, lost lostMessages) []byte {
	more := lost.fields()
	b := head(start(32), 3+more, opNewMaster)
	b = fastmsgpack.AppendUint(fastmsgpack.AppendUint(fastmsgpack.AppendUint(b, epoch), first), flags)
	return lost.append(b, more)
}

func encodeMasterEnds(epoch uint64) []byte {
	return fastmsgpack.AppendUint(head(start(12), 1, opMasterEnds), epoch)
}

// encodePositionOp encodes an operation whose only field is a position: Safe or Skip.
func encodePositionOp(code opCode, seq uint64) []byte {
	return fastmsgpack.AppendUint(head(start(12), 1, code), seq)
}

// publishParts encodes a publish. A large body is not copied, but returned as the second part.
func publishParts(e *backingqueue.Entry) (first, body []byte) { return entryParts(opPublish, e) }

// entryParts encodes an operation that carries a message: Publish or Backfill.
func entryParts(code opCode, e *backingqueue.Entry) (first, body []byte) {
	body, size := message.Split(&e.Message)
	b := head(start(size), 4, code)
	b = fastmsgpack.AppendUint(fastmsgpack.AppendUint(fastmsgpack.AppendUint(b, e.Seq), e.Ref), e.Number)
	if body == nil {
		return message.Append(b, &e.Message), nil
	}
	return message.AppendHead(b, &e.Message), body
}

func encodeRefused(ref, number uint64) []byte {
	return fastmsgpack.AppendUint(fastmsgpack.AppendUint(head(start(24), 2, opRefused), ref), number)
}

// encodeKeptRemove appends the cause and the time only if the messages are kept. Release 0.8 skips these two fields.
func encodeKeptRemove(rs []backingqueue.Range, reason uint8, count int, k kept) []byte {
	fields := 3
	if k.cause != 0 {
		fields = 5
	}
	b := head(start(26+10*len(rs)), fields, opRemove)
	b = appendRanges(fastmsgpack.AppendUint(fastmsgpack.AppendUint(b, uint64(reason)), uint64(count)), rs)
	if k.cause == 0 {
		return b
	}
	return fastmsgpack.AppendInt(fastmsgpack.AppendUint(b, uint64(k.cause)), int64(k.at))
}

func encodeDelivered(rs []backingqueue.Range) []byte {
	return appendRanges(head(start(16+10*len(rs)), 1, opDelivered), rs)
}

// encodeReturns encodes delivery counts as a Delivered without ranges. Retry times follow only if there are any.
func encodeReturns(counts []returnCount) []byte {
	fields := 3
	if slices.ContainsFunc(counts, func(c returnCount) bool { return c.due != 0 }) {
		fields++
	}
	b := appendRanges(head(start(16+4*fields*len(counts)), fields, opDelivered), nil)
	b = fastmsgpack.AppendArray(b, len(counts))
	for _, c := range counts {
		b = fastmsgpack.AppendUint(b, c.seq)
	}
	b = fastmsgpack.AppendArray(b, len(counts))
	for _, c := range counts {
		b = fastmsgpack.AppendUint(b, uint64(c.count))
	}
	if fields > 3 {
		b = fastmsgpack.AppendArray(b, len(counts))
		for _, c := range counts {
			b = fastmsgpack.AppendInt(b, int64(c.due))
		}
	}
	return b
}

// readDues reads the retry times of a Delivered into the counts that were read before.
func readDues(r *fastmsgpack.Reader, counts []returnCount) {
	if r.Array() != len(counts) {
		r.Fail("times and positions differ in number")
	}
	for i := range counts {
		counts[i].due = clock.Even(r.Int())
	}
}

// readReturns decodes the positions and the delivery counts that encodeReturns has written.
func readReturns(r *fastmsgpack.Reader) (counts []returnCount) {
	for n := r.Array(); n > 0 && r.Err() == nil; n-- {
		counts = append(counts, returnCount{seq: r.Uint()})
	}
	if r.Array() != len(counts) {
		r.Fail("counts and positions differ in number")
	}
	for i := range counts {
		counts[i].count = int(r.Uint())
	}
	return counts
}

func encodeOriginOpened(ref, number uint64, id backingqueue.OriginID) []byte {
	b := head(start(64), 6, opOriginOpened)
	return appendOriginID(fastmsgpack.AppendUint(fastmsgpack.AppendUint(b, ref), number), id)
}

func encodeOriginClosed(ref uint64) []byte {
	return fastmsgpack.AppendUint(head(start(12), 1, opOriginClosed), ref)
}

func encodeNeedPosition() []byte { return head(start(4), 0, opNeedPosition) }

// encodeOrigins encodes one chunk of the table of origins. first marks the chunk with which the table begins.
func encodeOrigins(first bool, lines []originLine) []byte {
	b := head(start(64*len(lines)), 2, opOrigins)
	b = fastmsgpack.AppendArray(fastmsgpack.AppendBool(b, first), len(lines))
	for _, l := range lines {
		b = fastmsgpack.AppendArray(b, 8)
		b = fastmsgpack.AppendUint(fastmsgpack.AppendUint(b, l.origin.Ref), l.origin.Number)
		b = appendOriginID(b, l.origin.ID)
		b = appendRanges(fastmsgpack.AppendUint(b, l.loss), l.refused)
	}
	return b
}

// positionFields is how many fields a Position has before the ranges of held messages: eight, and four for the account of losses.
const positionFields = 12

// encodePosition encodes a Position. If the ranges of held messages follow, the account of losses is written with all four of its fields.
func encodePosition(o *op) []byte {
	more := o.lost.fields()
	fields := 8 + more
	if o.held != nil {
		more, fields = 4, positionFields+1
	}
	b := head(start(256+16*len(o.epochs)), fields, opPosition)
	for _, v := range []uint64{o.epoch, o.seq, o.oldest, uint64(o.count), o.ref} {
		b = fastmsgpack.AppendUint(b, v)
	}
	b = appendFloor(appendEpochs(appendMembers(b, o.members), o.epochs), o.floor)
	b = o.lost.append(b, more)
	if o.held != nil {
		b = appendRanges(b, o.held)
	}
	return b
}

// mayHold returns positions that cover all messages of the master who sent this Position. exact is false if they cover others, too.
func (o *op) mayHold() (positions []backingqueue.Range, exact bool) {
	positions = o.held
	if positions == nil && o.count > 0 {
		positions = span(max(1, o.oldest), o.seq)
	}
	positions = subtract(positions, o.lost.wanted.ranges())
	return positions, positionsIn(positions) == o.count
}

// Flags of SyncEnd.
const (
	flagOver    = 1 // the synchronisation is over for all
	flagDrained = 2 // the master holds nothing below the baselines of those that are named
)

func encodeSyncStart(id uint64, to []gm.Member) []byte {
	return appendMembers(fastmsgpack.AppendUint(head(start(64*len(to)), 2, opSyncStart), id), to)
}

func encodeSyncEnd(id, flags uint64, done []gm.Member) []byte {
	b := head(start(64*len(done)), 3, opSyncEnd)
	return appendMembers(fastmsgpack.AppendUint(fastmsgpack.AppendUint(b, id), flags), done)
}

func appendMembers(b []byte, ms []gm.Member) []byte {
	b = fastmsgpack.AppendArray(b, len(ms))
	for _, m := range ms {
		b = fastmsgpack.AppendString(fastmsgpack.AppendArray(b, 3), m.Node)
		b = fastmsgpack.AppendUint(fastmsgpack.AppendUint(b, m.Incarnation), m.JoinIndex)
	}
	return b
}

func readMembers(r *fastmsgpack.Reader) (ms []gm.Member) {
	for n := r.Array(); n > 0 && r.Err() == nil; n-- {
		k := r.Array()
		ms = append(ms, gm.Member{Node: cloneString(r.String()), Incarnation: r.Uint(), JoinIndex: r.Uint()})
		r.SkipN(k - 3)
	}
	return ms
}

// appendRanges encodes each range as its first position and its length less one. readRanges decodes them.
func appendRanges(b []byte, rs []backingqueue.Range) []byte {
	b = fastmsgpack.AppendArray(b, 2*len(rs))
	for _, r := range rs {
		b = fastmsgpack.AppendUint(fastmsgpack.AppendUint(b, r.First), r.Last-r.First)
	}
	return b
}

func readRanges(r *fastmsgpack.Reader) []backingqueue.Range {
	n := r.Array() / 2
	if n == 0 {
		return nil
	}
	rs := make([]backingqueue.Range, 0, n)
	for i := 0; i < n && r.Err() == nil; i++ {
		first := r.Uint()
		rs = append(rs, backingqueue.Range{First: first, Last: first + r.Uint()})
	}
	return rs
}

// appendOriginID adds the four fields of id, readOriginID reads them.
func appendOriginID(b []byte, id backingqueue.OriginID) []byte {
	b = fastmsgpack.AppendUint(fastmsgpack.AppendString(b, id.Node), id.Incarnation)
	return fastmsgpack.AppendUint(fastmsgpack.AppendUint(b, id.Connection), id.Channel)
}

func readOriginID(r *fastmsgpack.Reader) backingqueue.OriginID {
	return backingqueue.OriginID{Node: cloneString(r.String()), Incarnation: r.Uint(), Connection: r.Uint(), Channel: r.Uint()}
}

// cloneString copies a small, long-lived string, so that it does not keep the frame that it came with in memory.
func cloneString(s string) string { return string([]byte(s)) }

// decodeOps calls f for each operation of a payload, decoded into o; messages alias the payload. The first error ends it.
func decodeOps(payload []byte, o *op, f func(*op) error) error {
	r := fastmsgpack.NewReader(payload)
	if v := r.Uint(); r.Err() == nil && v != opsVersion {
		return fmt.Errorf("%w: ring message of version %d", ErrDefect, v)
	}
	for r.Len() > 0 && r.Err() == nil {
		n := r.Array()
		if n == 0 {
			return fmt.Errorf("%w: empty operation at byte %d: %w", ErrDefect, r.Offset(), fastmsgpack.ErrMalformed)
		}
		*o = op{code: opCode(r.Uint())}
		known, err := o.decode(&r, n-1)
		switch {
		case err != nil:
			return fmt.Errorf("%w: operation %d: %w", ErrDefect, o.code, err)
		case r.Err() != nil:
			return fmt.Errorf("%w: operation %d: %w", ErrDefect, o.code, r.Err())
		case n-1 < known:
			return fmt.Errorf("%w: operation %d has %d fields", ErrDefect, o.code, n-1)
		}
		r.SkipN(n - 1 - known)
		if err := f(o); err != nil {
			return err
		}
	}
	if err := r.Err(); err != nil {
		return fmt.Errorf("%w: %w", ErrDefect, err)
	}
	return nil
}

// decode reads the fields of o's code from an operation that has n fields. It returns how many fields this version knows.
func (o *op) decode(r *fastmsgpack.Reader, n int) (fields int, err error) {
	switch o.code {
	case opNewMaster:
		o.epoch, o.seq, o.flags = r.Uint(), r.Uint(), r.Uint()
		o.lost, fields = readLost(r, n-3)
		return 3 + fields, nil
	case opMasterEnds:
		o.epoch = r.Uint()
		return 1, nil
	case opPosition:
		if err := o.decodePosition(r); err != nil || n < 8 {
			return 8, err
		}
		o.lost, fields = readLost(r, n-8)
		if n > positionFields {
			o.held = backingqueue.Union(readRanges(r))
			fields++
		}
		return 8 + fields, nil
	case opPublish, opBackfill:
		o.seq, o.ref, o.number = r.Uint(), r.Uint(), r.Uint()
		o.msg, err = message.Decode(r)
		return 4, err
	case opRefused:
		o.ref, o.number = r.Uint(), r.Uint()
		return 2, nil
	case opRemove:
		o.reason = uint8(r.Uint())
		o.count, o.ranges = int(r.Uint()), readRanges(r)
		if n >= 5 {
			o.kept = kept{backingqueue.Cause(r.Uint()), clock.Even(r.Int())}
			return 5, nil
		}
		return 3, nil
	case opDelivered:
		o.ranges = readRanges(r)
		if n < 3 {
			return 1, nil
		}
		o.returns = readReturns(r)
		if n < 4 {
			return 3, nil
		}
		readDues(r, o.returns)
		return 4, nil
	case opOriginOpened:
		o.ref, o.number, o.id = r.Uint(), r.Uint(), readOriginID(r)
		return 6, nil
	case opOriginClosed:
		o.ref = r.Uint()
		return 1, nil
	case opSafe, opSkip:
		o.seq = r.Uint()
		return 1, nil
	case opArrivals:
		o.arrivals = readArrivals(r)
		return 1, nil
	case opConsumerStats:
		o.consumerStats = readConsumerStats(r)
		return 3, nil
	case opOrigins:
		return 2, o.decodeOrigins(r)
	case opNeedPosition:
		return 0, nil
	case opSyncStart:
		o.number, o.members = r.Uint(), readMembers(r)
		return 2, nil
	case opSyncEnd:
		o.number, o.flags, o.members = r.Uint(), r.Uint(), readMembers(r)
		return 3, nil
	}
	return 0, fmt.Errorf("unknown operation")
}

// decodePosition reads the eight fields that every Position has.
func (o *op) decodePosition(r *fastmsgpack.Reader) error {
	o.epoch, o.seq, o.oldest, o.count, o.ref = r.Uint(), r.Uint(), r.Uint(), int(r.Uint()), r.Uint()
	o.members = readMembers(r)
	o.epochs, o.floor = readEpochs(r), readFloor(r)
	return r.Err()
}

// decodeOrigins reads the chunk that encodeOrigins has written.
func (o *op) decodeOrigins(r *fastmsgpack.Reader) error {
	o.first = r.Bool()
	for n := r.Array(); n > 0 && r.Err() == nil; n-- {
		k := r.Array()
		l := originLine{origin: backingqueue.Origin{Ref: r.Uint(), Number: r.Uint(), ID: readOriginID(r)}}
		l.loss, l.refused = r.Uint(), readRanges(r)
		r.SkipN(k - 8)
		o.lines = append(o.lines, l)
	}
	return r.Err()
}
