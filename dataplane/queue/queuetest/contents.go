// Package queuetest has the part of a [queue.Backing] that all its test doubles share.
package queuetest

import (
	"iter"
	"maps"
	"slices"

	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// Contents holds one queue's messages in memory, and implements the methods of queue.Backing that only read or annotate them.
// A double embeds it, and decides itself when a change is persisted.
type Contents struct {
	Seqs    []uint64 // the positions of the messages, ascending
	Entries map[uint64]backingqueue.Entry
	NextSeq uint64
	Counts  map[uint64]int // how often each message was returned
	dues    map[uint64]clock.Even
}

// NewContents returns the contents of a new queue.
func NewContents() Contents {
	return Contents{NextSeq: 1, Entries: map[uint64]backingqueue.Entry{}, Counts: map[uint64]int{}, dues: map[uint64]clock.Even{}}
}

// Add appends a message, whose position must be the highest so far.
func (c *Contents) Add(e backingqueue.Entry) {
	c.Seqs, c.Entries[e.Seq], c.NextSeq = append(c.Seqs, e.Seq), e, e.Seq+1
}

// Drop removes the messages in some ranges.
func (c *Contents) Drop(ranges []backingqueue.Range) {
	for seq := range c.within(ranges) {
		i, _ := slices.BinarySearch(c.Seqs, seq)
		c.Seqs = slices.Delete(c.Seqs, i, i+1)
		delete(c.Entries, seq)
		delete(c.Counts, seq)
	}
}

// MarkDelivered flags the messages in some ranges as delivered.
func (c *Contents) MarkDelivered(ranges []backingqueue.Range) {
	for seq := range c.within(ranges) {
		e := c.Entries[seq]
		e.Delivered = true
		c.Entries[seq] = e
	}
}

// within yields the positions of the messages in some ranges. The caller may remove each message that it is given.
func (c *Contents) within(ranges []backingqueue.Range) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		for _, r := range ranges {
			for seq, ok := c.Next(r.First); ok && seq <= r.Last; seq, ok = c.Next(seq + 1) {
				if !yield(seq) {
					return
				}
			}
		}
	}
}

// Get implements queue.Backing.
func (c *Contents) Get(seq uint64) (backingqueue.Entry, bool, error) {
	e, held := c.Entries[seq]
	return e, held, nil
}

// Next implements queue.Backing.
func (c *Contents) Next(from uint64) (uint64, bool) {
	i, _ := slices.BinarySearch(c.Seqs, from)
	if i == len(c.Seqs) {
		return 0, false
	}
	return c.Seqs[i], true
}

// IsMarkedDelivered implements queue.Backing.
func (c *Contents) IsMarkedDelivered(seq uint64) bool { return c.Entries[seq].Delivered }

// Priority implements queue.Backing.
func (c *Contents) Priority(seq uint64) (uint8, bool) {
	e, held := c.Entries[seq]
	return e.Message.Priority, held
}

// BodySize implements queue.Backing.
func (c *Contents) BodySize(seq uint64) int64 { return int64(len(c.Entries[seq].Message.Body)) }

// Returns implements queue.Backing.
func (c *Contents) Returns(seq uint64) int { return c.Counts[seq] }

// SetReturns implements queue.Backing.
func (c *Contents) SetReturns(seq uint64, count int) {
	c.Counts[seq] = count
	delete(c.dues, seq)
}

// DeathMarks implements queue.Backing.
func (c *Contents) DeathMarks() iter.Seq[uint64] {
	unmarked := func(seq uint64) bool { return seq == queue.DoubtMarkerPosition || c.Counts[seq] <= queue.DeathMark }
	return slices.Values(slices.DeleteFunc(slices.Collect(maps.Keys(c.Counts)), unmarked))
}

// RetryTime implements queue.Backing.
func (c *Contents) RetryTime(seq uint64) clock.Even { return c.dues[seq] }

// SetRetryTime implements queue.Backing.
func (c *Contents) SetRetryTime(seq uint64, due clock.Even) { c.dues[seq] = due }

// RetryTimes implements queue.Backing.
func (c *Contents) RetryTimes() iter.Seq2[uint64, clock.Even] {
	maps.DeleteFunc(c.dues, func(seq uint64, _ clock.Even) bool { _, held := c.Entries[seq]; return !held })
	return maps.All(c.dues)
}

// Stats implements queue.Backing.
func (c *Contents) Stats() backingqueue.Stats {
	stats := backingqueue.Stats{Messages: len(c.Seqs), NextSeq: c.NextSeq}
	for _, e := range c.Entries {
		stats.Bytes += int64(len(e.Message.Body))
	}
	if len(c.Seqs) > 0 {
		stats.FirstSeq, stats.LastSeq = c.Seqs[0], c.Seqs[len(c.Seqs)-1]
	}
	return stats
}
