package traffic

import "warren/dataplane/info"

// windowMillis is how long a rate is measured at least.
const windowMillis = 5000

// Tally counts by deed.
type Tally [info.Deeds]uint64

// Window measures the rates of a Tally. It is not for several goroutines.
type Window struct {
	from  int64 // Unix milliseconds; 0: not begun
	base  Tally // at from
	rates [info.Deeds]float64
	since int64 // see info.Messages
}

// Roll is told the time, in Unix milliseconds, every now and then: before the tally grows after a pause, and before Messages.
func (w *Window) Roll(now int64, t *Tally) {
	switch {
	case w.from == 0 || now < w.from:
		w.from, w.base, w.since = now, *t, now
	case now-w.from >= windowMillis:
		if *t != w.base {
			w.since = now
		}
		seconds := float64(now-w.from) / 1000
		for i := range t {
			w.rates[i] = float64(t[i]-w.base[i]) / seconds
		}
		w.from, w.base = now, *t
	}
}

// Still says whether the rates are zero, and stay so unless the tally grows.
func (w *Window) Still(t *Tally) bool { return *t == w.base && w.rates == [info.Deeds]float64{} }

// Messages returns counts and rates.
func (w *Window) Messages(t *Tally) info.Messages {
	return info.Messages{Counts: used(t[:]), Rates: used(w.rates[:]), Since: w.since}
}

// used returns a copy without the zeros at the end; nil if there is nothing else.
func used[T uint64 | float64](all []T) []T {
	n := len(all)
	for n > 0 && all[n-1] == 0 {
		n--
	}
	return append([]T(nil), all[:n]...)
}
