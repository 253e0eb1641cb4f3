package queue

import (
	"bytes"
	"strings"

	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
)

// This file has the rules by which a table, a queue whose messages change keyed rows, takes changes from a backup. A row's parent is the
// row whose key is the part of its key before the last KeySeparator. An MQTT client may connect before the restore has ended, so a restored
// change can meet a newer row of the same client. The rules keep a held message, such as an accepted QoS 2 publish or a will, from being
// lost then. restores.of returns the open restore that has brought the message at a position, or nil.

// HoldingKeys are the Keys of a table that has held rows: messages that are kept until they are released, that is, forwarded to their
// target queues (see Hold).
type HoldingKeys interface {
	KeyDecoder
	// AsSend converts a Hold change into a Send change with the same key and message.
	AsSend(hold message.Message) (message.Message, error)
}

// stampRestored decides what a table stores for a change from a backup. If the parent row of a held message exists but did not come from
// this restore, that row has replaced the backup's parent. The held message must then be forwarded, as if its parent had ended, so it is
// stored as a Send. The decision has to be in the stored message, because a later master cannot tell which rows came from a restore.
func (t *table) stampRestored(id backingqueue.OriginID, m *RestoreMessage) (err error) {
	for t.active() && !t.allChangesApplied() {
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
	return of != nil && of.holds // the restore still holds back the dead letters of its messages
}

// displace removes the row old, which may be nil, because the message at the position by replaces it. next is that message if it is a Hold,
// and otherwise nil. The old message is dropped, except that a held message is released in two cases. In the first, old has come from a
// restore that may still bring its Release, and a client now replaces the row, so that the Release would no longer find it. In the second,
// next is a different message and no retransmission, which shows that the client has forgotten the old one and will never release it.
func (t *table) displace(old *row, by uint64, next *message.Message) {
	if old != nil && old.held &&
		((t.awaitsRestore(old) && t.restores.of(by) == nil) || (next != nil && t.differs(old, next))) {
		t.releaseRows([]*row{old}, 0) // 0: no position is recorded as the cause
	} else {
		t.drop(old)
	}
}

// differs reports whether m has another routing key or body than the message of the row. It ignores the properties,
// which a node writes anew for each repeat.
func (t *table) differs(r *row, m *message.Message) bool {
	e, ok := t.read(r.seq)
	return ok && (e.Message.RoutingKey != m.RoutingKey || !bytes.Equal(e.Message.Body, m.Body))
}
