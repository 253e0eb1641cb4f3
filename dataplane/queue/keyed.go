package queue

import (
	"cmp"
	"container/heap"
	"slices"
	"strings"

	"github.com/tidwall/btree"

	"warren/dataplane/backingqueue"
	"warren/dataplane/message"
)

// A table (Options.Keys) is a queue whose messages are changes of rows, and which gives them to no consumer. Its master removes
// what later changes have made needless, so the queue holds about one message for each row. Mirrors know nothing of that: a new
// master reads the messages that are left, in their order, and arrives at the same rows (docs/design/mqtt.md, Tables).

// Keys says what the messages of a table mean.
type Keys interface {
	Of(*message.Message) (key string, change Change)
}

// Copies is what a table's master knows of the other copies.
type Copies interface {
	// MayRegain says whether one of them may still give back messages that this disk has lost.
	MayRegain() bool
}

// Change is what a message does to the row of its key.
type Change uint8

// Changes. They are stored: never use a number again.
const (
	// Put makes the message the row. When the message expires, the row ends as by End.
	Put Change = 1
	// Hold makes the message the row until it is released, or expires.
	Hold Change = 2
	// Delete removes the row.
	Delete Change = 3
	// Release has a held message leave as a dead letter does, so that each target gets it once. If the change has an Expiry,
	// the row stays until then, and can still be deleted.
	Release Change = 4
	// End removes the row and its children, and releases those that are held.
	End Change = 5
	// Send has the message leave as a released one does, and changes no row.
	Send Change = 6
)

// KeySeparator ends the part of a key that names its parent.
const KeySeparator = "\x00"

// row is what the master knows of a row; its message is in the store.
type row struct {
	key     string
	seq     uint64
	size    int64
	held    bool
	due     int64  // when it expires or is released, Unix milliseconds; 0: never
	release uint64 // the position of the Release that waits for due; 0: none
	at      int    // in rows.timed, if due is not 0
}

// cause are the changes that have released messages. They stay until those have left, so that the next master releases them, too.
type cause struct {
	seqs  []uint64
	open  int    // letters
	owner string // the first part of their keys
}

// rows is a table as its master has read it so far.
type rows struct {
	byKey   btree.Map[string, *row]
	bytes   int64
	cursor  uint64 // the first position that was not read
	timed   dueRows
	spent   []backingqueue.Range // to be removed together: a later master must not find a row without the change that ended it
	causes  map[uint64]*cause    // by the position of a letter
	leaving map[string]int       // causes, by owner
	respite respite
	// tombstones are the positions of changes that stay because they may concern a lost row.
	tombstones []uint64
}

func newRows() *rows { return &rows{causes: map[uint64]*cause{}, leaving: map[string]int{}} }

type dueRows []*row

func (h dueRows) Len() int { return len(h) }
func (h dueRows) Less(i, j int) bool {
	return h[i].due < h[j].due || h[i].due == h[j].due && h[i].seq < h[j].seq
}
func (h dueRows) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].at, h[j].at = i, j
}
func (h *dueRows) Push(x any) {
	r := x.(*row)
	r.at = len(*h)
	*h = append(*h, r)
}
func (h *dueRows) Pop() any {
	old := *h
	r := old[len(old)-1]
	old[len(old)-1], *h = nil, old[:len(old)-1]
	return r
}

func (p *Process) keyed() bool { return p.opt.Keys != nil }

// setDue changes when a row is due.
func (t *rows) setDue(r *row, due int64) {
	if r.due != 0 {
		heap.Remove(&t.timed, r.at)
	}
	if r.due = due; due != 0 {
		heap.Push(&t.timed, r)
	}
}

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

// readAll reports whether the rows are those of all messages in the store.
func (p *Process) readAll() bool {
	_, more := p.b.Next(p.rows.cursor)
	return !more
}

// readRows reads the changes that this master has not taken itself; it reports whether there are more.
func (p *Process) readRows() (more bool) {
	for i := 0; p.keyed() && p.active(); i++ {
		seq, ok := p.b.Next(p.rows.cursor)
		if !ok || i == scanBatch {
			p.removeSpent()
			return ok
		}
		e, ok, err := p.b.Get(seq)
		p.fail("read a message", err)
		p.rows.cursor = seq + 1
		if ok {
			p.change(seq, &e.Message)
		}
	}
	return false
}

func (p *Process) removeSpent() {
	spent := p.rows.spent
	p.rows.spent = nil
	p.remove(spent, ReasonAcked)
}

