package queue

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tidwall/btree"

	"warren/dataplane/base/minheap"
	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// A table (Options.Keys) is a queue that serves as a replicated key-value store. Each message is a change of a row, and no consumer gets
// it. The master removes the messages that later changes have superseded, so the queue holds about one message for each row. Mirrors treat
// the table as an ordinary queue: a new master replays the remaining messages in order, and arrives at the same rows (docs/design/mqtt.md,
// Tables).
//
// Tables hold MQTT's retained messages and sessions. A held row is a message that is to be published later, such as an MQTT will. Releasing
// it forwards it to its target queues as a [Letter]. A message is spent once no master needs it to rebuild the rows, and is then removed.

// KeyDecoder decodes the key and the change from a message of a table.
type KeyDecoder interface {
	Of(*message.Message) (key string, change Change)
}

// Copies tells a master about the other copies of the queue.
type Copies interface {
	// MayRegain reports whether another copy may still give back messages that this disk has lost.
	MayRegain() bool
}

// Change is what a message does to the row of its key.
type Change uint8

// The kinds of Change. Their numbers are stored, so a number must never be reused.
const (
	// Put makes the message the row. When the message expires, the row ends as by End.
	Put Change = 1
	// Hold makes the message a held row, which stays until it is released or expires.
	Hold Change = 2
	// Delete removes the row.
	Delete Change = 3
	// Release forwards the message of a held row, so that each target gets it exactly once. If the change has an Expiry, the row stays
	// until then, and can still be deleted.
	Release Change = 4
	// End removes the row and its children, and releases those that are held.
	End Change = 5
	// Send forwards the message itself, like a released one, and changes no row.
	Send Change = 6
)

// KeySeparator ends the part of a key that names its parent. A row's children are the rows whose keys begin with its key and the separator.
// The part before the first separator is the row's owner. In the table of MQTT sessions, for example, the owner is the client identifier,
// and the children of a session's row are its QoS 2 messages in flight.
const KeySeparator = "\x00"

// row is the master's index entry for a row. The row's message is in the store.
type row struct {
	key     string
	seq     uint64
	size    int64
	held    bool
	due     clock.Even // when the row expires or is released, or 0 for never
	release uint64     // the position of a Release that takes effect at due, or 0
	at      int        // index in rows.timed, if due is not 0
}

// cause holds the positions of the changes that have released some messages. These changes stay in the store until the
// messages have left, so that the next master would release the messages, too.
type cause struct {
	seqs []uint64
	// open counts the released messages that have not left yet.
	open int
	// owner is the part of the released messages' keys before the first KeySeparator.
	owner string
	waits bool // one of the messages has had to wait for a target
}

// rows is a table as its master has read it so far.
type rows struct {
	byKey  btree.Map[string, *row]
	bytes  int64
	cursor uint64 // the first position that was not read
	timed  []*row // a heap
	// spent are the positions of messages that are no longer needed. They are removed in one operation, since a later master must not find
	// a row without the change that ended it.
	spent   []backingqueue.Range
	causes  map[uint64]*cause // by the position of a released message
	leaving map[string]int    // the number of causes for each owner
	waiting map[string]int    // the number of causes for each owner that wait for a target
	// tombstones are the positions of changes that stay because they may concern a lost row.
	tombstones []uint64
}

func newRows() *rows {
	return &rows{causes: map[uint64]*cause{}, leaving: map[string]int{}, waiting: map[string]int{}}
}

// rowsByDueTime orders the heap of the rows that have a due time, with the earliest on top.
var rowsByDueTime = minheap.Order[*row]{
	Less:   func(a, b *row) bool { return a.due < b.due || (a.due == b.due && a.seq < b.seq) },
	OnMove: func(r *row, index int) { r.at = index },
}

// setDue changes when a row is due.
func (t *rows) setDue(r *row, due clock.Even) {
	if r.due != 0 {
		rowsByDueTime.Remove(&t.timed, r.at)
	}
	r.due = due
	if due != 0 {
		rowsByDueTime.Push(&t.timed, r)
	}
}

// spend notes messages that are no longer needed, for removeSpent. Positions that are 0 are skipped.
func (t *rows) spend(seqs ...uint64) {
	for _, seq := range seqs {
		if seq != 0 {
			t.spent = addRange(t.spent, seq)
		}
	}
}

// unlist takes a row out of the table, and leaves its message in the store.
func (t *rows) unlist(r *row) {
	t.byKey.Delete(r.key)
	t.bytes -= r.size
	t.setDue(r, 0)
}

// drop removes a row, which may be nil, with its message.
func (t *rows) drop(r *row) {
	if r != nil {
		t.unlist(r)
		t.spend(r.seq, r.release)
	}
}

// table is the kind of queue whose messages are changes of rows.
type table struct {
	defaultKind
	*term
	*rows
	letters forwarder
	respite respite // the last interruption of service, which delays releases; see releaseTime
}

