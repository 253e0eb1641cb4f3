package queuehost

import (
	"bytes"
	"sync/atomic"

	"warren/dataplane/broker/declare"
	"warren/dataplane/door"
)

// arguments remembers the table that was read last. Queues that come by the thousand have the same arguments, and share it.
type arguments struct{ last atomic.Pointer[readArguments] }

type readArguments struct {
	encoded []byte
	table   door.Table
}

// read returns a table that must not be changed.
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
