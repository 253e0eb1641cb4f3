package queuehost

import (
	"bytes"
	"sync/atomic"

	"warren/dataplane/broker/declare"
	"warren/dataplane/door"
)

// arguments caches the queue arguments that were decoded last. Queues that are declared by the thousand have the same arguments,
// and so share one table.
type arguments struct{ last atomic.Pointer[readArguments] }

// readArguments is a queue's arguments in their encoded and their decoded form.
type readArguments struct {
	encoded []byte
	table   door.Table
}

// read decodes a queue's arguments, or returns the cached table for the same bytes. The caller must not change the table.
func (a *arguments) read(encoded []byte) (door.Table, error) {
	if last := a.last.Load(); last != nil && bytes.Equal(last.encoded, encoded) {
		return last.table, nil
	}
	table, err := declare.Arguments(encoded)
	if err == nil {
		a.last.Store(&readArguments{encoded, table})
	}
	return table, err
}
