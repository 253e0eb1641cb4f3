package removed

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// This file records for which times a node can answer a search, so that "nothing was removed" is never said of a time that is unknown.

// Forever is the end of an interval that has not ended.
const Forever = clock.Even(math.MaxInt64)

const (
	// lagMillis is how long a copy may have missed its master's operations before it learns that it has left the queue.
	lagMillis = 15_000
	// maxPeriods bounds the periods of one queue, and maxNodeGaps the gaps that concern all queues. Beyond the bounds, the oldest times
	// become unknown.
	maxPeriods  = 16
	maxNodeGaps = 16
	// maxQueueGaps bounds the gaps of single queues. Further ones count for all queues.
	maxQueueGaps = 20_000
)

// Interval is a time with both of its ends.
type Interval struct {
	From  clock.Even `msgpack:"f"`
	Until clock.Even `msgpack:"u"`
}

func (i Interval) hull(j Interval) Interval {
	return Interval{min(i.From, j.From), max(i.Until, j.Until)}
}

// Overlaps reports whether two intervals have a moment in common.
func (i Interval) Overlaps(j Interval) bool { return i.From <= j.Until && j.From <= i.Until }

// Subtract returns the parts of some intervals that lie outside another.
func Subtract(intervals []Interval, cut Interval) (rest []Interval) {
	for _, i := range intervals {
		if i.From < cut.From {
			rest = append(rest, Interval{i.From, min(i.Until, cut.From-1)})
		}
		if i.Until > cut.Until {
			rest = append(rest, Interval{max(i.From, cut.Until+1), i.Until})
		}
	}
	return rest
}

// Reason says why a node lacks removed messages.
type Reason uint8

// GivenUp means that disk space or memory was short, Crashed that a crash has lost the newest notes, and Damaged that the disk has lost
// notes or messages.
const (
	GivenUp Reason = iota + 1
	Crashed
	Damaged
)

// Gap says that a node lacks some of the messages that were removed in an interval for some causes.
type Gap struct {
	When   Interval            `msgpack:"t"`
	Causes backingqueue.Causes `msgpack:"c"`
	Why    Reason              `msgpack:"w"`
}

// nodeGap is a gap in all queues that the node had by then, that is, up to the ID LastQueue.
type nodeGap struct {
	Gap       `msgpack:"g"`
	LastQueue backingqueue.ID `msgpack:"q"`
}

// queueGap is the gap that the given-up shares of one queue have left, with the total size of their messages.
type queueGap struct {
	Queue Queue `msgpack:"q"`
	Gap   Gap   `msgpack:"g"`
	Bytes int64 `msgpack:"b"`
}

// period is a time in which a copy has kept the same causes.
type period struct {
	When Interval          `msgpack:"t"`
	Keep backingqueue.Keep `msgpack:"k"`
	// Certain is the last moment at which the copy is known to have followed its queue.
	Certain clock.Even `msgpack:"c"`
}

// wholeLife is the one period of a copy that has followed its queue from the start, with the default policy. Most copies have no other, so
// it is stored as one bit.
var wholeLife = period{When: Interval{0, Forever}, Keep: backingqueue.KeepUnconsumed}

func isWholeLife(periods []period) bool {
	return len(periods) == 1 && periods[0].When == wholeLife.When && periods[0].Keep == wholeLife.Keep
}

// interrupt ends the period of a copy that has noticed only now that it no longer follows its queue.
func (p *period) interrupt(now clock.Even) {
	if p.When.Until == Forever {
		p.When.Until = max(p.When.From, p.Certain, now.Add(-lagMillis))
	}
}

// periodsAfter returns the periods of a copy after a report, and whether they have changed in a way that must be stored.
func periodsAfter(periods []period, k backingqueue.Keeping) (_ []period, changed bool) {
	next := period{When: Interval{k.At, Forever}, Keep: k.Keep, Certain: k.At}
	if len(periods) > 0 {
		last := &periods[len(periods)-1]
		open := last.When.Until == Forever
		switch {
		case last.Keep == k.Keep && (open || k.Resumed):
			last.When.Until, last.Certain = Forever, k.At
			return periods, !open
		case k.Keep == backingqueue.KeepNone && !k.Resumed:
			last.interrupt(k.At)
		case open || k.Resumed:
			last.When.Until = k.At
		}
	}
	if k.FromStart {
		next.When.From = 0
		return []period{next}, true
	}
	return append(periods[max(0, len(periods)+1-maxPeriods):], next), true
}

