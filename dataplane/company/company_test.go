package company

import "testing"

// yields counts how many of n writes yield, if company comes to every yield of the given ones (0: to none).
func yields(h *Habit, n, every int) (count int) {
	for range n {
		if h.Expected() {
			h.Note(every > 0 && count%every == 0)
			count++
		}
	}
	return count
}

func TestHabitFollowsTheLoad(t *testing.T) {
	var h Habit
	if n := yields(&h, 1700, 0); n != 100 {
		t.Errorf("a writer that is alone yields %d times in 1,700 writes, want 100", n)
	}
	if n := yields(&h, 1000, 3); n != 1000-tryEvery {
		t.Errorf("with company at every third yield it yields %d times in 1,000 writes, want all but the first %d", n, tryEvery)
	}
	if n := yields(&h, most+tryEvery, 0); n > most {
		t.Errorf("alone again, it still yields %d times", n)
	}
}
