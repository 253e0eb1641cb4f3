package queue

import (
	"bytes"
	"strings"

	"warren/dataplane/backingqueue"
	"warren/dataplane/message"
)

// HoldingKeys are the Keys of a table that knows Hold.
type HoldingKeys interface {
	Keys
	// AsSend returns the Send that has the key and the message of a Hold.
	AsSend(hold message.Message) (message.Message, error)
}

// restoredChange returns what a table stores for a change from a backup. A row of the table's own has taken the place of the backup's,
// so the held children of that one leave, as at its End. That must be in the message: a later master cannot tell what a restore brought.
func (p *Process) restoredChange(id backingqueue.OriginID, m message.Message) (message.Message, error) {
	keys, holds := p.opt.Keys.(HoldingKeys)
	if !holds {
		return m, nil
	}
	key, change := keys.Of(&m)
	parent, exists := p.rows.byKey.Get(key[:max(0, strings.LastIndex(key, KeySeparator))])
	if change != Hold || !exists {
		return m, nil
	}
	if of := p.restoreOf(parent.seq); of != nil && of.id == id {
		return m, nil
	}
	return keys.AsSend(m)
}

// awaitsRestore reports whether a row has come from a restore that may still bring its release, or its children.
func (p *Process) awaitsRestore(r *row) bool {
	of := p.restoreOf(r.seq)
	return of != nil && of.holds
}

// readAllRows reads the changes of a table to their end.
func (p *Process) readAllRows() {
	for more := true; more; {
		more = p.readRows()
	}
}

// displace removes a row, which may be nil, for the message at a position. A held message whose release may still come from the backup leaves.
// So does one whose client has forgotten it: next, if not nil, is held in its place and is no repeat.
func (p *Process) displace(old *row, by uint64, next *message.Message) {
	if old != nil && old.held && (p.awaitsRestore(old) && p.restoreOf(by) == nil || next != nil && p.differs(old, next)) {
		p.releaseRows([]*row{old}, 0)
	} else {
		p.rows.drop(old)
	}
}

// differs leaves out the properties, which a node writes anew for each repeat.
func (p *Process) differs(r *row, m *message.Message) bool {
	e, ok, err := p.b.Get(r.seq)
	p.fail("read a message", err)
	return ok && (e.Message.RoutingKey != m.RoutingKey || !bytes.Equal(e.Message.Body, m.Body))
}
