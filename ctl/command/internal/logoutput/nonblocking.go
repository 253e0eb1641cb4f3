package logoutput

import (
	"bytes"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/base/watchdog"
)

// lineTimeout is how long Write waits for the console's reader or the file's disk to accept a line.
const lineTimeout = time.Second

// NonBlockingWriter writes log lines to the console or to a file, and drops them while the destination hangs. The system journal, a container's log
// driver or a disk may hang or go away, and the node must keep serving. Otherwise a line is written before Write returns, so that a crash
// loses none.
type NonBlockingWriter struct {
	out    io.Writer
	notice func(dropped int) []byte
	guard  watchdog.Guard
	fault  atomic.Pointer[error] // result of the last write

	mu      sync.Mutex // keeps the lines in order
	dropped int
}

// NewNonBlockingWriter returns a NonBlockingWriter that writes to out. notice makes the line that reports how many lines were dropped.
func NewNonBlockingWriter(out io.Writer, notice func(dropped int) []byte) *NonBlockingWriter {
	return &NonBlockingWriter{out: out, notice: notice}
}

// Write implements io.Writer. It drops the line while an earlier one is stuck.
func (o *NonBlockingWriter) Write(line []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.guard.Stuck("") {
		o.dropped++
		return len(line), nil
	}
	text := bytes.Clone(line)
	if o.dropped > 0 {
		text = append(o.notice(o.dropped), line...)
	}
	err := o.guard.Do("", lineTimeout, func() error {
		_, err := o.out.Write(text)
		o.fault.Store(&err)
		return err
	})
	if err == nil || o.guard.Stuck("") { // a stuck write is not lost, only late
		o.dropped = 0
	} else {
		o.dropped++
	}
	return len(line), nil
}

// Fault returns the reason why lines are being lost, or nil if the last line was written.
func (o *NonBlockingWriter) Fault() error {
	if o.guard.Stuck("") {
		return watchdog.ErrNoAnswer
	}
	if err := o.fault.Load(); err != nil {
		return *err
	}
	return nil
}
