package series

import (
	"slices"
	"time"

	"warren/metadata/base/clock"
)

// Sample is the figures of one or more objects at a time, in Unix milliseconds.
type Sample struct {
	Time    int64   `msgpack:"t"`
	Figures []int64 `msgpack:"f"`
}

// Range chooses samples: those at the multiples of Step, from Now back to Age before. Step is at least a second.
type Range struct {
	Now       int64
	Age, Step time.Duration
	// Calendar converts between real time, which Now and the returned samples use, and even time, the cluster's steady clock in which the
	// Store was fed.
	Calendar clock.Calendar
	// Began is when the node's run began, for ReadOwn.
	Began int64
}

// Newest is the time of the newest sample.
func (r Range) Newest() int64 { return r.Now - r.Now%r.Step.Milliseconds() }

// moment is a sample while it is summed over the parts.
type moment struct {
	Sample
	round      round
	seen       bool // a part has an entry for one of the objects by this time
	measured   int  // how many parts measured an object at this time
	incomplete bool // a part may have dropped one of the objects
}

// moments returns the range's empty samples, oldest first. It leaves out the real times that a step of the clocks has skipped.
func (r Range) moments() []moment {
	all := make([]moment, 0, r.Age/r.Step+1)
	for back := int64(r.Age / r.Step); back >= 0; back-- {
		t := clock.Real(r.Newest() - back*r.Step.Milliseconds())
		if even := r.Calendar.Even(t); back == 0 || r.Calendar.Real(even) == t {
			all = append(all, moment{Sample: Sample{Time: int64(t)}, round: roundAt(int64(even))})
		}
	}
	return all
}

// Read returns the sums of the figures of objects of one kind in all parts, newest first. A time for which some of the
// figures are missing has no sample.
func (s *Store) Read(r Range, kind string, keys []Key) []Sample {
	s.mu.Lock()
	defer s.mu.Unlock()
	all, of := r.moments(), s.kinds[kind]
	for _, p := range s.parts {
		counts := func(when round) bool {
			span := p.spanAt(when)
			return span != nil && (of.Scope == ScopeFixedNode || len(span.Serving) > 0)
		}
		for _, k := range keys {
			p.addTo(all, k, of, counts)
		}
	}
	// Scope says which nodes measure an object. A ScopeFixedNode object is always measured by the same node. A ScopeMovingNode one, such as a queue, is
	// measured by one node at a time, so its sample counts only if exactly one part measured it. Otherwise the figures of all serving nodes
	// are needed.
	return newestFirst(all, func(m *moment) bool {
		switch {
		case of.Scope == ScopeFixedNode:
			return m.measured > 0
		case of.Scope == ScopeMovingNode && m.seen:
			return m.measured == 1
		}
		return !m.incomplete && s.isRoundComplete(m.round)
	})
}

// ReadOwn is like Read, but returns only this node's share, which is zero where it has measured nothing. The samples begin with the node's
// present run.
func (s *Store) ReadOwn(r Range, kind string, keys []Key) []Sample {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := r.moments()
	for _, k := range keys {
		s.own.addTo(all, k, s.kinds[kind], func(round) bool { return true })
	}
	return newestFirst(all, func(m *moment) bool { return m.Time >= r.Began || m.Time == r.Newest() })
}

// newestFirst returns the samples of the moments that known accepts, in reverse order.
func newestFirst(all []moment, known func(*moment) bool) []Sample {
	samples := []Sample{}
	for i := len(all) - 1; i >= 0; i-- {
		if known(&all[i]) {
			samples = append(samples, all[i].Sample)
		}
	}
	return samples
}

// addTo adds an object's figures to each moment. Gauges are added only in the rounds for which counts is true. Counters are always added,
// so that their sums do not fall when a node dies.
func (p *part) addTo(all []moment, k Key, kind Kind, counts func(round) bool) {
	var r reader
	lacks := slices.Contains(p.incomplete, k.Kind)
	if c := p.timelines[k]; c != nil {
		r.log = c.log
	} else if !lacks {
		return
	}
	for i := range all {
		m := &all[i]
		if !r.advance(m.round) {
			m.incomplete = m.incomplete || (lacks && counts(m.round))
			continue
		}
		m.seen = true
		// The first figure of a timeline is 1 while the node measures the object. The object's own figures follow.
		measured := figureAt(r.figures, 0) != 0 && counts(m.round)
		if measured {
			m.measured++
		}
		m.Figures = append(m.Figures, make([]int64, max(0, len(r.figures)-1-len(m.Figures)))...)
		for j := 1; j < len(r.figures); j++ {
			if measured || kind.counts(j) { // kind.counts: the figure is a counter
				m.Figures[j-1] += r.figures[j]
			}
		}
	}
}

// isRoundComplete reports whether the sums of a round are complete: the nodes that served then agree on which nodes served, and the Store has the
// figures of them all.
func (s *Store) isRoundComplete(when round) bool {
	var serving, present []string
	for _, p := range s.parts {
		span := p.spanAt(when)
		if span == nil || len(span.Serving) == 0 {
			continue
		}
		if serving != nil && !slices.Equal(serving, span.Serving) {
			return false
		}
		serving = span.Serving
		present = append(present, p.id.Node)
	}
	slices.Sort(present)
	return serving != nil && slices.Equal(present, serving)
}