// regained rebuilds the table from its first message if a lost message has come back among those that were read already.
func (t *table) regained(rs []backingqueue.Range) {
	if rs[0].First < t.cursor {
		t.purged()
	}
}

// allChangesApplied reports whether all stored messages have been applied to the rows.
func (t *table) allChangesApplied() bool {
	_, more := t.b.Next(t.cursor)
	return !more
}

// load applies some more of the stored changes that have not been read in this term, and reports whether any are left.
func (t *table) load() (more bool) {
	for i := 0; t.active(); i++ {
		seq, ok := t.b.Next(t.cursor)
		if !ok || t.opt.checkReached("FlushReads", i == t.opt.FlushReads) {
			t.removeSpent()
			return ok
		}
		e, ok := t.read(seq)
		t.cursor = seq + 1
		if ok {
			t.stored(seq, &e.Message)
		}
	}
	return false
}

// removeSpent removes the messages that are no longer needed from the store, in one operation.
func (t *table) removeSpent() {
	spent := t.spent
	t.spent = nil
	t.remove(spent, ReasonAcked)
}

// stored applies the change that the message at seq makes to the rows; see Change. A change that leaves nothing to
// remember is spent at once.
func (t *table) stored(seq uint64, m *message.Message) {
	t.cursor = seq + 1
	key, change := t.opt.Keys.Of(m)
	old, _ := t.byKey.Get(key)
	switch {
	case change == Send:
		t.sendRows([]*row{{key: strings.Clone(key), seq: seq, size: rowSize(m)}}, 0)
	case old != nil && t.restores.of(seq) != nil && t.restores.of(seq) != t.restores.of(old.seq):
		// A restored change never overrides a row from another source, which is newer than the backup.
		t.spend(seq)
	case change == Put || change == Hold:
		var next *message.Message
		if change == Hold {
			next = m
		}
		t.displace(old, seq, next) // drops the old row, or in some cases releases its held message
		r := &row{key: strings.Clone(key), seq: seq, size: rowSize(m), held: change == Hold}
		t.byKey.Set(r.key, r)
		t.bytes += r.size
		t.setDue(r, m.Expiry)
	case change == Delete:
		t.drop(old)
		t.spendOrKeepTombstone(seq)
	case change == End:
		t.drop(old)
		if held := t.endChildren(key); len(held) > 0 {
			t.releaseRows(held, seq)
		} else {
			t.spendOrKeepTombstone(seq)
		}
	case change == Release && old == nil:
		t.spendOrKeepTombstone(seq)
	// An unknown change, or a Release of a row that is not held, has no effect. The remaining cases are a Release of a held row: at once if
	// it has no Expiry, and otherwise at that time.
	case change != Release || !old.held:
		t.spend(seq)
	case m.Expiry == 0:
		t.releaseRows([]*row{old}, seq)
	case old.release != 0: // an earlier Release has set the time already, and stays in force
		t.spend(seq)
	default:
		old.release = seq
		t.setDue(old, m.Expiry)
	}
}

// mayRegain reports whether another copy may still give back messages that this disk has lost.
func (t *table) mayRegain() bool { return t.opt.Copies != nil && t.opt.Copies.MayRegain() }

// spendOrKeepTombstone disposes of a change that has ended rows. While lost messages may come back, the change stays as a tombstone: a lost
// Put that comes back takes its old position, and would revive its row unless the later Delete or End is still there to be replayed.
func (t *table) spendOrKeepTombstone(seq uint64) {
	if t.mayRegain() && !t.opt.checkReached("Tombstones", len(t.tombstones) >= t.opt.Tombstones) {
		t.tombstones = append(t.tombstones, seq)
	} else {
		t.spend(seq)
	}
}

// rowSize is what a row counts towards the table's limit of bytes.
func rowSize(m *message.Message) int64 {
	return int64(len(m.RoutingKey) + len(m.Properties) + len(m.Body))
}

// endChildren drops the rows whose keys begin with key and the separator. Held ones are not dropped but returned,
// oldest first, for the caller to release.
func (t *table) endChildren(key string) (held []*row) {
	var children []*row
	prefix := key + KeySeparator
	t.byKey.Ascend(prefix, func(key string, r *row) bool {
		if !strings.HasPrefix(key, prefix) {
			return false
		}
		children = append(children, r)
		return true
	})
	for _, r := range children {
		if r.held {
			held = append(held, r)
		} else {
			t.drop(r)
		}
	}
	slices.SortFunc(held, func(a, b *row) int { return cmp.Compare(a.seq, b.seq) })
	return held
}

// releaseRows takes rows out of the table, and sends their messages on as letters. because is the position of the
// message that caused this, or 0.
func (t *table) releaseRows(held []*row, because uint64) {
	for _, r := range held {
		t.unlist(r)
	}
	t.sendRows(held, because)
}

