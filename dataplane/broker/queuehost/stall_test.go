package queuehost

import (
	"bytes"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"
)

// vacancies counts the lines of a log that report a master who waits for leases.
type vacancies struct{ atomic.Int64 }

func (v *vacancies) Write(line []byte) (int, error) {
	if bytes.Contains(line, []byte("queue stalled")) && bytes.Contains(line, []byte("leases")) {
		v.Add(1)
	}
	return len(line), nil
}

func TestMasterThatDoesNotActIsReported(t *testing.T) {
	var reported vacancies
	inWorld(t, 3, func(t *testing.T, w *world) {
		a, b, c := w.nodes[0], w.nodes[1], w.nodes[2]
		w.SetPolicy("^q$", mirrored)
		q := w.declare(a, "q")
		w.synced(q, 3)
		c.set(func(c *node) { c.granted = time.Now().Add(vacantFor * 3 / 2) })
		w.kill(a)
		time.Sleep(3 * vacantFor)
		w.fill(b, q, 1)
		if n := reported.Load(); n != 1 {
			t.Errorf("reported %d times, want once", n)
		}
	}, func(c *Config) { c.Log = slog.New(slog.NewTextHandler(&reported, nil)) })
}
