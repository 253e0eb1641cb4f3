package clock

import (
	"math"
	"slices"
	"time"
)

// MostEras bounds a calendar. Beyond that it forgets its smallest step.
const MostEras = 128

// Era is a stretch of even time during which the clocks were not set.
type Era struct {
	From Even `msgpack:"f" json:"from"`
	// Offset is by how many milliseconds real time was ahead.
	Offset int64 `msgpack:"o" json:"offset"`
	// FirstQueue is the lowest ID of the queues that were declared after the era had begun.
	FirstQueue uint64 `msgpack:"q" json:"first_queue"`
}

func (e Era) real(t Even) Real { return Real(int64(t) + e.Offset) }
func (e Era) even(t Real) Even { return Even(int64(t) - e.Offset) }
func (e Era) begins() Real     { return e.real(e.From) }

// Calendar says what the real time was at each even time. Its eras are in order, and the first reaches back for ever. Without any,
// the two times are equal. A calendar is never changed.
type Calendar []Era

// Offset is that of the present era.
func (c Calendar) Offset() int64 {
	if len(c) == 0 {
		return 0
	}
	return c[len(c)-1].Offset
}

// Read adds the real time to the present even time.
func (c Calendar) Read(now Even) Reading { return Reading{now, Era{Offset: c.Offset()}.real(now)} }

// Real is the instant of an even time. It never falls: what a clock that was ahead has put after its own correction is dated to that.
func (c Calendar) Real(t Even) Real {
	latest := Real(math.MaxInt64)
	for i, e := range slices.Backward(c) {
		if i == 0 || t >= e.From {
			return min(e.real(t), latest)
		}
		latest = min(latest, e.begins())
	}
	return Real(t)
}

// Even is the first even time whose instant is not before t.
func (c Calendar) Even(t Real) Even {
	t = min(max(t, math.MinInt64/2), math.MaxInt64/2) // a client may name any
	latest := Even(math.MaxInt64)
	for i, e := range slices.Backward(c) {
		if i == 0 || t > e.begins() {
			return min(e.even(t), latest)
		}
		latest = e.From
	}
	return Even(t)
}

// OfQueue leaves out the eras that had ended before a queue was declared. A restore gives it messages that are older than itself,
// and what this cluster's clocks showed then is of no concern to them.
func (c Calendar) OfQueue(id uint64) Calendar {
	for len(c) > 1 && c[1].FirstQueue <= id {
		c = c[1:]
	}
	return c
}

// With is the calendar after another era has begun.
func (c Calendar) With(next Era) Calendar {
	if len(c) == 0 {
		return Calendar{next}
	}
	next.From = max(next.From, c[len(c)-1].From)
	c = append(slices.Clone(c.withoutRelapse(next)), next)
	if len(c) <= MostEras {
		return c
	}
	smallest := 1
	for i := 2; i < len(c)-1; i++ {
		if c.step(i) < c.step(smallest) {
			smallest = i
		}
	}
	return slices.Delete(c, smallest, smallest+1)
}

// withoutRelapse drops the last eras if the clocks spent them in the past, and return with next. A host that has booted in 1970 would
// otherwise date all before it to that year.
func (c Calendar) withoutRelapse(next Era) Calendar {
	kept, reached := len(c), c[len(c)-1].real(next.From)
	for i := len(c) - 1; i > 0; i-- {
		if ended := c[i-1].real(c[i].From); reached < ended && ended <= next.begins() {
			kept, reached = i, ended
		}
	}
	return c[:kept]
}

// step is how far the clocks were set when an era began.
func (c Calendar) step(era int) int64 {
	step := c[era].Offset - c[era-1].Offset
	return max(step, -step)
}

// Rounded has offsets that are multiples of a step, for samples that are taken at such multiples of even time.
func (c Calendar) Rounded(step time.Duration) Calendar {
	c = slices.Clone(c)
	for i := range c {
		c[i].Offset = (time.Duration(c[i].Offset) * time.Millisecond).Round(step).Milliseconds()
	}
	return c
}
