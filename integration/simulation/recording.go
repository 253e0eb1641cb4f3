package simulation

import (
	"fmt"
	"io"
	"runtime/debug"
	"sync/atomic"
	"testing"
	"time"

	"warren/integration/simulation/trace"
)

// startReplay has a seed decide the order of goroutines. Package overlay sets it; it is nil with Go's own runtime.
var startReplay func(seed uint64) (steps func() uint64)

// holdsMutex says whether the caller has locked a mutex. Package overlay sets it; Go's own runtime cannot tell.
var holdsMutex = func() bool { return false }

// recording is set in a process that plays one scenario and nothing else. Otherwise it is nil, and records nothing.
var recording *recorder

// recorder writes the trace of a history as it happens.
type recorder struct {
	to    io.Writer // takes a line at a time, from any goroutine
	began time.Time
	// idleLimit, unless it is 0, is for how long nothing may happen but logging. A client that waits without a deadline
	// would otherwise keep the history going for ever.
	idleLimit time.Duration
	happened  atomic.Int64 // the time of the last line that is not of the log
	carried   atomic.Int64 // the bytes that were written to all connections
}

// carry counts bytes that were written to a connection.
func (r *recorder) carry(bytes int) {
	if r != nil {
		r.carried.Add(int64(bytes))
	}
}

func (r *recorder) add(kind trace.Kind, subject, text string) {
	if r == nil {
		return
	}
	line := trace.Line{At: time.Since(r.began), Kind: kind, Subject: subject, Text: text}
	if _, err := fmt.Fprintln(r.to, line); err != nil {
		panic(fmt.Errorf("write the trace: %w", err))
	}
	if kind != trace.Log {
		r.happened.Store(int64(line.At))
	} else if r.idleLimit > 0 && line.At-time.Duration(r.happened.Load()) > r.idleLimit {
		debug.SetTraceback("all")
		panic(fmt.Sprintf("the history has stood still for %v of virtual time", r.idleLimit))
	}
}

// watch returns a test whose failures are recorded.
func (r *recorder) watch(t testing.TB) testing.TB {
	if r == nil {
		return t
	}
	return watched{t}
}

type watched struct{ testing.TB }

// Errorf implements testing.TB.
func (w watched) Errorf(format string, args ...any) {
	w.Helper()
	complaint := fmt.Sprintf(format, args...)
	recording.add(trace.Failure, trace.CheckOf(complaint), complaint)
	w.Fail()
}

// Fatalf implements testing.TB.
func (w watched) Fatalf(format string, args ...any) {
	w.Helper()
	w.Errorf(format, args...)
	w.FailNow()
}