// change carries out the message at a position.
func (p *Process) change(seq uint64, m *message.Message) {
	t := p.rows
	t.cursor = seq + 1
	key, change := p.opt.Keys.Of(m)
	old, _ := t.byKey.Get(key)
	switch {
	case change == Send:
		p.sendRows([]*row{{key: strings.Clone(key), seq: seq, size: rowSize(m)}}, 0)
	case old != nil && p.restoreOf(seq) != nil && p.restoreOf(seq) != p.restoreOf(old.seq): // a backup is older than any row
		t.spend(seq)
	case change == Put || change == Hold:
		var next *message.Message
		if change == Hold {
			next = m
		}
		p.displace(old, seq, next)
		r := &row{key: strings.Clone(key), seq: seq, size: rowSize(m), held: change == Hold}
		t.byKey.Set(r.key, r)
		t.bytes += r.size
		t.setDue(r, m.Expiry)
	case change == Delete:
		t.drop(old)
		p.spendOrKeep(seq)
	case change == End:
		t.drop(old)
		if held := p.endChildren(key); len(held) > 0 {
			p.releaseRows(held, seq)
		} else {
			p.spendOrKeep(seq)
		}
	case change == Release && old == nil:
		p.spendOrKeep(seq)
	case change != Release || !old.held:
		t.spend(seq)
	case m.Expiry == 0:
		p.releaseRows([]*row{old}, seq)
	case old.release != 0: // the first time holds
		t.spend(seq)
	default:
		old.release = seq
		t.setDue(old, m.Expiry)
	}
}

// maxTombstones bounds how many changes a table keeps for rows that may come back.
const maxTombstones = 100_000

func (p *Process) mayRegain() bool { return p.opt.Copies != nil && p.opt.Copies.MayRegain() }

// spendOrKeep is for a change that ends rows. A row that comes back takes its old position, and must then meet the change.
func (p *Process) spendOrKeep(seq uint64) {
	if t := p.rows; len(t.tombstones) < maxTombstones && p.mayRegain() {
		t.tombstones = append(t.tombstones, seq)
	} else {
		t.spend(seq)
	}
}

func rowSize(m *message.Message) int64 {
	return int64(len(m.RoutingKey) + len(m.Properties) + len(m.Body))
}

// endChildren drops the children of a key, and returns those that have to be released instead, oldest first.
func (p *Process) endChildren(key string) (held []*row) {
	var children []*row
	prefix := key + KeySeparator
	p.rows.byKey.Ascend(prefix, func(key string, r *row) bool {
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
			p.rows.drop(r)
		}
	}
	slices.SortFunc(held, func(a, b *row) int { return cmp.Compare(a.seq, b.seq) })
	return held
}

// releaseRows makes letters of held rows, because of the message at a position, or 0.
func (p *Process) releaseRows(held []*row, because uint64) {
	for _, r := range held {
		p.rows.unlist(r)
	}
	p.sendRows(held, because)
}

// sendRows is releaseRows for rows that are not listed.
func (p *Process) sendRows(held []*row, because uint64) {
	t := p.rows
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
		p.addDeadLetter(r.seq, pendingLetter{reason: ReasonExpired, size: r.size})
	}
}

// rowLeft notes that a released message is removed.
func (p *Process) rowLeft(seq uint64) {
	t := p.rows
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
	t.leaving[c.owner]--
	if t.leaving[c.owner] == 0 {
		delete(t.leaving, c.owner)
	}
}

// restoreRecheck is after how many milliseconds an expired row looks again whether its restore is whole.
const restoreRecheck = 500

// mayGetChildren reports whether a row has come from a restore that may still bring children, which must end with it. A key
// without a separator is taken to have none.
func (p *Process) mayGetChildren(r *row) bool {
	return p.awaitsRestore(r) && strings.Contains(r.key, KeySeparator)
}

// expireRows ends or releases the rows that are due, and notes when the next one will be.
func (p *Process) expireRows() {
	t := p.rows
	if len(t.tombstones) > 0 && !p.mayRegain() {
		t.spend(t.tombstones...)
		t.tombstones = nil
	}
	for len(t.timed) > 0 && t.timed[0].due <= p.now && p.discarded < discardBudget && p.readAll() {
		p.discarded++
		switch r := t.timed[0]; {
		case r.release != 0 && p.releaseTime(r) > p.now:
			t.setDue(r, p.releaseTime(r))
		case r.release != 0:
			p.releaseRows([]*row{r}, 0)
		case r.held:
			t.drop(r)
		case p.mayGetChildren(r):
			t.setDue(r, p.now+restoreRecheck)
		default:
			t.unlist(r)
			p.releaseRows(p.endChildren(r.key), r.seq)
		}
	}
	p.removeSpent()
	p.nextExpiry = 0
	if len(t.timed) > 0 {
		p.nextExpiry = p.nextLook(t.timed[0].due)
	}
}

// rereadRows has the table read from its beginning, after its messages have changed in another way than by a publish.
func (p *Process) rereadRows() {
	p.removeSpent()
	kept := p.rows.respite
	p.rows = newRows()
	p.rows.respite = kept
}

// judgeChange refuses a row that would take the table beyond its limits. Rows can always be removed, or made smaller.
func (p *Process) judgeChange(m *message.Message) verdict {
	if !p.readAll() {
		return wait
	}
	key, change := p.opt.Keys.Of(m)
	if change != Put && change != Hold {
		return accept
	}
	growth := rowSize(m)
	if old, replaces := p.rows.byKey.Get(key); replaces {
		growth -= old.size
	} else if most := p.set.MaxLength; most.Set && int64(p.rows.byKey.Len()) >= most.Value {
		return refuse
	}
	if most := p.set.MaxBytes; most.Set && growth > 0 && p.rows.bytes+growth > most.Value {
		return refuse
	}
	return accept
}
