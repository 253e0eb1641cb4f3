package queue

import (
	"strings"

	"warren/dataplane/message"
)

// Limits of one Lookup, which holds up the table.
const (
	lookupKeys  = 10_000
	lookupRows  = 256
	lookupBytes = 1 << 20
)

// Query selects rows of a table.
type Query struct {
	Prefix string
	From   string // the lowest key
	// Match selects among the keys with the prefix, and says whether the row's message is wanted, too.
	Match func(key string, held bool) (selected, withMessage bool)
}

// Row is a row of a table.
type Row struct {
	Key     string
	Message message.Message
	// Releasing: it is held, and the time of its release is set.
	Releasing bool
}

// Page is what one Lookup has found.
type Page struct {
	Rows []Row
	// Next is the Query.From of the next page, if there is More.
	Next string
	More bool
	// Leaving: released messages whose keys begin as the prefix does have not reached all their targets.
	Leaving bool
}

// Lookup returns rows of a table in the order of their keys. ErrIdle: ask again in a moment, perhaps at another node.
func (p *Process) Lookup(q Query) (page Page, err error) {
	if !p.keyed() || !p.delivers() || !p.readAll() {
		return page, ErrIdle
	}
	owner, _, _ := strings.Cut(q.Prefix, KeySeparator)
	page.Leaving = p.rows.leaving[owner] > 0
	keys, bytes := 0, int64(0)
	p.rows.byKey.Ascend(max(q.Prefix, q.From), func(key string, r *row) bool {
		if !strings.HasPrefix(key, q.Prefix) {
			return false
		}
		if keys == lookupKeys || len(page.Rows) == lookupRows || bytes >= lookupBytes {
			page.Next, page.More = key, true
			return false
		}
		keys++
		selected, withMessage := q.Match(key, r.held)
		if !selected || r.release == 0 && r.due != 0 && r.due <= p.now {
			return true
		}
		found := Row{Key: key, Releasing: r.release != 0}
		if withMessage {
			e, stored, failure := p.b.Get(r.seq)
			if err = failure; !stored {
				return err == nil
			}
			found.Message = e.Message
			bytes += r.size
		}
		page.Rows = append(page.Rows, found)
		return true
	})
	return page, err
}
