package series

import (
	"cmp"
	"slices"
	"time"
)

// PartID names one run of a node.
type PartID struct {
	Node  string `msgpack:"node"`
	Began int64  `msgpack:"began"` // Unix milliseconds
}

// Span is a time in which a node measured without a pause, counted in steps of the finest tier.
type Span struct {
	From int64 `msgpack:"from"`
	To   int64 `msgpack:"to"`
	// Serving lists the nodes that had queues and clients as far as this node knew, sorted. It is empty if this node was not serving.
	Serving []string `msgpack:"serving"`
}

const (
	// longestRound is how long a node may take for a round of measurements. After a longer gap, a new Span begins, so the last figures do
	// not count for the gap.
	longestRound = 30 * time.Second
	maxSpans     = 1000
)

// part holds the measurements of one run of one node: the figures of each object, and the spans in which the node measured.
type part struct {
	id           PartID
	spans        []Span // ascending
	timelines    map[Key]*timeline
	incomplete   []string // the kinds of objects of which some were dropped for lack of room
	bytes        int
	sweepsWaited int // how many sweeps have found it with copied figures, but no span yet
}

// end is the last round that is complete.
func (p *part) end() round {
	if len(p.spans) == 0 {
		return 0
	}
	return p.spans[len(p.spans)-1].To
}

// spanAt returns the span that contains a round, or nil if the node did not measure then.
func (p *part) spanAt(when round) *Span {
	i, _ := slices.BinarySearchFunc(p.spans, when, func(s Span, when round) int { return cmp.Compare(s.To, when) })
	if i == len(p.spans) || p.spans[i].From > when {
		return nil
	}
	return &p.spans[i]
}

// extend appends the portion of a span that lies beyond the part's end.
func (p *part) extend(s Span) {
	if s.To <= p.end() || s.From > s.To {
		return
	}
	s.From = max(s.From, p.end()+1)
	if n := len(p.spans); n > 0 && s.From == p.end()+1 && slices.Equal(p.spans[n-1].Serving, s.Serving) {
		p.spans[n-1].To = s.To
		return
	}
	p.spans = append(p.spans, s)
	if len(p.spans) > maxSpans {
		p.spans = slices.Delete(p.spans, 0, 1)
	}
}

// updateTimeline calls f with an object's timeline, which it creates if necessary, and updates the part's size.
func (p *part) updateTimeline(k Key, f func(*timeline)) {
	c := p.timelines[k]
	if c == nil {
		c = &timeline{}
		p.timelines[k] = c
	} else {
		p.bytes -= c.size(k)
	}
	f(c)
	p.bytes += c.size(k)
}

func (p *part) drop(k Key) {
	p.bytes -= p.timelines[k].size(k)
	delete(p.timelines, k)
}

// markIncomplete records that objects of a kind were dropped for lack of room.
func (p *part) markIncomplete(kind string) {
	if !slices.Contains(p.incomplete, kind) {
		p.incomplete = append(p.incomplete, kind)
	}
}
