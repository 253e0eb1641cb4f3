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

// Home says which nodes measure an object.
type Home int

// All homes.
const (
	// Everywhere: each node measures a share, such as what its clients publish.
	Everywhere Home = iota
	// Moving: one node at a time measures it, as with a queue.
	Moving
	// Fixed: one node measures it, also while it serves no clients.
	Fixed
)

// Kind describes the objects of one kind.
type Kind struct {
	Home Home
	// Levels is how many of the figures rise and fall, such as lengths. They come first, and the others count up.
	Levels int
	// LateLevel, if not 0, is the index from which on there are more levels. They follow the counters, whose places stored samples rely on.
	LateLevel int
	// Vital objects are the last to be dropped for want of room.
	Vital bool
}

// counts reports whether the i-th figure of a course counts up.
func (k Kind) counts(i int) bool { return i > k.Levels && (k.LateLevel == 0 || i <= k.LateLevel) }

// Store keeps the figures of objects. Its methods may be called from any goroutine.
type Store struct {
	kinds map[string]Kind
	limit int // bytes, approximately

	mu    sync.Mutex
	own   *part
	parts map[PartID]*part // own is among them
}

// New makes a Store for a run of a node, which uses limit bytes or so.
func New(self PartID, kinds map[string]Kind, limit int) *Store {
	s := &Store{kinds: kinds, limit: limit, parts: map[PartID]*part{}}
	s.own = s.part(self)
	return s
}

func (s *Store) part(id PartID) *part {
	if s.parts[id] == nil {
		s.parts[id] = &part{id: id, courses: map[Key]*course{}}
	}
	return s.parts[id]
}

// Add notes an object's figures in a round. Figures that are absent at the end are zero.
func (s *Store) Add(now int64, k Key, figures []int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.ContainsFunc(figures, func(n int64) bool { return n != 0 }) && !s.knows(k) {
		return // most of a hundred thousand queues have never had a message
	}
	s.own.change(k, func(c *course) {
		c.added = roundAt(now)
		c.note(c.added, c.continued(append([]int64{1}, figures...), s.kinds[k.Kind]))
	})
}

// Miss notes that an object exists and that nobody can measure it, so that it is not taken for one that is empty.
func (s *Store) Miss(now int64, k Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.own.courses[k] == nil {
		s.own.change(k, func(c *course) { c.note(roundAt(now), nil) })
	}
}

func (s *Store) knows(k Key) bool {
	for _, p := range s.parts {
		if p.courses[k] != nil {
			return true
		}
	}
	return false
}

// continued keeps the counters from falling. Those of a queue begin anew when its master comes back.
func (c *course) continued(figures []int64, kind Kind) []int64 {
	figures = append(figures, make([]int64, max(0, len(c.last)-len(figures)))...)
	for i := range figures {
		if kind.counts(i) && figures[i]+at(c.offsets, i) < at(c.last, i) {
			c.offsets = slices.Clone(c.last)
			break
		}
	}
	for i := range figures {
		if kind.counts(i) {
			figures[i] += at(c.offsets, i)
		}
	}
	return figures
}

// EndRound is called after the objects of a round were added. serving is that of Span. If all is set, no object was
// left out, so those that were not added are not measured here any more.
func (s *Store) EndRound(now int64, serving []string, all bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	when, p := roundAt(now), s.own
	if all {
		for k, c := range p.courses {
			if c.added < when && at(c.last, 0) != 0 {
				gone := slices.Clone(c.last)
				for i := range gone {
					if !s.kinds[k.Kind].counts(i) {
						gone[i] = 0
					}
				}
				p.change(k, func(c *course) { c.note(when, gone) })
			}
		}
	}
	from := when
	if n := len(p.spans); n > 0 && when-p.end() <= roundsIn(longestRound) && slices.Equal(p.spans[n-1].Serving, serving) {
		from = p.end() + 1
	}
	p.extend(Span{From: from, To: when, Serving: serving})
	s.shrink()
}

const (
	// thinEvery is how often the log of an object is written anew.
	thinEvery = 5 * time.Minute
	// deletedFor is how long an object that does not exist is kept: this node may not have heard of it yet.
	deletedFor = time.Minute
	mostParts  = 200
	mostWaited = 60
)

// Sweep forgets what is too old, and the objects that do not exist. It is called every minute or so.
func (s *Store) Sweep(now int64, exists func(Key) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	when := roundAt(now)
	oldest := when - roundsIn(keepFor+thinEvery)
	for id, p := range s.parts {
		if p.end() == 0 && p.waited < mostWaited { // its first copy is under way
			p.waited++
			continue
		}
		if p != s.own && p.end() < oldest {
			delete(s.parts, id)
			continue
		}
		p.spans = slices.DeleteFunc(p.spans, func(span Span) bool { return span.To < oldest })
		for k, c := range p.courses {
			measured := p == s.own && at(c.last, 0) != 0
			switch {
			case !measured && when-c.latest >= roundsIn(deletedFor) && !exists(k):
				p.drop(k)
			case c.previous != 0 && when-c.thinned >= roundsIn(thinEvery):
				p.change(k, func(c *course) { c.thin(when) })
			}
		}
	}
	s.dropShortParts(when)
}

// dropShortParts keeps a node that restarts again and again from pushing out what was before.
func (s *Store) dropShortParts(now round) {
	ended := slices.DeleteFunc(slices.Collect(maps.Values(s.parts)), func(p *part) bool {
		return p == s.own || p.end() == 0 || now-p.end() <= roundsIn(longestRound)
	})
	if len(ended) <= mostParts {
		return
	}
	length := func(p *part) round { return p.end() - roundAt(p.id.Began) }
	slices.SortFunc(ended, func(a, b *part) int {
		return cmp.Or(cmp.Compare(length(b), length(a)), cmp.Compare(a.id.Began, b.id.Began))
	})
	for _, p := range ended[mostParts:] {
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

// shrink drops the objects that have been unchanged for longest, while all together are too large.
func (s *Store) shrink() {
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
		for k, c := range p.courses {
			worth := c.previous // an object that was dropped comes back with one entry, which is no change
			if s.kinds[k.Kind].Vital {
				worth += 1 << 40
			}
			all = append(all, candidate{p, k, worth})
		}
	}
	slices.SortFunc(all, func(a, b candidate) int { return cmp.Compare(a.worth, b.worth) })
	for _, c := range all {
		if size <= s.limit*9/10 {
			return
		}
		size -= c.part.courses[c.key].size(c.key)
		c.part.drop(c.key)
		c.part.lack(c.key.Kind)
	}
}
