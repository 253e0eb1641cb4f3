package series

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"
)

// Key names an object. VHost and Name are empty where a kind of object has none.
type Key struct {
	Kind  string `msgpack:"k"`
	VHost string `msgpack:"v"`
	Name  string `msgpack:"n"`
}

// Scope says which nodes measure an object.
type Scope int

// The values of Scope.
const (
	// ScopeAllNodes means that each node measures a share, such as what its clients publish.
	ScopeAllNodes Scope = iota
	// ScopeMovingNode means that one node at a time measures the object, as with a queue.
	ScopeMovingNode
	// ScopeFixedNode means that the same node always measures the object, even while it serves no clients.
	ScopeFixedNode
)

// Kind describes the objects of one kind.
type Kind struct {
	Scope Scope
	// Gauges is how many of the figures are gauges, such as lengths. They come first, and the others are counters.
	Gauges int
	// LateGaugeIndex, if not 0, is the index at which further gauges begin. They come after the counters, because stored samples rely on the
	// counters' positions.
	LateGaugeIndex int
	// EvictLast objects are the last to be dropped for want of room.
	EvictLast bool
}

// counts reports whether the i-th figure of an object's timeline is a counter. A timeline's figure 0 is 1 while the node measures the
// object, so the object's own figures begin at index 1.
func (k Kind) counts(i int) bool {
	return i > k.Gauges && (k.LateGaugeIndex == 0 || i <= k.LateGaugeIndex)
}

// Store keeps the time series of objects' figures, in one part for each run of each node. A round is one measurement of all objects. Its
// methods may be called from any goroutine.
type Store struct {
	kinds map[string]Kind
	limit int // bytes, approximately

	mu    sync.Mutex
	own   *part
	parts map[PartID]*part // own is among them
}

// New makes a Store for one run of a node. It uses about limit bytes at most.
func New(self PartID, kinds map[string]Kind, limit int) *Store {
	s := &Store{kinds: kinds, limit: limit, parts: map[PartID]*part{}}
	s.own = s.part(self)
	return s
}

func (s *Store) part(id PartID) *part {
	if s.parts[id] == nil {
		s.parts[id] = &part{id: id, timelines: map[Key]*timeline{}}
	}
	return s.parts[id]
}

// Add notes an object's figures in a round. Figures that are absent at the end are zero.
func (s *Store) Add(now int64, k Key, figures []int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.ContainsFunc(figures, func(n int64) bool { return n != 0 }) && !s.hasTimeline(k) {
		return // most of a hundred thousand queues have never had a message
	}
	s.own.updateTimeline(k, func(c *timeline) {
		c.lastMeasured = roundAt(now)
		// The leading 1 marks the object as measured.
		c.appendEntry(c.lastMeasured, c.withCounterOffsets(append([]int64{1}, figures...), s.kinds[k.Kind]))
	})
}

// MarkUnmeasured records that an object exists but cannot be measured, so that it is not mistaken for an empty one.
func (s *Store) MarkUnmeasured(now int64, k Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.own.timelines[k] == nil {
		s.own.updateTimeline(k, func(c *timeline) { c.appendEntry(roundAt(now), nil) })
	}
}

// hasTimeline reports whether any part has a timeline for the object.
func (s *Store) hasTimeline(k Key) bool {
	for _, p := range s.parts {
		if p.timelines[k] != nil {
			return true
		}
	}
	return false
}

// withCounterOffsets adds offsets to the counters so that they never fall. A queue's counters restart from zero when its master comes back.
func (c *timeline) withCounterOffsets(figures []int64, kind Kind) []int64 {
	figures = append(figures, make([]int64, max(0, len(c.last)-len(figures)))...)
	for i := range figures {
		if kind.counts(i) && figures[i]+figureAt(c.offsets, i) < figureAt(c.last, i) {
			c.offsets = slices.Clone(c.last)
			break
		}
	}
	for i := range figures {
		if kind.counts(i) {
			figures[i] += figureAt(c.offsets, i)
		}
	}
	return figures
}

