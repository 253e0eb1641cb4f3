package raftstore

import (
	"bytes"
	"sync"

	"github.com/hashicorp/raft"
)

// cachedEnds is a log that keeps its first entry and its last index in memory. Raft asks for them on timers: a leader reads its first
// entry every ten seconds for a metric, and every node reads its last index to decide on a snapshot.
//
// Those reads must not go to bbolt, which maps its file into memory. If the kernel has evicted the page and the disk stalls, the goroutine
// waits in a page fault. Go cannot interrupt it there, so the next garbage collection stops the whole node until the disk answers.
type cachedEnds struct {
	raft.LogStore

	mu      sync.Mutex
	changes uint64    // counts the writes, so that a read which a write has overtaken is not kept
	first   *raft.Log // nil if it is not known
	last    uint64    // 0 if it is not known
}

// known returns what is cached, and the number of writes so far.
func (c *cachedEnds) known() (first *raft.Log, last, changes uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.first, c.last, c.changes
}

// keep calls remember unless the log has been written since known returned changes.
func (c *cachedEnds) keep(changes uint64, remember func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.changes == changes {
		remember()
	}
}

// FirstIndex implements raft.LogStore.
func (c *cachedEnds) FirstIndex() (uint64, error) {
	first, _, changes := c.known()
	if first != nil {
		return first.Index, nil
	}
	index, err := c.LogStore.FirstIndex()
	// An entry that cannot be read is not kept, and its reader gets the error from GetLog.
	if entry := new(raft.Log); err == nil && index > 0 && c.LogStore.GetLog(index, entry) == nil {
		c.keep(changes, func() { c.first = entry })
	}
	return index, err
}

// LastIndex implements raft.LogStore.
func (c *cachedEnds) LastIndex() (uint64, error) {
	_, last, changes := c.known()
	if last > 0 {
		return last, nil
	}
	last, err := c.LogStore.LastIndex()
	if err == nil {
		c.keep(changes, func() { c.last = last })
	}
	return last, err
}

// GetLog implements raft.LogStore.
func (c *cachedEnds) GetLog(index uint64, to *raft.Log) error {
	if first, _, _ := c.known(); first != nil && first.Index == index {
		*to = *first
		to.Data, to.Extensions = bytes.Clone(to.Data), bytes.Clone(to.Extensions) // the caller may decode another entry into this memory
		return nil
	}
	return c.LogStore.GetLog(index, to)
}

// StoreLog implements raft.LogStore.
func (c *cachedEnds) StoreLog(entry *raft.Log) error { return c.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore.
func (c *cachedEnds) StoreLogs(entries []*raft.Log) error {
	err := c.LogStore.StoreLogs(entries)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.changes++
	if err == nil && c.last > 0 && follow(entries, c.last) {
		c.last += uint64(len(entries))
	} else {
		c.first, c.last = nil, 0
	}
	return err
}

// DeleteRange implements raft.LogStore. It reads the new ends at once, while the disk is known to answer.
func (c *cachedEnds) DeleteRange(from, to uint64) error {
	err := c.LogStore.DeleteRange(from, to)
	c.mu.Lock()
	c.changes++
	c.first, c.last = nil, 0
	c.mu.Unlock()
	_, _ = c.FirstIndex() // after an error, the next reader asks the disk
	_, _ = c.LastIndex()
	return err
}
