package queue

import (
	"strings"

	"warren/dataplane/message"
)

// This file reads rows from a table (table.go), page by page. MQTT uses it to find a client's session and the retained messages that match
// a subscription.

// Query selects rows of a table, a queue that serves as a key-value store. A held row is a message that waits to be released, that is,
// forwarded to its target queues.
type Query struct {
	Prefix string
	From   string // the lowest key to return
	// MaxBytes, unless it is 0, is how many bytes the messages of the page may have; see Page.NeededBytes.
	MaxBytes int64
	// Match selects among the keys with the prefix, and says whether the row's message is wanted, too.
	Match func(key string, held bool) (selected, withMessage bool)
}

// Row is a row of a table.
type Row struct {
	Key     string
	Message message.Message
	// Releasing is set if the row is held and the time of its release is set.
	Releasing bool
}

// Page is what one Lookup has found.
type Page struct {
	Rows []Row
	// Next is the Query.From of the next page, if there is More.
	Next string
	More bool
	// NeededBytes is the size of the page if it exceeds Query.MaxBytes. The page has no rows then.
	NeededBytes int64
	// ReleasePending is set if released messages of the queried owner, such as an MQTT client's will, have not reached all their targets
	// yet. The owner is the part of Query.Prefix before the first KeySeparator.
	ReleasePending bool
}

// Lookup returns rows of a table in the order of their keys. After ErrIdle the caller should ask again in a moment, perhaps at another
// node.
func (p *Process) Lookup(q Query) (page Page, err error) {
	if t, ok := p.kind.(*table); ok && p.mayDeliver() && t.allChangesApplied() {
		return t.lookup(q)
	}
	return page, ErrIdle
}

// lookup gathers one page of the rows that q selects, within the limits of a page. It leaves out rows that have
// expired.
func (t *table) lookup(q Query) (page Page, err error) {
	owner, _, _ := strings.Cut(q.Prefix, KeySeparator)
	page.ReleasePending = t.leaving[owner] > 0
	keys, bytes := 0, int64(0)
	var seqs []uint64 // the position of each row, or 0 if its message is not wanted
	t.byKey.Ascend(max(q.Prefix, q.From), func(key string, r *row) bool {
		if !strings.HasPrefix(key, q.Prefix) {
			return false
		}
		if t.opt.checkReached("LookupKeys", keys == t.opt.LookupKeys) || t.opt.checkReached("LookupRows", len(page.Rows) == t.opt.LookupRows) ||
			t.opt.checkReached("LookupBytes", bytes >= int64(t.opt.LookupBytes)) {
			page.Next, page.More = key, true
			return false
		}
		keys++
		selected, withMessage := q.Match(key, r.held)
		if !selected || (r.release == 0 && r.due != 0 && r.due <= t.now) { // without a release, due is when the row expires
			return true
		}
		page.Rows, seqs = append(page.Rows, Row{Key: key, Releasing: r.release != 0}), append(seqs, 0)
		if withMessage {
			seqs[len(seqs)-1], bytes = r.seq, bytes+r.size
		}
		return true
	})
	if q.MaxBytes > 0 && bytes > q.MaxBytes {
		return Page{NeededBytes: bytes}, nil
	}
	page.Rows, err = withMessages(t.b, page.Rows, seqs)
	return page, err
}

// withMessages reads the message at seqs[i] into rows[i], unless that position is 0. It leaves out the rows whose
// messages are gone.
func withMessages(b Backing, rows []Row, seqs []uint64) ([]Row, error) {
	found := rows[:0]
	for i, r := range rows {
		if seqs[i] != 0 {
			e, stored, err := b.Get(seqs[i])
			if err != nil {
				return found, err
			}
			r.Message = e.Message
			if !stored {
				continue
			}
		}
		found = append(found, r)
	}
	return found, nil
}
