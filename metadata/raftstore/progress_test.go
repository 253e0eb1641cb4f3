package raftstore

import (
	"slices"
	"testing"
)

func TestWaitersAreWokenByTheirOwnCommand(t *testing.T) {
	var p progress
	p.advance(2)
	if p.addWaiter(2) != nil {
		t.Error("a command that has been applied is waited for")
	}
	all := []*waiter{p.addWaiter(9), p.addWaiter(3), p.addWaiter(5), p.addWaiter(5), p.addWaiter(5), p.addWaiter(4)}
	p.removeWaiter(all[3])
	for _, step := range []struct {
		applied uint64
		woken   []int
	}{{3, []int{1}}, {5, []int{1, 2, 4, 5}}, {8, []int{1, 2, 4, 5}}, {20, []int{0, 1, 2, 4, 5}}} {
		p.advance(step.applied)
		var woken []int
		for i, w := range all {
			select {
			case <-w.reached:
				woken = append(woken, i)
			default:
			}
		}
		if !slices.Equal(woken, step.woken) {
			t.Errorf("at %d the waiters %v are woken, want %v", step.applied, woken, step.woken)
		}
	}
	if len(p.waiting) != 0 {
		t.Errorf("%d waiters are kept", len(p.waiting))
	}
}
