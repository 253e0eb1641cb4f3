// Package coalesce batches writes: it decides whether a writer yields for a moment, so that the writes of other goroutines are coalesced
// with its own.
//
// Go runs a goroutine that was just woken before all others. On a busy node a writer does better to let the others run first, because they
// add data to its write. On a quiet node nobody adds data, and yielding only wakes another thread. A Predictor learns which case applies.
package coalesce

const (
	// reward is the credit for a yield that added to the write, and maxCredit limits the total. A useless yield costs one credit.
	reward, maxCredit = 4, 32
	// tryEvery is the number of writes after which a writer without credit yields again, to find out whether that helps now.
	tryEvery = 16
)

// Predictor predicts from past yields whether the next one will add to a write. The zero value predicts that it will not.
type Predictor struct{ credit, writesSinceYield int }

// ShouldYield reports whether the next write should yield first. Until Observe has been called, the answer stays true.
func (p *Predictor) ShouldYield() bool {
	if p.credit > 0 || p.writesSinceYield == tryEvery {
		return true
	}
	p.writesSinceYield++
	return false
}

// Observe says whether others have added to the write while the writer yielded.
func (p *Predictor) Observe(came bool) {
	p.writesSinceYield = 0
	if came {
		p.credit = min(p.credit+reward, maxCredit)
	} else {
		p.credit = max(p.credit-1, 0)
	}
}
