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
	// Serving are the nodes that had queues and clients as far as this one knew, sorted. It is empty if this one had none.
	Serving []string `msgpack:"serving"`
}

const (
	// longestRound is how long a node may take for a round. After a longer silence its last figures do not count.
	longestRound = 30 * time.Second
	mostSpans    = 1000
)

type part struct {
	id      PartID
	spans   []Span // ascending
	courses map[Key]*course
	lacking []string // the kinds of which objects were dropped for want of room
	bytes   int
	waited  int // sweeps in which it had pages, but no span yet
}

// end is the last round that is complete.
func (p *part) end() round {
	if len(p.spans) == 0 {
		return 0
	}
	return p.spans[len(p.spans)-1].To
}

// spanAt is nil if the node did not measure then.
func (p *part) spanAt(when round) *Span {
	i, _ := slices.BinarySearchFunc(p.spans, when, func(s Span, when round) int { return cmp.Compare(s.To, when) })
	if i == len(p.spans) || p.spans[i].From > when {
		return nil
	}
	return &p.spans[i]
}

// extend adds a span, or what it has beyond the part's end.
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
	if len(p.spans) > mostSpans {
		p.spans = slices.Delete(p.spans, 0, 1)
	}
}

// change runs f on an object's course, which it makes if there is none.
func (p *part) change(k Key, f func(*course)) {
	c := p.courses[k]
	if c == nil {
		c = &course{}
		p.courses[k] = c
	} else {
		p.bytes -= c.size(k)
	}
	f(c)
	p.bytes += c.size(k)
}

func (p *part) drop(k Key) {
	p.bytes -= p.courses[k].size(k)
	delete(p.courses, k)
}

func (p *part) lack(kind string) {
	if !slices.Contains(p.lacking, kind) {
		p.lacking = append(p.lacking, kind)
	}
}