// sendRows sends the messages of rows that are not in the table on as letters. The message at because, and the rows'
// own Release changes, are spent when all letters have left.
func (t *table) sendRows(held []*row, because uint64) {
	if len(held) == 0 {
		t.spend(because)
		return
	}
	owner, _, _ := strings.Cut(held[0].key, KeySeparator)
	c := &cause{seqs: []uint64{because}, open: len(held), owner: owner}
	t.leaving[owner]++
	for _, r := range held {
		c.seqs = append(c.seqs, r.release)
		t.causes[r.seq] = c
		t.letters.forward(r.seq, r.size)
	}
}

// rowLeft is called when the letter of a released message has ended. After the last letter of a cause, the changes of
// that cause are spent.
func (t *table) rowLeft(seq uint64) {
	c := t.causes[seq]
	if c == nil {
		return
	}
	delete(t.causes, seq)
	c.open--
	if c.open > 0 {
		return
	}
	t.spend(c.seqs...)
	countDown(t.leaving, c.owner)
	if c.waits {
		countDown(t.waiting, c.owner)
	}
}

func countDown(counts map[string]int, owner string) {
	if counts[owner]--; counts[owner] == 0 {
		delete(counts, owner)
	}
}

// rowWaits is called when the letter of a released message has to wait for a target that is full, down or silent.
func (t *table) rowWaits(seq uint64) {
	if c := t.causes[seq]; c != nil && !c.waits {
		c.waits = true
		t.waiting[c.owner]++
	}
}

// mostWaiting is how many released messages of one owner may wait for their targets. Beyond it the table refuses further held rows of that
// owner's session. Otherwise it would store without bound the messages that a full queue refuses. If the targets have merely not answered,
// as during a failover, they refuse no other publisher either, and mostWaitingInSilence applies instead.
const (
	mostWaiting          = 100
	mostWaitingInSilence = 50_000
)

// tooManyWaitingFor reports whether a row is a child of an MQTT session, which its two separators show, and the row's owner has too many
// released messages waiting for their targets.
func (t *table) tooManyWaitingFor(key string) bool {
	owner, rest, _ := strings.Cut(key, KeySeparator)
	most := mostWaitingInSilence
	if t.letters.fails() { // a target has refused a letter or was down, and is not merely silent
		most = mostWaiting
	}
	return t.waiting[owner] >= most && strings.Contains(rest, KeySeparator)
}

// restoreRecheck is the interval, in milliseconds, at which an expired row checks whether its restore is complete.
const restoreRecheck = 500

// mayGetChildren reports whether a row has come from a restore that may still bring children, which must end with it. A
// key without a separator is taken to have none.
func (t *table) mayGetChildren(r *row) bool {
	return t.awaitsRestore(r) && strings.Contains(r.key, KeySeparator)
}

// expire ends or releases the rows that are due, drops tombstones that are no longer needed, and removes what is spent.
// It returns when the table wants to be called again, or 0.
func (t *table) expire() (next clock.Even) {
	if len(t.tombstones) > 0 && !t.mayRegain() {
		t.spend(t.tombstones...)
		t.tombstones = nil
	}
	for len(t.timed) > 0 && t.timed[0].due <= t.now && t.mayDiscardNow() && t.allChangesApplied() {
		t.discarded++
		switch r := t.timed[0]; {
		case r.release != 0 && t.releaseTime(r) > t.now: // the release waits until the table has served for a while after an interruption
			t.setDue(r, t.releaseTime(r))
		case r.release != 0:
			t.releaseRows([]*row{r}, 0)
		case r.held: // a held row that expires without a Release is not forwarded
			t.drop(r)
		// The row has expired, but has to wait for the children that its restore may still bring.
		case t.mayGetChildren(r):
			t.setDue(r, t.now+restoreRecheck)
		default:
			t.unlist(r)
			t.releaseRows(t.endChildren(r.key), r.seq)
		}
	}
	t.removeSpent()
	if len(t.timed) > 0 {
		next = t.nextWake(t.timed[0].due)
	}
	return next
}

// purged discards the rows, so that they are rebuilt from the store. It is called after the stored messages have changed in another way
// than by a publish.
func (t *table) purged() {
	t.removeSpent()
	t.rows = newRows()
}

// admit refuses a row that would take the table beyond its limits. Rows can always be removed, or made smaller.
func (t *table) admit(_ *originState, m *message.Message) verdict {
	if !t.allChangesApplied() {
		return wait
	}
	key, change := t.opt.Keys.Of(m)
	if change != Put && change != Hold {
		return accept
	}
	growth := rowSize(m)
	if old, replaces := t.byKey.Get(key); replaces {
		growth -= old.size
	} else if most := t.set.MaxLength; most.Set && int64(t.byKey.Len()) >= most.Value {
		return refuse
	} else if change == Hold && t.tooManyWaitingFor(key) {
		return refuse
	}
	if most := t.set.MaxBytes; most.Set && growth > 0 && t.bytes+growth > most.Value {
		return refuse
	}
	return accept
}
