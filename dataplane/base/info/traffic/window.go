package traffic

import (
	"cmp"

	"warren/dataplane/base/info"
	"warren/metadata/base/clock"
)

// windowMillis is how long a rate is measured at least.
const windowMillis = 5000

// Tally counts by deed.
type Tally [info.Deeds]uint64

// Window measures the rates of a Tally. It is not for several goroutines.
type Window struct {
	from  clock.Even // 0: not begun
	last  *measured  // nil while all is zero, as in most of a hundred thousand queues
	since clock.Even
}

type measured struct {
	base  Tally // at from
	rates [info.Deeds]float64
}

var nothingMeasured measured

func (w *Window) measured() *measured { return cmp.Or(w.last, &nothingMeasured) }

// Roll is told the time every now and then: before the tally grows after a pause, and before Messages.
func (w *Window) Roll(now clock.Even, t *Tally) {
	restart := w.from == 0 || now < w.from
	if !restart && now.Sub(w.from) < windowMillis {
		return
	}
	if restart || *t != w.measured().base {
		w.since = now
	}
	if w.last == nil && *t != (Tally{}) {
		w.last = new(measured)
	}
	if m := w.last; m != nil {
		for i := 0; i < len(t) && !restart; i++ {
			m.rates[i] = float64(t[i]-m.base[i]) / (float64(now.Sub(w.from)) / 1000)
		}
		m.base = *t
	}
	w.from = now
}

// Still says whether the rates are zero, and stay so unless the tally grows.
func (w *Window) Still(t *Tally) bool { return *w.measured() == measured{base: *t} }

// Messages returns counts and rates.
func (w *Window) Messages(t *Tally) info.Messages {
	return info.Messages{Counts: used(t[:]), Rates: used(w.measured().rates[:])}
}

// Since is when the tally has grown last, or when counting began; 0: it has not begun.
func (w *Window) Since() clock.Even { return w.since }

// used returns a copy without the zeros at the end; nil if there is nothing else.
func used[T uint64 | float64](all []T) []T {
	n := len(all)
	for n > 0 && all[n-1] == 0 {
		n--
	}
	return append([]T(nil), all[:n]...)
}
