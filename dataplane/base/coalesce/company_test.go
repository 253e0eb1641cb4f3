package coalesce

import "testing"

// yields counts how many of n writes yield, if company comes to every yield of the given ones (0: to none).
func yields(p *Predictor, n, every int) (count int) {
	for range n {
		if p.ShouldYield() {
			p.Observe(every > 0 && count%every == 0)
			count++
		}
	}
	return count
}

func TestPredictorFollowsTheLoad(t *testing.T) {
	var p Predictor
	if n := yields(&p, 1700, 0); n != 100 {
		t.Errorf("a writer that is alone yields %d times in 1,700 writes, want 100", n)
	}
	if n := yields(&p, 1000, 3); n != 1000-tryEvery {
		t.Errorf("with company at every third yield it yields %d times in 1,000 writes, want all but the first %d", n, tryEvery)
	}
	if n := yields(&p, maxCredit+tryEvery, 0); n > maxCredit {
		t.Errorf("alone again, it still yields %d times", n)
	}
}
