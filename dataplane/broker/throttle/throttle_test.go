package throttle

import (
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/mirror"
)

// What several queues have under way to a node adds up, and there is room again when they have less, or end.
func TestSyncBudget(t *testing.T) {
	limits := mirror.DefaultLimits()
	s := Budget{Limits: &limits}
	toB, toC := &Share{[]Underway{{Node: "b"}}}, &Share{[]Underway{{Node: "c"}}}
	var first, second Share
	half := []Underway{{"b", limits.NodeAheadBytes / 2, 10}}
	s.Set(&first, half)
	s.Set(&first, half)
	if !s.Room(toB) {
		t.Error("no room beside one queue")
	}
	s.Set(&second, half)
	if s.Room(toB) || !s.Room(toC) {
		t.Error("two queues that fill the link to b: room there, or none to c")
	}
	s.Set(&second, []Underway{{"b", 0, 10}, {"c", 0, limits.NodeUnstoredBytes}})
	if s.Room(toC) || !s.Room(toB) {
		t.Error("room at c's disk, or none on the link to b")
	}
	s.Set(&first, nil)
	s.Set(&second, nil)
	if !s.Room(toC) || len(s.nodes) != 0 {
		t.Errorf("left over: %v", s.nodes)
	}
}

// However many synchronisations wait for room, together they do not look more often than a few thousand times a second.
func TestSyncRetry(t *testing.T) {
	if got := syncRetryOf(1); got != syncRetry {
		t.Errorf("one alone looks again after %v", got)
	}
	for _, waiting := range []int{10, 100, 1000, 10_000} {
		if perSecond := float64(waiting) * float64(time.Second) / float64(syncRetryOf(waiting)); perSecond > 3500 {
			t.Errorf("%d look %.0f times a second", waiting, perSecond)
		}
	}
}

// A synchronisation never gets ahead of its throughput limit, and what was not used is not made up for.
func TestPace(t *testing.T) {
	now := time.Unix(1000, 0)
	var p Pace
	if wait := p.Sent(now, 1e9, 0); wait != 0 || now.Before(p.next) {
		t.Errorf("without a limit: waits %v", wait)
	}
	for _, step := range []struct {
		after time.Duration
		bytes uint64
		wait  time.Duration
	}{
		{0, 1000, time.Second},
		{0, 1000, 0}, // nothing new: the timer is running
		{500 * time.Millisecond, 1500, time.Second},
		{time.Minute, 1600, 100 * time.Millisecond},
	} {
		now = now.Add(step.after)
		if wait := p.Sent(now, step.bytes, 1000); wait != step.wait {
			t.Errorf("%d bytes sent: next in %v, want %v", step.bytes, wait, step.wait)
		}
	}
}

// All synchronisations of a node together keep below a throughput. A new one counts at once, also where the old one was very low.
func TestDebt(t *testing.T) {
	now := time.Unix(1000, 0)
	var d debt
	for _, step := range []struct {
		after      time.Duration
		sent       float64
		throughput uint64
		paid       bool
	}{
		{0, 0, 10, true}, {0, 1000, 10, false}, {99 * time.Second, 0, 10, false}, {time.Second, 0, 10, true},
		{time.Hour, 1e6, 10, false}, {999 * time.Millisecond, 0, 1e6, false}, {time.Millisecond, 0, 1e6, true},
		{0, 1e9, 1, false}, {0, 0, 0, true}, {0, 0, 1, true},
	} {
		now = now.Add(step.after)
		d.add(now, step.sent)
		if paid := d.paid(now, step.throughput); paid != step.paid {
			t.Errorf("%+v: %v, %v bytes left", step, paid, d.bytes)
		}
	}
}

// Queues that send whenever the budget lets them reach the node's throughput together, and exceed it by one batch each at most.
func TestQueuesShareTheThroughput(t *testing.T) {
	const throughput, batch, seconds = 100_000, 10_000, 10
	for _, queues := range []int64{1, 5} {
		synctest.Test(t, func(t *testing.T) {
			var b Budget
			var sent atomic.Int64
			var all sync.WaitGroup
			end := time.Now().Add(seconds * time.Second)
			for range queues {
				all.Go(func() {
					for time.Now().Before(end) && sent.Load() < 2*seconds*throughput {
						if b.Paid(throughput) {
							b.Sent(batch)
							sent.Add(batch)
							continue
						}
						again := make(chan struct{})
						b.Later(func() { close(again) })
						<-again
					}
				})
			}
			all.Wait()
			if got := sent.Load(); got < seconds*throughput*9/10 || got > seconds*throughput+queues*batch {
				t.Errorf("%d queues sent %d bytes", queues, got)
			}
			if n := b.waiting.Load(); n != 0 {
				t.Errorf("%d still count as waiting", n)
			}
		})
	}
}

// Cancelling a synchronisation and starting another is no way around the limit.
func TestPaceOverARestart(t *testing.T) {
	now := time.Unix(1000, 0)
	var p Pace
	p.Sent(now, 5000, 1000)
	p.Restart()
	if !p.Holds(now) {
		t.Error("the next one need not wait")
	}
	wait := p.Sent(now, 1000, 1000)
	if wait != 6*time.Second {
		t.Errorf("after 6000 bytes it waits %v", wait)
	}
	if !p.Holds(now.Add(wait-1)) || p.Holds(now.Add(wait)) {
		t.Error("it does not wait for as long as it said")
	}
}
