package backup

import (
	"context"
	"sync"
	"time"

	"warren/metadata/base/retry"
)

// Meter limits and reports the progress of a backup or a restore.
type Meter struct {
	// BytesPerSecond is the limit; 0: none.
	BytesPerSecond uint64
	// Progress, if not nil, is called with the numbers of messages done and in total. Calls do not overlap.
	Progress func(done, total uint64)
}

// meter is a Meter with the counters of one backup or restore.
type meter struct {
	Meter

	mu           sync.Mutex
	done, total  uint64
	onScheduleAt time.Time // when the bytes so far would be complete at exactly the rate limit
}

// catchUp is the most unused time that the rate limit credits after a slow period, which allows a short burst.
const catchUp = 100 * time.Millisecond

func (m Meter) start() *meter { return &meter{Meter: m, onScheduleAt: time.Now()} }

// Throttle returns a function that keeps a transfer below BytesPerSecond, by sleeping for as long as the given bytes need.
func (m Meter) Throttle() func(ctx context.Context, bytes int) error { return m.start().throttle }

// throttle sleeps for as long as these bytes need to keep the rate below BytesPerSecond.
func (m *meter) throttle(ctx context.Context, bytes int) error {
	if m.BytesPerSecond == 0 {
		return nil
	}
	m.mu.Lock()
	wait := max(time.Until(m.onScheduleAt), -catchUp) + time.Duration(float64(bytes)/float64(m.BytesPerSecond)*float64(time.Second))
	m.onScheduleAt = time.Now().Add(wait)
	m.mu.Unlock()
	retry.Sleep(ctx, wait)
	return ctx.Err()
}

// expect sets the total to the messages done so far plus these.
func (m *meter) expect(messages uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.total = m.done + messages
}

// advance counts more messages as done, and reports the progress.
func (m *meter) advance(messages uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.done += messages
	if m.Progress != nil {
		m.Progress(m.done, max(m.done, m.total))
	}
}
