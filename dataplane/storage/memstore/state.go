package memstore

import (
	"maps"
	"slices"

	"warren/dataplane/storage/backingqueue"
)

type changeKind uint8

const (
	changeAppend changeKind = iota + 1
	changeInsert
	changeRemove
	changeTruncate
	changeSkip
	changeDelivered
	changeOrigin
	changeCloseOrigin
	changeMeta
	changeDurable
	changePersist
)

// change records one call of a Queue method that modifies the queue, so that it can be applied to the durable state later.
type change struct {
	kind   changeKind
	entry  backingqueue.Entry
	ranges []backingqueue.Range
	at     uint64 // the position of a truncation or a skip, or the Ref of the origin to close
	origin backingqueue.Origin
	meta   []byte
}

// seq returns the position of the entry that the change adds, or else at.
func (c change) seq() uint64 {
	if c.kind == changeAppend || c.kind == changeInsert {
		return c.entry.Seq
	}
	return c.at
}

// memState is the content of a queue in the model, in the simplest possible data structures.
type memState struct {
	entries map[uint64]backingqueue.Entry
	seqs    []uint64 // ascending keys of entries
	origins map[uint64]backingqueue.Origin
	meta    []byte
	nextSeq uint64
	lost    map[uint64]bool // positions lost by simulated damage; see lose
	// unwritten has the positions of the messages that the queue held when it was made durable. These messages do not survive a restart,
	// even if they are persistent.
	unwritten map[uint64]bool
	total     backingqueue.Stats // Messages, Bytes, Stored, Persistent and PersistBytes, kept up to date
}

func newMemState() *memState {
	return &memState{entries: map[uint64]backingqueue.Entry{}, origins: map[uint64]backingqueue.Origin{}, lost: map[uint64]bool{}}
}

func (s *memState) clone() *memState {
	return &memState{
		entries: maps.Clone(s.entries), seqs: slices.Clone(s.seqs),
		origins: maps.Clone(s.origins), meta: s.meta, nextSeq: s.nextSeq, lost: maps.Clone(s.lost), total: s.total,
		unwritten: maps.Clone(s.unwritten),
	}
}

// check returns the error with which the contract refuses a change, or nil.
func (s *memState) check(c change) error {
	switch c.kind {
	case changeAppend:
		if c.entry.Seq < s.nextSeq {
			return backingqueue.ErrOrder
		}
	case changeInsert:
		if c.entry.Seq >= s.nextSeq {
			return backingqueue.ErrOrder
		}
		if _, ok := s.entries[c.entry.Seq]; ok {
			return backingqueue.ErrExists
		}
	case changeMeta:
		if len(c.meta) > backingqueue.MaxMeta {
			return backingqueue.ErrTooLarge
		}
	}
	if len(c.entry.Message.Body) > backingqueue.MaxMessage {
		return backingqueue.ErrTooLarge
	}
	return nil
}

// apply carries out a change that check has accepted.
func (s *memState) apply(c change) {
	switch c.kind {
	case changeAppend:
		s.put(c.entry)
		s.nextSeq = c.entry.Seq + 1
		if o, ok := s.origins[c.entry.Ref]; ok && o.Number < c.entry.Number {
			o.Number = c.entry.Number
			s.origins[c.entry.Ref] = o
		}
	case changeInsert:
		s.put(c.entry)
	case changeRemove:
		for _, r := range c.ranges {
			s.drop(r)
			s.found(r)
		}
	case changeTruncate:
		s.truncateEntries(c.at)
		s.found(backingqueue.Range{First: c.at, Last: ^uint64(0)})
		s.nextSeq = c.at
	case changeSkip:
		s.nextSeq = max(s.nextSeq, c.at)
	case changeDelivered:
		for _, r := range c.ranges {
			for i, _ := slices.BinarySearch(s.seqs, r.First); i < len(s.seqs) && s.seqs[i] <= r.Last; i++ {
				e := s.entries[s.seqs[i]]
				e.Delivered = true
				s.entries[s.seqs[i]] = e
			}
		}
	case changeOrigin:
		s.origins[c.origin.Ref] = c.origin
	case changeCloseOrigin:
		delete(s.origins, c.at)
	case changeMeta:
		s.meta = c.meta
	case changePersist:
		if e, held := s.entries[c.entry.Seq]; held && !s.survives(e) {
			s.count(e, -1)
			delete(s.unwritten, e.Seq)
			e.Message.Persistent = true
			s.entries[e.Seq] = e
			s.count(e, 1)
		}
	case changeDurable:
		s.total.Persistent, s.total.PersistBytes, s.unwritten = 0, 0, map[uint64]bool{}
		for _, seq := range s.seqs {
			s.unwritten[seq] = true
		}
	}
}

