// Package company decides whether a writer waits for company.
//
// Go runs a goroutine that was just woken before all others. On a busy node a writer does better to let those run first, since they add to
// its write. On a quiet one nobody does, and yielding only wakes another thread. A Habit learns which of the two holds.
package company

const (
	// reward is how many yields may be in vain for each that has brought something, and most bounds their sum.
	reward, most = 4, 32
	// tryEvery is after how many writes a writer that is alone finds out whether it still is.
	tryEvery = 16
)

// Habit is what a writer has learnt. The zero value expects nobody.
type Habit struct{ credit, alone int }

// Expected reports whether the next write should yield first. Until Note has been called, the answer stays true.
func (h *Habit) Expected() bool {
	if h.credit > 0 || h.alone == tryEvery {
		return true
	}
	h.alone++
	return false
}

// Note says whether others have added to the write while the writer yielded.
func (h *Habit) Note(came bool) {
	h.alone = 0
	if came {
		h.credit = min(h.credit+reward, most)
	} else {
		h.credit = max(h.credit-1, 0)
	}
}
