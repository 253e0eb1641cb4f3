package selection

import (
	"bytes"
	"slices"
	"sort"

	"warren/dataplane/queue/ages"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// This file searches one copy of a queue for the messages that an operator has selected. A search runs in steps of limited size, so that it
// can page through a large backlog while the queue goes on. Each step returns hits, one for each matching message, or only a tally of them.

// These are the limits of one Step. A step may exceed StepBytes by one message.
const (
	StepMessages    = 1 << 14
	StepBytes       = 8 << 20
	ContentOverhead = 256 // bytes counted towards StepBytes for each Content, besides its data
)

// SearchBound, the search's horizon, limits a search to the messages that the queue had when the search began: those at positions below End
// that the master of Epoch, or an earlier one, assigned.
type SearchBound struct {
	Queue    uint64     `msgpack:"q"`
	End      uint64     `msgpack:"e"`
	Epoch    uint64     `msgpack:"p"`
	Time     clock.Even `msgpack:"t"` // ages are computed as of this time
	Messages int        `msgpack:"n"` // how many messages the queue had
}

// Detail says how much a search returns about each message.
type Detail uint8

// With Counts a search returns a Tally. The other values return Hits: with positions only, with the Death too, or also with the Content.
const (
	Counts Detail = iota
	Positions
	Deaths
	Contents
)

// Step requests one page of an operator's search through a queue. It begins after Select.After, and ends after Select.Limit messages or
// earlier.
type Step struct {
	Queue    uint64      `msgpack:"q"`
	Select   Selection   `msgpack:"s"`
	Horizon  SearchBound `msgpack:"h"` // zero in the first step
	Detail   Detail      `msgpack:"d"`
	By       []Facet     `msgpack:"b"` // what a Tally is grouped by
	Truncate int         `msgpack:"t"` // how many bytes of each body to return
	Skip     int         `msgpack:"k"` // messages to pass over first
	// InDeliveryOrder asks for the ready messages in the order in which consumers would get them, after Skip of them.
	InDeliveryOrder bool `msgpack:"u"`
}

// ReadsContent reports whether the step has to read the messages that it examines.
func (s *Step) ReadsContent() bool {
	return s.Detail >= Deaths || slices.ContainsFunc(s.By, Facet.isOfContent) || s.Select.needsContent()
}

// State says whether a message is ready, or else why not.
type State uint8

// Only Ready and Delayed messages can be moved or deleted.
const (
	Ready   State = iota
	Delayed       // it waits for a retry
	Held          // delivered to a consumer, and not yet settled
	Leaving       // being dead-lettered
	Moving        // an operator is moving or deleting it
	Gone          // no longer in the queue
)

// String implements fmt.Stringer.
func (s State) String() string {
	return [...]string{"ready", "delayed", "unacknowledged", "dead_lettering", "moving", "gone"}[min(s, Gone)]
}

// Hit is a message that was selected. Size is that of its whole body.
type Hit struct {
	Epoch, Seq uint64
	Size       int64
	State      State
	Death      Death
	Content    *Content
}

// Content is a message as it is stored, except that a long body is truncated.
type Content struct {
	Exchange    string     `msgpack:"x"`
	RoutingKey  string     `msgpack:"k"`
	Properties  []byte     `msgpack:"h"`
	Body        []byte     `msgpack:"b"`
	Redelivered bool       `msgpack:"d"`
	Returns     int        `msgpack:"r"`
	Arrived     clock.Real `msgpack:"t"`
	Age         int64      `msgpack:"a"` // seconds
	AtLeast     bool       `msgpack:"l"` // the message may be older than Age
	// Removal is set for a removed message, whose Arrived and Age refer to its removal. Replayed says that a replay has brought it back.
	Removal  backingqueue.Cause `msgpack:"c,omitempty"`
	Replayed bool               `msgpack:"p,omitempty"`
}

// StepResult answers a Step. The next step begins after the position After, with the remaining Skip.
type StepResult struct {
	Horizon  SearchBound `msgpack:"h"`
	Hits     []Hit       `msgpack:"m"`
	Tally    Tally       `msgpack:"t"`
	Examined int         `msgpack:"x"`
	After    uint64      `msgpack:"a"`
	Skip     int         `msgpack:"k"`
	Done     bool        `msgpack:"d"`
	// InDeliveryOrder is false if the order of delivery is simply that of the positions. The search then continues by position.
	InDeliveryOrder bool `msgpack:"u"`
	// MoreAsText counts the messages that would also match with Selection.Decoded.
	MoreAsText int `msgpack:"n,omitempty"`
	// Recoverable counts the queue's messages that a disk has lost, and that another copy may still bring back.
	Recoverable int `msgpack:"g,omitempty"`
	// RetryReason, if not empty, says why the master cannot answer now.
	RetryReason string `msgpack:"l"`
	// Removed is set in a search through removed messages.
	Removed *RemovedProgress `msgpack:"r,omitempty"`
}

// ID returns the ID of one of the hits.
func (f *StepResult) ID(hit *Hit) ID { return ID{f.Horizon.Queue, hit.Epoch, hit.Seq} }

// Copy is a search's read-only access to a queue's copy. It shares no state with the queue's goroutine.
type Copy struct {
	Cursor   backingqueue.Cursor
	EpochOf  func(seq uint64) uint64
	Arrivals ages.Table
	Calendar clock.Calendar
	// Stream is set if the queue is a stream, in which a message's Expiry holds the time of its arrival.
	Stream bool
	// RemovalOf is set instead of Arrivals if the Cursor has the removed messages of the queue Name. Their ages count from their removal.
	RemovalOf func(seq uint64) (backingqueue.Cause, clock.Even)
	Name      string
}

// arrivalOf returns from when the age of a message counts and, for a removed message, the cause of its removal.
func (c *Copy) arrivalOf(seq uint64, now clock.Even) (ages.Arrival, backingqueue.Cause) {
	if c.RemovalOf == nil {
		return c.Arrivals.Of(seq, now), 0
	}
	cause, at := c.RemovalOf(seq)
	return ages.Arrival{From: at, To: at}, cause
}

// SameEpoch reports whether the epoch in a message's ID matches the epoch that a copy has for its position. A copy forgets the oldest
// epochs, so 0 matches any.
func SameEpoch(ofID, ofPosition uint64) bool { return ofID == ofPosition || ofPosition == 0 }

// scan is the state of one Step while it runs.
type scan struct {
	Copy
	step  *Step
	found StepResult
	bytes int
}

// Scan carries out a step. The caller fills in the State and the Returns of the hits.
func (c Copy) Scan(step *Step) (StepResult, error) {
	s := scan{Copy: c, step: step, found: StepResult{Horizon: step.Horizon, After: step.Select.After, Skip: step.Skip}}
	for {
		seq, ok := s.next(s.found.After + 1)
		s.found.Done = !ok
		if !ok || s.full() {
			break
		}
		s.found.Examined++
		s.found.After = seq
		if s.found.Skip > 0 {
			s.found.Skip--
		} else if err := s.examine(seq); err != nil {
			return StepResult{}, err
		}
	}
	return s.found, nil
}

// ScanInDeliveryOrder is Scan for the given positions, which are in the order of delivery.
func (c Copy) ScanInDeliveryOrder(step *Step, turn []uint64) (StepResult, error) {
	s := scan{Copy: c, step: step, found: StepResult{Horizon: step.Horizon, InDeliveryOrder: true, Done: len(turn) == 0}}
	for i := 0; i < len(turn) && !s.full(); i++ {
		if err := s.examine(turn[i]); err != nil {
			return StepResult{}, err
		}
	}
	return s.found, nil
}

// full reports whether the step has reached one of its limits.
func (s *scan) full() bool {
	hits, limit := len(s.found.Hits), s.step.Select.Limit
	return s.found.Examined >= StepMessages || s.bytes >= StepBytes || len(s.found.Tally.Groups) == MaxGroups ||
		limit > 0 && hits+s.found.Tally.Messages >= limit
}

// next returns the first position at or after from that the step has to examine: a stored message within the horizon, and one of the
// selected IDs if there are any.
func (s *scan) next(from uint64) (seq uint64, ok bool) {
	of := &s.step.Select
	if len(of.IDs) == 0 {
		seq, ok = s.Cursor.Next(from)
	} else {
		ids := of.IDs[sort.Search(len(of.IDs), func(i int) bool { return of.IDs[i].Seq >= from }):]
		if i := slices.IndexFunc(ids, s.holds); i >= 0 {
			seq, ok = ids[i].Seq, true
		}
	}
	return seq, ok && seq < s.step.Horizon.End && s.EpochOf(seq) <= s.step.Horizon.Epoch && (of.Before == 0 || seq < of.Before)
}

// holds reports whether the copy has the message with this ID.
func (s *scan) holds(id ID) bool {
	seq, ok := s.Cursor.Next(id.Seq)
	return ok && seq == id.Seq && id.Queue == s.step.Queue && SameEpoch(id.Epoch, s.EpochOf(seq))
}

// examine tests the message at seq against the selection, and adds it to the hits or the tally if it matches.
func (s *scan) examine(seq uint64) error {
	step, now := s.step, s.step.Horizon.Time
	arrival, removal := s.arrivalOf(seq, now)
	// A queue's arrival times are known without reading the message, so the age is tested first. A stream's are in the messages.
	if !s.Stream && !step.Select.matchesAge(arrival, now) {
		return nil
	}
	e, size, held, err := s.read(seq)
	if err != nil || !held {
		return err
	}
	if s.Stream {
		arrival = ages.Arrival{From: e.Message.Expiry, To: e.Message.Expiry}
	}
	c := content{Message: e.Message, queue: s.Name, removal: removal}
	if !step.Select.matchesAge(arrival, now) {
		return nil
	}
	// nearly means that the message would match with Selection.Decoded.
	takes, nearly := step.Select.matchesContent(&c)
	if nearly {
		s.found.MoreAsText++
	}
	if !takes {
		return nil
	}
	age := ages.Seconds(arrival.Since(), now)
	if step.Detail == Counts {
		g := Group{Messages: 1, Bytes: size, OldestAge: age}
		for i, f := range step.By[:min(len(step.By), mostFacets)] {
			g.Values[i] = f.of(&c)
		}
		s.found.Tally.Add(g)
		return nil
	}
	hit := Hit{Epoch: s.EpochOf(seq), Seq: seq, Size: size}
	if step.Detail >= Deaths {
		hit.Death = c.death()
	}
	if step.Detail == Contents { // the fields are copied, or each hit would keep a whole read buffer in memory
		s.bytes += ContentOverhead + 2*(len(c.Exchange)+len(c.RoutingKey))
		hit.Content = &Content{
			Exchange: c.Exchange, RoutingKey: c.RoutingKey, Properties: bytes.Clone(c.Properties),
			Body:        bytes.Clone(c.Body[:min(len(c.Body), max(step.Truncate, 0))]),
			Redelivered: e.Delivered, Arrived: s.Calendar.Real(arrival.Since()), Age: age, AtLeast: arrival.IsLowerBound(),
			Removal: removal,
		}
	}
	if len(s.found.Hits) == cap(s.found.Hits) { // append would grow it in many small steps
		s.found.Hits = slices.Grow(s.found.Hits, min(7*len(s.found.Hits), StepMessages-len(s.found.Hits)))
	}
	s.found.Hits = append(s.found.Hits, hit)
	return nil
}

// read reads a message, or only its size if the step needs nothing else.
func (s *scan) read(seq uint64) (e backingqueue.Entry, size int64, held bool, err error) {
	if s.Stream || s.step.ReadsContent() {
		e, held, err = s.Cursor.Get(seq)
		s.bytes += len(e.Message.Body) + len(e.Message.Properties)
		return e, int64(len(e.Message.Body)), held, err
	}
	// No body fits the limit of -1, so only the size is looked up.
	return s.Cursor.GetWithin(seq, -1)
}
