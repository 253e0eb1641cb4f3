// Package coalesce batches writes: it decides whether a writer yields for a moment, so that the writes of other goroutines are coalesced
// with its own.
//
// Go runs a goroutine that was just woken before all others. On a busy node a writer does better to let those run first, since they add to
// its write. On a quiet one nobody does, and yielding only wakes another thread. A Predictor learns which of the two holds.
package coalesce

const (
	// reward is how many yields may be in vain for each that has brought something, and most bounds their sum.
	reward, most = 4, 32
	// tryEvery is after how many writes a writer that is alone finds out whether it still is.
	tryEvery = 16
)

// Predictor predicts from past yields whether the next one will add to a write. The zero value predicts that it will not.
type Predictor struct{ credit, alone int }

// ShouldYield reports whether the next write should yield first. Until Observe has been called, the answer stays true.
func (p *Predictor) ShouldYield() bool {
	if p.credit > 0 || p.alone == tryEvery {
		return true
	}
	p.alone++
	return false
}

// Observe says whether others have added to the write while the writer yielded.
func (p *Predictor) Observe(came bool) {
	p.alone = 0
	if came {
		p.credit = min(p.credit+reward, most)
	} else {
		p.credit = max(p.credit-1, 0)
	}
}
