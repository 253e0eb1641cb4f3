package series

import (
	"hash/crc32"
	"slices"
	"time"
)

// Holding says up to which round a Store has a part.
type Holding struct {
	Part PartID `msgpack:"part"`
	End  int64  `msgpack:"end"`
}

// Offer is what a Store has of a part beyond another Store's Holding. The other one takes each page, and then the offer.
type Offer struct {
	Holding `msgpack:"after"`
	Pages   int      `msgpack:"pages"`
	Spans   []Span   `msgpack:"spans"`
	Lacking []string `msgpack:"lacking"`
}

// PageQuery asks for one page of an Offer.
type PageQuery struct {
	Holding `msgpack:"after"`
	Page    int `msgpack:"page"`
	Pages   int `msgpack:"pages"`
}

// News is what has changed in the figures of one object.
type News struct {
	Key Key    `msgpack:"k"`
	Log []byte `msgpack:"l"`
}

const (
	pageBytes = 1 << 20
	// recent is how far a Store may be behind for the news of an object to be small: then a page has pageObjects.
	recent      = time.Minute
	pageObjects = 5000
)

// Holdings says what the Store has.
func (s *Store) Holdings() (all []Holding) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, p := range s.parts {
		all = append(all, Holding{id, p.end()})
	}
	return all
}

// Offers says what the Store has beyond some holdings.
func (s *Store) Offers(beyond []Holding) (all []Offer) {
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
		o := Offer{Holding: Holding{id, ends[id]}, Pages: 1 + p.bytes/pageBytes, Lacking: slices.Clone(p.lacking)}
		if p.end()-o.End <= roundsIn(recent) {
			o.Pages = 1 + p.changedAfter(o.End)/pageObjects
		}
		o.Spans = slices.DeleteFunc(slices.Clone(p.spans), func(span Span) bool { return span.To <= o.End })
		all = append(all, o)
	}
	return all
}

func (p *part) changedAfter(when round) (objects int) {
	for _, c := range p.courses {
		if c.latest > when {
			objects++
		}
	}
	return objects
}

// Page returns one page of an Offer. ok is false if the Store has dropped the part meanwhile.
func (s *Store) Page(q PageQuery) (news []News, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.parts[q.Part]
	if p == nil || q.Pages < 1 {
		return nil, false
	}
	for k, c := range p.courses {
		if c.latest > q.End && (q.Pages == 1 || int(crc32.ChecksumIEEE([]byte(k.Name))>>1)%q.Pages == q.Page) {
			news = append(news, News{k, c.since(q.End)})
		}
	}
	return news, true
}

// TakePage adds a page to the copy of a part. It may be repeated.
func (s *Store) TakePage(id PartID, page []News) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if id == s.own.id {
		return nil
	}
	defer s.shrink()
	for _, news := range page {
		r := reader{log: news.Log}
		s.part(id).change(news.Key, func(c *course) {
			for r.next() {
				c.note(r.when, r.figures)
			}
		})
		if r.err != nil {
			return r.err
		}
	}
	return nil
}

// Take ends an Offer whose pages were taken: from now on its times have figures.
func (s *Store) Take(o Offer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if o.Part == s.own.id {
		return
	}
	p := s.part(o.Part)
	for _, kind := range o.Lacking {
		p.lack(kind)
	}
	for _, span := range o.Spans {
		p.extend(span)
	}
}