// EndRound is called after the objects of a round were added. serving lists the nodes that had queues and clients, and becomes
// Span.Serving. all says that the round left no object out, so those that were not added are no longer measured on this node. Their gauges
// become zero, and their counters keep their values.
func (s *Store) EndRound(now int64, serving []string, all bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	when, p := roundAt(now), s.own
	if all {
		for k, c := range p.timelines {
			if c.lastMeasured < when && figureAt(c.last, 0) != 0 {
				gone := slices.Clone(c.last)
				for i := range gone {
					if !s.kinds[k.Kind].counts(i) {
						gone[i] = 0
					}
				}
				p.updateTimeline(k, func(c *timeline) { c.appendEntry(when, gone) })
			}
		}
	}
	from := when
	// A span is a period in which the node measured. The last span goes on unless the gap was too long, or the serving nodes have changed.
	if n := len(p.spans); n > 0 && when-p.end() <= roundsIn(longestRound) && slices.Equal(p.spans[n-1].Serving, serving) {
		from = p.end() + 1
	}
	p.extend(Span{From: from, To: when, Serving: serving})
	s.evictToLimit()
}

const (
	// thinEvery is how often the log of an object is thinned out.
	thinEvery = 5 * time.Minute
	// keepUnknownFor is how long the figures of an unknown object are kept, because this node may not have heard of a new object yet.
	keepUnknownFor  = time.Minute
	maxParts        = 200 // how many parts of ended runs are kept
	maxSweepsWaited = 60  // for how many sweeps a part without a span is spared
)

// Sweep forgets what is too old, and the objects that do not exist. It is called every minute or so.
func (s *Store) Sweep(now int64, exists func(Key) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	when := roundAt(now)
	oldest := when - roundsIn(keepFor+thinEvery)
	for id, p := range s.parts {
		if p.end() == 0 && p.sweepsWaited < maxSweepsWaited { // the part is still being copied for the first time
			p.sweepsWaited++
			continue
		}
		if p != s.own && p.end() < oldest {
			delete(s.parts, id)
			continue
		}
		p.spans = slices.DeleteFunc(p.spans, func(span Span) bool { return span.To < oldest })
		for k, c := range p.timelines {
			measured := p == s.own && figureAt(c.last, 0) != 0
			switch {
			case !measured && when-c.latest >= roundsIn(keepUnknownFor) && !exists(k):
				p.drop(k)
			case c.previous != 0 && when-c.thinnedAt >= roundsIn(thinEvery): // the timeline has several entries
				p.updateTimeline(k, func(c *timeline) { c.thin(when) })
			}
		}
	}
	s.dropShortParts(when)
}

// dropShortParts drops the shortest ended parts beyond maxParts, so that a node that keeps restarting does not push out the older history.
func (s *Store) dropShortParts(now round) {
	ended := slices.DeleteFunc(slices.Collect(maps.Values(s.parts)), func(p *part) bool {
		return p == s.own || p.end() == 0 || now-p.end() <= roundsIn(longestRound)
	})
	if len(ended) <= maxParts {
		return
	}
	length := func(p *part) round { return p.end() - roundAt(p.id.Began) }
	slices.SortFunc(ended, func(a, b *part) int {
		return cmp.Or(cmp.Compare(length(b), length(a)), cmp.Compare(a.id.Began, b.id.Began))
	})
	for _, p := range ended[maxParts:] {
		delete(s.parts, p.id)
	}
}

// Bytes is how much memory the Store uses, approximately.
func (s *Store) Bytes() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.bytes()
}

func (s *Store) bytes() (n int) {
	for _, p := range s.parts {
		n += p.bytes
	}
	return n
}

// evictToLimit drops the objects that have been unchanged for longest, if the Store exceeds its limit.
func (s *Store) evictToLimit() {
	size := s.bytes()
	if size <= s.limit {
		return
	}
	type candidate struct {
		part  *part
		key   Key
		worth round
	}
	var all []candidate
	for _, p := range s.parts {
		for k, c := range p.timelines {
			worth := c.previous // not latest: a dropped object comes back with one entry, which must not count as a change
			if s.kinds[k.Kind].EvictLast {
				worth += 1 << 40 // more than any round, so these objects go last
			}
			all = append(all, candidate{p, k, worth})
		}
	}
	slices.SortFunc(all, func(a, b candidate) int { return cmp.Compare(a.worth, b.worth) })
	for _, c := range all {
		if size <= s.limit*9/10 {
			return
		}
		size -= c.part.timelines[c.key].size(c.key)
		c.part.drop(c.key)
		c.part.markIncomplete(c.key.Kind)
	}
}
