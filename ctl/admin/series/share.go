package series

import (
	"hash/crc32"
	"slices"
	"time"
)

// PartCursor says up to which round a Store has a part, which is the measurements of one run of a node.
//
// Nodes copy the parts from each other: a node sends its Cursors, gets Offers for what it lacks, fetches their pages, and finally takes
// each Offer.
type PartCursor struct {
	Part PartID `msgpack:"part"`
	End  int64  `msgpack:"end"`
}

// Offer describes the data that a Store has of a part beyond another Store's PartCursor. The other Store calls TakePage for each page, and
// then Take.
type Offer struct {
	PartCursor `msgpack:"after"`
	Pages      int      `msgpack:"pages"`
	Spans      []Span   `msgpack:"spans"`   // the periods in which the part's node has measured
	Lacking    []string `msgpack:"lacking"` // the kinds of objects of which some were dropped for lack of room
}

// PageQuery asks for one page of an Offer.
type PageQuery struct {
	PartCursor `msgpack:"after"`
	Page       int `msgpack:"page"`
	Pages      int `msgpack:"pages"`
}

// LogUpdate holds the new entries in the log of one object's figures.
type LogUpdate struct {
	Key Key    `msgpack:"k"`
	Log []byte `msgpack:"l"`
}

const (
	pageBytes = 1 << 20
	// recentLag is how far a Store may be behind for each object's LogUpdate to count as small. A page then holds pageObjects objects, and
	// otherwise about pageBytes.
	recentLag   = time.Minute
	pageObjects = 5000
)

// Cursors returns how far the Store has each part.
func (s *Store) Cursors() (all []PartCursor) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, p := range s.parts {
		all = append(all, PartCursor{id, p.end()})
	}
	return all
}

// Offers returns an Offer for each part that the Store has beyond the given cursors.
func (s *Store) Offers(beyond []PartCursor) (all []Offer) {
	ends := map[PartID]round{}
	for _, h := range beyond {
		ends[h.Part] = h.End
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, p := range s.parts {
		if p.end() <= ends[id] {
			continue
		}
		o := Offer{PartCursor: PartCursor{id, ends[id]}, Pages: 1 + p.bytes/pageBytes, Lacking: slices.Clone(p.incomplete)}
		if p.end()-o.End <= roundsIn(recentLag) {
			o.Pages = 1 + p.changedAfter(o.End)/pageObjects
		}
		o.Spans = slices.DeleteFunc(slices.Clone(p.spans), func(span Span) bool { return span.To <= o.End })
		all = append(all, o)
	}
	return all
}

func (p *part) changedAfter(when round) (objects int) {
	for _, c := range p.timelines {
		if c.latest > when {
			objects++
		}
	}
	return objects
}

// Page returns one page of an Offer. ok is false if the Store has dropped the part meanwhile.
func (s *Store) Page(q PageQuery) (news []LogUpdate, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.parts[q.Part]
	if p == nil || q.Pages < 1 {
		return nil, false
	}
	for k, c := range p.timelines {
		// A hash of its name assigns each object to a page, so that the Store needs no state between two pages.
		if c.latest > q.End && (q.Pages == 1 || int(crc32.ChecksumIEEE([]byte(k.Name))>>1)%q.Pages == q.Page) {
			news = append(news, LogUpdate{k, c.since(q.End)})
		}
	}
	return news, true
}

// TakePage adds a page to the copy of a part. It may be repeated.
func (s *Store) TakePage(id PartID, page []LogUpdate) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if id == s.own.id {
		return nil
	}
	defer s.evictToLimit()
	for _, news := range page {
		r := reader{log: news.Log}
		s.part(id).updateTimeline(news.Key, func(c *timeline) {
			for r.next() {
				c.appendEntry(r.when, r.figures)
			}
		})
		if r.err != nil {
			return r.err
		}
	}
	return nil
}

// Take completes an Offer whose pages have been taken. From then on, the figures count for the offer's spans.
func (s *Store) Take(o Offer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if o.Part == s.own.id {
		return
	}
	p := s.part(o.Part)
	for _, kind := range o.Lacking {
		p.markIncomplete(kind)
	}
	for _, span := range o.Spans {
		p.extend(span)
	}
}