// survives reports whether a message outlives a restart of a durable queue.
func (s *memState) survives(e backingqueue.Entry) bool {
	return e.Message.Persistent && !s.unwritten[e.Seq]
}

// count adds an entry to the totals if sign is 1, and subtracts it if sign is -1.
func (s *memState) count(e backingqueue.Entry, sign int) {
	n := int64(sign * len(e.Message.Body))
	s.total.Messages += sign
	s.total.Bytes += n
	s.total.Stored += int64(sign) * e.Size()
	if s.survives(e) {
		s.total.Persistent += sign
		s.total.PersistBytes += n
	}
}

// lose simulates damage to the disk: the messages in the range are dropped, and their positions count as lost.
func (s *memState) lose(r backingqueue.Range) {
	for i, _ := slices.BinarySearch(s.seqs, r.First); i < len(s.seqs) && s.seqs[i] <= r.Last; i++ {
		s.lost[s.seqs[i]] = true
	}
	s.drop(r)
}

// found takes the positions in the range off the list of lost positions.
func (s *memState) found(r backingqueue.Range) {
	maps.DeleteFunc(s.lost, func(seq uint64, _ bool) bool { return r.First <= seq && seq <= r.Last })
}

func (s *memState) lostRanges() (rs []backingqueue.Range) {
	for _, seq := range slices.Sorted(maps.Keys(s.lost)) {
		if n := len(rs); n > 0 && rs[n-1].Last+1 == seq {
			rs[n-1].Last = seq
			continue
		}
		rs = append(rs, backingqueue.Range{First: seq, Last: seq})
	}
	return rs
}

// put stores an entry. Its position then counts as neither lost nor unwritten.
func (s *memState) put(e backingqueue.Entry) {
	delete(s.unwritten, e.Seq)
	s.found(backingqueue.Range{First: e.Seq, Last: e.Seq})
	s.count(e, 1)
	s.entries[e.Seq] = e
	if n := len(s.seqs); n == 0 || s.seqs[n-1] < e.Seq {
		s.seqs = append(s.seqs, e.Seq)
		return
	}
	i, _ := slices.BinarySearch(s.seqs, e.Seq)
	s.seqs = slices.Insert(s.seqs, i, e.Seq)
}

func (s *memState) drop(r backingqueue.Range) {
	if r.Last < r.First {
		return
	}
	i, _ := slices.BinarySearch(s.seqs, r.First)
	j := i
	for j < len(s.seqs) && s.seqs[j] <= r.Last {
		s.count(s.entries[s.seqs[j]], -1)
		delete(s.entries, s.seqs[j])
		j++
	}
	if i == 0 {
		s.seqs = s.seqs[j:]
		return
	}
	s.seqs = slices.Delete(s.seqs, i, j)
}

func (s *memState) truncateEntries(seq uint64) {
	s.drop(backingqueue.Range{First: seq, Last: ^uint64(0)})
}

// dropTransient drops the messages that a restart would lose.
func (s *memState) dropTransient() {
	for _, seq := range slices.Clone(s.seqs) {
		if !s.survives(s.entries[seq]) {
			s.drop(backingqueue.Range{First: seq, Last: seq})
		}
	}
}

func (s *memState) next(from uint64) (uint64, bool) {
	i, _ := slices.BinarySearch(s.seqs, from)
	if i == len(s.seqs) {
		return 0, false
	}
	return s.seqs[i], true
}

func (s *memState) originList() []backingqueue.Origin {
	os := make([]backingqueue.Origin, 0, len(s.origins))
	for _, ref := range slices.Sorted(maps.Keys(s.origins)) {
		os = append(os, s.origins[ref])
	}
	return os
}

func (s *memState) stats() backingqueue.Stats {
	st := s.total
	st.NextSeq, st.MessagesRAM = s.nextSeq, st.Messages
	st.BytesRAM = st.Bytes
	if len(s.seqs) > 0 {
		st.FirstSeq, st.LastSeq = s.seqs[0], s.seqs[len(s.seqs)-1]
	}
	return st
}
