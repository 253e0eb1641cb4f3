package offsite

import (
	"context"
	"io"
	"sync"

	"golang.org/x/sync/errgroup"

	"warren/ctl/backup"
)

// parallelRequests is how many requests run at once.
const parallelRequests = 8

// meter limits the rate of a command's transfers, and reports their progress in MiB. A nil meter does neither.
type meter struct {
	backup.Meter
	throttle func(context.Context, int) error

	mu          sync.Mutex
	done, total int64
}

func newMeter(m backup.Meter) *meter { return &meter{Meter: m, throttle: m.Throttle()} }

// advance adds to the bytes that are done and to those that are expected.
func (m *meter) advance(done, expected int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.done, m.total = m.done+done, m.total+expected
	if m.Progress != nil {
		m.Progress(uint64(m.done>>20), uint64(max(m.done, m.total)>>20))
	}
}

// throttled returns a reader that keeps to the rate limit.
func (m *meter) throttled(ctx context.Context, r io.Reader) io.Reader {
	if m == nil || m.BytesPerSecond == 0 {
		return r
	}
	return throttledReader{ctx, r, m}
}

type throttledReader struct {
	ctx    context.Context
	reader io.Reader
	meter  *meter
}

func (r throttledReader) Read(b []byte) (int, error) {
	// Reads are so small that each request moves some bytes every second, and does not seem to have stalled.
	n, err := r.reader.Read(b[:min(uint64(len(b)), r.meter.BytesPerSecond/parallelRequests+1)])
	if err := r.meter.throttle(r.ctx, n); err != nil {
		return n, err
	}
	return n, err
}

// inParallel calls do for each name, parallelRequests at a time. The first error ends all calls.
func inParallel(ctx context.Context, names []string, do func(ctx context.Context, name string) error) error {
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(parallelRequests)
	for _, name := range names {
		if running.Err() == nil {
			group.Go(func() error { return do(running, name) })
		}
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return ctx.Err()
}
