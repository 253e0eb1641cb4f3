package scheduler

import (
	"testing"
	"time"
)

var start = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)

func TestSendersTakeTurnsAtTheThroughput(t *testing.T) {
	var p RateLimiter
	for i := range 5 {
		turn := p.Reserve(start, 1000, 200)
		if got, want := p.Wait(start, 1000, turn).Round(time.Millisecond), time.Duration(i)*200*time.Millisecond; got != want {
			t.Errorf("sender %d waits %v, want %v", i, got, want)
		}
	}
}

func TestIdleTimePaysForNothing(t *testing.T) {
	var p RateLimiter
	p.Reserve(start, 1000, 500)
	later := start.Add(time.Hour)
	p.Reserve(later, 1000, 500)
	if got := p.Wait(later, 1000, p.Reserve(later, 1000, 500)).Round(time.Millisecond); got != 500*time.Millisecond {
		t.Errorf("the second sender after the pause waits %v", got)
	}
}

func TestNewThroughputCountsWithinASecond(t *testing.T) {
	for _, throughput := range []uint64{0, 1 << 30} {
		var p RateLimiter
		p.Reserve(start, 1, 1<<20)
		turn := p.Reserve(start, 1, 1<<20)
		wait := p.Wait(start, 1, turn)
		if wait.Round(time.Millisecond) != time.Second {
			t.Fatalf("the sender sleeps for %v", wait)
		}
		if wait = p.Wait(start.Add(wait), throughput, turn); wait != 0 {
			t.Errorf("at %d bytes a second, the sender still waits %v", throughput, wait)
		}
	}
}

func TestReturnedBookingCostsNoTime(t *testing.T) {
	var p RateLimiter
	p.Reserve(start, 1000, 900)
	p.Reserve(start, 1000, -900)
	if wait := p.Wait(start, 1000, p.Reserve(start, 1000, 100)); wait != 0 {
		t.Errorf("the sender waits %v", wait)
	}
}
