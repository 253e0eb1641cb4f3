package logoutput

import (
	"bytes"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"warren/dataplane/base/watchdog"
)

// lineTimeout is how long a line waits for whoever reads the console, or for the disk of a file.
const lineTimeout = time.Second

// Outlet writes to the console or to a file. A journal, a container's log driver or a disk may hang or go away, and the
// node must go on serving. Lines are written before Write returns, so that a crash loses none.
type Outlet struct {
	out    io.Writer
	notice func(dropped int) []byte
	guard  watchdog.Guard
	fault  atomic.Pointer[error] // of the last line

	mu      sync.Mutex // keeps the lines in order
	dropped int
}

// NewOutlet returns an Outlet. notice makes the line that tells of a gap in the log.
func NewOutlet(out io.Writer, notice func(dropped int) []byte) *Outlet {
	return &Outlet{out: out, notice: notice}
}

// Write implements io.Writer. It drops the line while an earlier one is stuck.
func (o *Outlet) Write(line []byte) (int, error) {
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
	if err == nil || o.guard.Stuck("") { // a line that is stuck is written late
		o.dropped = 0
	} else {
		o.dropped++
	}
	return len(line), nil
}

// Fault says why lines are lost; nil if the last one was written.
func (o *Outlet) Fault() error {
	if o.guard.Stuck("") {
		return watchdog.ErrNoAnswer
	}
	if err := o.fault.Load(); err != nil {
		return *err
	}
	return nil
}
