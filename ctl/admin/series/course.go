package series

import (
	"encoding/binary"
	"errors"
	"slices"
	"time"
)

// Tier says how far apart samples are and for how long they are kept.
type Tier struct{ Step, Keep time.Duration }

// Tiers returns the tiers that every Store uses, the finest first.
func Tiers() []Tier {
	return []Tier{{roundTime, 10 * time.Minute}, {time.Minute, time.Hour}, {5 * time.Minute, keepFor}}
}

const (
	roundTime = 5 * time.Second
	keepFor   = 24 * time.Hour
)

// round is a time, counted in steps of the finest tier.
type round = int64

func roundAt(millis int64) round     { return millis / roundTime.Milliseconds() }
func roundsIn(d time.Duration) round { return int64(d / roundTime) }

// timeline is the history of one object's figures, as one run of one node has measured them. Its log has an entry for each round in which
// they changed. An entry consists of varints: the rounds since the previous entry, a bit mask of the figures that changed, and the
// difference of each. The first figure is 1 while the node measures the object.
type timeline struct {
	log       []byte
	last      []int64 // the figures of the newest entry
	latest    round   // the round of the newest entry
	previous  round   // the round of the entry before it; 0 if there is none
	thinnedAt round

	// lastMeasured and offsets are used only in the store's own part. lastMeasured is the last round in which the object was measured.
	lastMeasured round
	offsets      []int64 // the values that the counters had reached before they restarted from zero
}

// maxFigures is the most figures of an object: the width of an entry's bit mask.
const maxFigures = 64

// figureAt returns the i-th figure, or 0 if there are fewer.
func figureAt(figures []int64, i int) int64 {
	if i < len(figures) {
		return figures[i]
	}
	return 0
}

// appendEntry appends an entry, unless its round is not after the newest entry's or no figure has changed.
func (c *timeline) appendEntry(when round, figures []int64) {
	var changed uint64
	length := min(max(len(c.last), len(figures)), maxFigures)
	for i := range length {
		if figureAt(c.last, i) != figureAt(figures, i) {
			changed |= 1 << i
		}
	}
	if when <= c.latest || changed == 0 && len(c.log) > 0 {
		return
	}
	c.log = binary.AppendUvarint(c.log, uint64(when-c.latest))
	c.log = binary.AppendUvarint(c.log, changed)
	c.last = append(c.last, make([]int64, length-len(c.last))...)
	for i := range c.last {
		if n := figureAt(figures, i); n != c.last[i] {
			c.log = binary.AppendVarint(c.log, n-c.last[i])
			c.last[i] = n
		}
	}
	c.previous, c.latest = c.latest, when
}

var errBadLog = errors.New("the samples of an object are malformed")

// reader walks a log. Its figures are those of the entry at when, and are overwritten by the next one.
type reader struct {
	log     []byte
	when    round
	figures []int64
	err     error
}

// peek is the round of the next entry.
func (r *reader) peek() (when round, ok bool) {
	if len(r.log) == 0 {
		return 0, false
	}
	rounds, size := binary.Uvarint(r.log)
	if size <= 0 {
		return 0, r.fail()
	}
	return r.when + int64(rounds), true
}

// next applies the next entry to figures. It returns false at the end of the log, or if the log is malformed.
func (r *reader) next() bool {
	when, ok := r.peek()
	if !ok {
		return false
	}
	_, size := binary.Uvarint(r.log)
	changed, more := binary.Uvarint(r.log[size:])
	if more <= 0 {
		return r.fail()
	}
	r.when, r.log = when, r.log[size+more:]
	for i := 0; changed != 0; i, changed = i+1, changed>>1 {
		if len(r.figures) <= i {
			r.figures = append(r.figures, 0)
		}
		if changed&1 == 0 {
			continue
		}
		by, size := binary.Varint(r.log)
		if size <= 0 {
			return r.fail()
		}
		r.figures[i] += by
		r.log = r.log[size:]
	}
	return true
}

func (r *reader) fail() bool {
	r.log, r.err = nil, errBadLog
	return false
}

// advance reads up to the last entry at or before a round, and reports whether there is one.
func (r *reader) advance(to round) bool {
	for when, ok := r.peek(); ok && when <= to; when, ok = r.peek() {
		r.next()
	}
	return r.when != 0
}

// since returns a log with the entries after the round known.
func (c *timeline) since(known round) []byte {
	var news timeline
	if c.previous <= known { // only the newest entry can be new, so the log need not be read
		news.appendEntry(c.latest, c.last)
		return news.log
	}
	for r := (reader{log: c.log}); r.next(); {
		if r.when > known {
			news.appendEntry(r.when, r.figures)
		}
	}
	return news.log
}

// thin reduces the resolution of older entries: it keeps only the last entry in each step of the tier that their age puts them in. The
// figures at the multiples of that step do not change.
func (c *timeline) thin(now round) {
	var kept timeline
	for r := (reader{log: c.log}); r.next(); {
		if next, more := r.peek(); !more || next > endOfStep(r.when, now) {
			kept.appendEntry(r.when, r.figures)
		}
	}
	c.log, c.latest, c.previous, c.thinnedAt = slices.Clone(kept.log), kept.latest, kept.previous, now
}

// endOfStep rounds when up to the step of the tier that its age puts it in. That is the next round whose figures thin preserves.
func endOfStep(when, now round) round {
	for _, t := range Tiers() {
		if step := roundsIn(t.Step); now-when <= roundsIn(t.Keep)+step {
			return (when + step - 1) / step * step
		}
	}
	return now - roundsIn(keepFor+Tiers()[len(Tiers())-1].Step) // older than all tiers: only the last such entry is kept
}

// entryBytes is the memory that an object's timeline takes in addition to its log, its figures and its name.
const entryBytes = 200

func (c *timeline) size(k Key) int {
	return entryBytes + len(k.VHost) + len(k.Name) + cap(c.log) + 8*(cap(c.last)+cap(c.offsets))
}