// NoteKeeping records a copy's report of which removals it keeps.
func (s *Shelf) NoteKeeping(queue backingqueue.ID, k backingqueue.Keeping) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.off {
		k.Keep = backingqueue.KeepNone
	}
	periods, changed := periodsAfter(s.periods[queue], k)
	s.periods[queue], s.changed, s.state.LastQueue = periods, s.changed || changed, max(s.state.LastQueue, queue)
}

// NoteClosed ends the period of a copy that is closed or deleted.
func (s *Shelf) NoteClosed(queue backingqueue.ID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if periods := s.periods[queue]; len(periods) > 0 {
		periods[len(periods)-1].interrupt(s.state.Alive)
		s.changed = true
	}
}

// addNodeGap records a gap in all queues. The caller holds s.mu.
func (s *Shelf) addNodeGap(g Gap) {
	gaps := append(s.state.NodeGaps, nodeGap{g, s.state.LastQueue})
	if len(gaps) > maxNodeGaps {
		gaps[1].Gap = Gap{gaps[0].When.hull(gaps[1].When), gaps[0].Causes | gaps[1].Causes, gaps[1].Why}
		gaps = gaps[1:]
	}
	s.state.NodeGaps, s.changed = gaps, true
}

// addQueueGap records that a share is given up. The caller holds s.mu.
func (s *Shelf) addQueueGap(id shareID, sh *share) {
	g, known := s.gaps[id]
	if !known && len(s.gaps) >= maxQueueGaps {
		s.addNodeGap(Gap{sh.when, sh.causes, GivenUp})
		return
	}
	if !known {
		g = queueGap{Queue: sh.queue, Gap: Gap{When: sh.when, Why: GivenUp}}
	}
	g.Gap.When, g.Gap.Causes, g.Bytes = g.Gap.When.hull(sh.when), g.Gap.Causes|sh.causes, g.Bytes+sh.bytes
	s.gaps[id], s.changed = g, true
}

// expireCoverage drops the periods and gaps whose time is over, and the periods of queues that no longer exist. The caller holds s.work.
func (s *Shelf) expireCoverage() {
	s.mu.Lock()
	var ended []backingqueue.ID
	for id, periods := range s.periods {
		periods = slices.DeleteFunc(periods, func(p period) bool { return p.When.Until < s.oldest })
		if len(periods) == 0 {
			delete(s.periods, id)
			continue
		}
		if periods[0].When.From < s.oldest {
			periods[0].When.From = 0
		}
		if s.periods[id] = periods; periods[len(periods)-1].When.Until != Forever {
			ended = append(ended, id)
		}
	}
	maps.DeleteFunc(s.gaps, func(_ shareID, g queueGap) bool { return g.Gap.When.Until < s.oldest })
	s.state.NodeGaps = slices.DeleteFunc(s.state.NodeGaps, func(g nodeGap) bool { return g.When.Until < s.oldest })
	s.mu.Unlock()
	ended = slices.DeleteFunc(ended, s.settings.Exists)
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range ended {
		delete(s.periods, id)
	}
}

// Coverage says for which times a node can answer a search through one queue.
type Coverage struct {
	// Oldest is the time before which the node keeps nothing.
	Oldest clock.Even `msgpack:"o"`
	// Followed are the times in which the node's copy has kept the causes of the search. It may be empty for a queue that was deleted.
	Followed []Interval `msgpack:"f"`
	// Gaps are the exceptions from that.
	Gaps []Gap `msgpack:"g"`
}

// Known returns the times of which the node has every removed message.
func (c Coverage) Known() []Interval {
	known := Subtract(c.Followed, Interval{math.MinInt64, c.Oldest - 1})
	for _, g := range c.Gaps {
		known = Subtract(known, g.When)
	}
	return known
}

// Coverage returns for which times this node has the messages that a queue has removed for all of the given causes.
func (v *View) Coverage(queue backingqueue.ID, causes backingqueue.Causes) Coverage {
	s := v.shelf
	s.mu.Lock()
	defer s.mu.Unlock()
	c := Coverage{Oldest: s.oldest}
	for _, p := range s.periods[queue] {
		if causes&^p.Keep.Causes() == 0 {
			c.Followed = append(c.Followed, p.When)
		}
	}
	all := []Gap{s.gaps[shareID{queue, true}].Gap, s.gaps[shareID{queue, false}].Gap}
	for _, g := range s.state.NodeGaps {
		if queue <= g.LastQueue {
			all = append(all, g.Gap)
		}
	}
	c.Gaps = slices.DeleteFunc(all, func(g Gap) bool { return g.Causes&causes == 0 || g.When.Until < s.oldest })
	slices.SortFunc(c.Gaps, func(a, b Gap) int { return cmp.Compare(a.When.From, b.When.From) })
	return c
}
