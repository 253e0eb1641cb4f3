package clock

import (
	"math"
	"slices"
	"time"
)

// Warren measures durations, such as a message's time to live, in even time, so that setting the hosts' clocks makes no message expire
// early. Clients and operators need dates, however. The calendar records each setting of the clocks as a new era, so that an even time from
// before the setting still converts to the right date.

// MaxEras is the maximum number of eras in a Calendar. Beyond it, the era with the smallest change of offset is dropped.
const MaxEras = 128

// Era is a period of even time in which the wall clocks were not set, so that one offset converts it to real time. Even time is that of
// [Even], and real time is Unix time.
type Era struct {
	From Even `msgpack:"f" json:"from"`
	// Offset is real time minus even time, in milliseconds.
	Offset int64 `msgpack:"o" json:"offset"`
	// FirstQueue is the lowest ID of the queues that were declared after the era had begun.
	FirstQueue uint64 `msgpack:"q" json:"first_queue"`
}

func (e Era) real(t Even) Real { return Real(int64(t) + e.Offset) }
func (e Era) even(t Real) Even { return Even(int64(t) - e.Offset) }
func (e Era) begins() Real     { return e.real(e.From) }

// Calendar converts between even time and real time. Its eras are in order, and the first extends back for ever. With no eras, the two
// times are equal. A Calendar is immutable.
type Calendar []Era

// Offset returns the offset of the present era.
func (c Calendar) Offset() int64 {
	if len(c) == 0 {
		return 0
	}
	return c[len(c)-1].Offset
}

// Read returns the present even time together with its real time.
func (c Calendar) Read(now Even) Reading { return Reading{now, Era{Offset: c.Offset()}.real(now)} }

// Real converts an even time to real time. The result never decreases as t grows: if the clocks were ahead and were set back, earlier times
// are capped at the moment of that correction.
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

// Even returns the first even time whose real time is not before t.
func (c Calendar) Even(t Real) Even {
	t = min(max(t, math.MinInt64/2), math.MaxInt64/2) // a client may send any value; avoid an overflow
	latest := Even(math.MaxInt64)
	for i, e := range slices.Backward(c) {
		if i == 0 || t > e.begins() {
			return min(e.even(t), latest)
		}
		latest = e.From
	}
	return Even(t)
}

// OfQueue returns the calendar without the eras that had ended before a queue was declared. A restore gives a queue messages that are older
// than the queue, and this cluster's earlier clock offsets do not apply to those.
func (c Calendar) OfQueue(id uint64) Calendar {
	for len(c) > 1 && c[1].FirstQueue <= id {
		c = c[1:]
	}
	return c
}

// With returns the calendar with another era appended.
func (c Calendar) With(next Era) Calendar {
	if len(c) == 0 {
		return Calendar{next}
	}
	next.From = max(next.From, c[len(c)-1].From)
	c = append(slices.Clone(c.withoutRelapse(next)), next)
	if len(c) <= MaxEras {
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

// withoutRelapse drops the last eras if the clocks were set into the past during them, and next corrects that. For example, a host boots
// with its clock in 1970, and NTP then sets the clock right. Real caps earlier times at the beginning of each later era, so keeping the era
// of 1970 would date all earlier times to that year.
func (c Calendar) withoutRelapse(next Era) Calendar {
	// reached is the real time that the kept eras get to. The eras from i on are dropped if they never get back to the real time at which
	// era i-1 ended, whereas next does.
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

// Rounded returns the calendar with its offsets rounded to multiples of step, for samples that are taken at such multiples of even time.
func (c Calendar) Rounded(step time.Duration) Calendar {
	c = slices.Clone(c)
	for i := range c {
		c[i].Offset = (time.Duration(c[i].Offset) * time.Millisecond).Round(step).Milliseconds()
	}
	return c
}
