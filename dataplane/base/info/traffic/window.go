package traffic

import (
	"cmp"

	"warren/dataplane/base/info"
	"warren/metadata/base/clock"
)

// windowMillis is the shortest period over which a rate is measured.
const windowMillis = 5000

// Counters holds one counter for each kind of event, indexed by info.Operation.
type Counters [info.NumOperations]uint64

// Window measures the rates of a Counters. It is not safe for concurrent use.
type Window struct {
	from  clock.Even // start of the current period; 0 before the first Roll
	last  *measured  // nil while all counts are zero, which saves memory with many idle queues
	since clock.Even // see Since
}

type measured struct {
	base  Counters // the tally at the start of the current period
	rates [info.NumOperations]float64
}

var nothingMeasured measured

func (w *Window) measured() *measured { return cmp.Or(w.last, &nothingMeasured) }

// Roll computes new rates if the current period is over. Call it regularly, before the tally grows after a pause, and before Messages.
func (w *Window) Roll(now clock.Even, t *Counters) {
	// On the first call, or after the clock has gone back, a new period begins and no rates are computed.
	restart := w.from == 0 || now < w.from
	if !restart && now.Sub(w.from) < windowMillis {
		return
	}
	if restart || *t != w.measured().base {
		w.since = now
	}
	if w.last == nil && *t != (Counters{}) {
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

// IsIdle says whether the rates are zero, and stay so unless the tally grows.
func (w *Window) IsIdle(t *Counters) bool { return *w.measured() == measured{base: *t} }

// Messages returns counts and rates.
func (w *Window) Messages(t *Counters) info.Messages {
	return info.Messages{Counts: trimZeros(t[:]), Rates: trimZeros(w.measured().rates[:])}
}

// Since returns when the tally last grew or, if it never did, when counting began. It is 0 before the first Roll.
func (w *Window) Since() clock.Even { return w.since }

// trimZeros returns a copy of all without trailing zeros, or nil if all values are zero.
func trimZeros[T uint64 | float64](all []T) []T {
	n := len(all)
	for n > 0 && all[n-1] == 0 {
		n--
	}
	return append([]T(nil), all[:n]...)
}
