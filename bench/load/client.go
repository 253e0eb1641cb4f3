package load

import (
	"sync"
	"time"

	"warren/bench/load/hist"
)

// client is the part that a Publisher and a Consumer share: starting and stopping, the latency over time, and the measurement of how long
// service takes to resume after a mark, such as a failure. A message is "due" at the time at which the schedule wanted it sent.
type client struct {
	stop chan struct{}
	once sync.Once // closes stop
	done chan struct{}
	err  error

	mu        sync.Mutex // guards what follows, here and in the type that embeds it
	series    *hist.Series
	mark      time.Time
	afterMark time.Duration
}

func (c *client) init(origin time.Time) {
	c.stop, c.done = make(chan struct{}), make(chan struct{})
	c.series, c.afterMark = hist.NewSeries(origin, seriesSlice), stallNever
}

// start runs the client until Stop is called or the context of run ends. Group.Close waits for it.
func (c *client) start(run func() error) {
	go func() {
		defer close(c.done)
		c.err = run()
	}()
}

// answered records that a message which was due at due has been confirmed or delivered at now. It is called with mu held.
func (c *client) answered(due, now time.Time) {
	if !c.mark.IsZero() && c.afterMark == stallNever && due.After(c.mark) {
		c.afterMark = now.Sub(c.mark)
	}
}

// Mark sets the moment from which AfterMark counts.
func (c *client) Mark(at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mark, c.afterMark = at, stallNever
}

// AfterMark is the time from the mark to the first confirm (of a Publisher) or delivery (of a Consumer) of a message that was due after
// the mark; ok is false if there was none yet.
func (c *client) AfterMark() (d time.Duration, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.afterMark, c.afterMark != stallNever
}

// Stop ends the client; a Publisher first waits until all its messages are settled.
func (c *client) Stop() { c.once.Do(func() { close(c.stop) }) }

// Done is closed when the client has ended.
func (c *client) Done() <-chan struct{} { return c.done }

// Err says why the client ended. Call it after Done.
func (c *client) Err() error { return c.err }

// Series returns a copy of the worst latency in each slice of time. A Publisher measures confirms. A Consumer measures deliveries from
// their publication or, if it is paced, from the acknowledgement that allowed them.
func (c *client) Series() *hist.Series {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.series.Clone()
}
