package memory

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestPoolServesInOrderAndTakesOneOfAnySize(t *testing.T) {
	p := NewPool(100)
	if !p.TryTake(99) || !p.TryTake(1000) || p.TryTake(1) {
		t.Fatalf("the pool stands at %+v", p.Usage())
	}
	var served []string
	wait := func(who string, bytes int64) *Ticket {
		return p.Enqueue(bytes, who, func() { served = append(served, who) })
	}
	wait("large", 500)
	gone := wait("gone", 1)
	wait("small", 1)
	wait("small", 1)
	if u := p.Usage(); u.Waiting != 4 || !slices.Equal(u.Waiters, []string{"large", "gone", "small"}) {
		t.Errorf("the pool stands at %+v", u)
	}
	p.Release(1000)
	if !slices.Equal(served, []string{"large"}) || !gone.Cancel() {
		t.Errorf("served %q", served)
	}
	p.Release(599)
	if !slices.Equal(served, []string{"large", "small", "small"}) || p.Used() != 2 || p.Full() {
		t.Errorf("served %q, and the pool stands at %+v", served, p.Usage())
	}
}

func TestWaitEndsWithItsContextOrAHigherLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := NewPool(1)
		p.Add(1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := p.Take(ctx, 5, "first"); !errors.Is(err, context.DeadlineExceeded) || p.Usage().Waiting != 0 {
			t.Errorf("%v, and the pool stands at %+v", err, p.Usage())
		}
		time.AfterFunc(time.Second, func() { p.SetLimit(2) })
		if err := p.Take(t.Context(), 5, "second"); err != nil || p.Used() != 6 {
			t.Errorf("%v, and the pool stands at %+v", err, p.Usage())
		}
	})
}

func TestLeaseReturnsItsRoomOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, began := NewPool(1), time.Now()
		late, _ := p.Lease(t.Context(), 5, "silent", time.Second)
		release, err := p.Lease(t.Context(), 7, "next", time.Second)
		late()
		if err != nil || time.Since(began) != time.Second || p.Used() != 7 {
			t.Errorf("%v after %v, with %d bytes held", err, time.Since(began), p.Used())
		}
		release()
		time.Sleep(time.Minute)
		if p.used.Load() != 0 {
			t.Errorf("%d bytes are held", p.Used())
		}
	})
}

func TestRoomCostsNoAllocation(t *testing.T) {
	p := NewPool(100)
	if n := testing.AllocsPerRun(100, func() { _ = p.Take(t.Context(), 1, "x"); p.Add(1); p.Release(2) }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}
