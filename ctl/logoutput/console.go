package logoutput

import (
	"bytes"
	"io"
	"sync"
	"time"
)

// consolePatience is how long a line waits for whoever reads the console.
const consolePatience = time.Second

// Console writes to standard error or output. Its reader, such as a journal or a container's log driver, may hang or
// go away, and the node must go on serving. Lines are written before Write returns, so that a crash loses none.
type Console struct {
	out    io.Writer
	notice func(dropped int) []byte

	mu      sync.Mutex
	stuck   chan struct{} // is closed when the write that took too long has returned; nil: there is none
	dropped int
}

// NewConsole returns a Console. notice makes the line that tells of a gap in the log.
func NewConsole(out io.Writer, notice func(dropped int) []byte) *Console {
	return &Console{out: out, notice: notice}
}

// Write implements io.Writer. It drops the line while an earlier one is stuck.
func (c *Console) Write(line []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stuck != nil {
		select {
		case <-c.stuck:
			c.stuck = nil
		default:
			c.dropped++
			return len(line), nil
		}
	}
	text := bytes.Clone(line)
	if c.dropped > 0 {
		text = append(c.notice(c.dropped), line...)
		c.dropped = 0
	}
	// Nothing can interrupt such a write, so one that is stuck is left to the end of the process.
	written := make(chan struct{})
	go func() {
		defer close(written)
		_, _ = c.out.Write(text) // there is no other place to tell of it
	}()
	patience := time.NewTimer(consolePatience)
	defer patience.Stop()
	select {
	case <-written:
	case <-patience.C:
		c.stuck = written
	}
	return len(line), nil
}
