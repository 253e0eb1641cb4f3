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

// stampRestored decides what a table stores for a change from a backup. A row of the table's own has taken the place of
// the backup's, so the held children of that one leave, as at its End. That must be in the message: a later master
// cannot tell what a restore brought.
func (t *table) stampRestored(id backingqueue.OriginID, m *Restoring) (err error) {
	for t.active() && !t.readAll() {
		t.load()
	}
	keys, holds := t.opt.Keys.(HoldingKeys)
	if !holds {
		return nil
	}
	key, change := keys.Of(&m.Message)
	parent, exists := t.byKey.Get(key[:max(0, strings.LastIndex(key, KeySeparator))])
	if change != Hold || !exists {
		return nil
	}
	if of := t.restores.of(parent.seq); of == nil || of.id != id {
		m.Message, err = keys.AsSend(m.Message)
	}
	return err
}

// awaitsRestore reports whether a row has come from a restore that may still bring its release, or its children.
func (t *table) awaitsRestore(r *row) bool {
	of := t.restores.of(r.seq)
	return of != nil && of.holds
}

// displace removes a row, which may be nil, for the message at a position. A held message whose release may still come
// from the backup leaves. So does one whose client has forgotten it: next, if not nil, is held in its place and is no
// repeat.
func (t *table) displace(old *row, by uint64, next *message.Message) {
	if old != nil && old.held &&
		(t.awaitsRestore(old) && t.restores.of(by) == nil || next != nil && t.differs(old, next)) {
		t.releaseRows([]*row{old}, 0)
	} else {
		t.drop(old)
	}
}

// differs leaves out the properties, which a node writes anew for each repeat.
func (t *table) differs(r *row, m *message.Message) bool {
	e, ok := t.read(r.seq)
	return ok && (e.Message.RoutingKey != m.RoutingKey || !bytes.Equal(e.Message.Body, m.Body))
}
