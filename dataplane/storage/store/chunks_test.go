package store

import (
	"testing"
	"unsafe"

	"warren/dataplane/base/files/vfs/memfs"
	"warren/dataplane/base/memory"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
	"warren/metadata/base/must"
)

// This file tests the memory that a store takes for its indexes and for reading ahead.

func TestPrioritiesTakeMemoryOnlyWhenTheyAreNeeded(t *testing.T) {
	const both = chunkSpan + chunkSpan/8
	var p priorities
	for bit, step := range []struct {
		priority record.Priority
		bytes    int64
	}{{record.KnownPriority(0), 0}, {record.KnownPriority(3), chunkSpan}, {0, both}, {record.KnownPriority(5), both}, {0, both}} {
		p.put(bit, step.priority)
		if p.get(bit) != step.priority || p.mem() != step.bytes {
			t.Errorf("message %d has the priority %d in %d bytes, want %d in %d", bit, p.get(bit), p.mem(), step.priority, step.bytes)
		}
	}
	if p.get(1) != record.KnownPriority(3) || p.get(2) != 0 {
		t.Errorf("earlier messages have the priorities %d and %d", p.get(1), p.get(2))
	}
}

func TestChunkCountsTheMemoryOfAllItsParts(t *testing.T) {
	c := chunk{slots: make([]slot, 2), ram: make([]*backingqueue.Entry, 3), packed: &packed{data: make([]byte, 5)}}
	c.origins.of, c.origins.lines, c.priorities.unknown = make([]uint32, 7), make([]originLine, 1), new(bitmap)
	fixed := unsafe.Sizeof(c) + unsafe.Sizeof(chunkRef{}) + unsafe.Sizeof(packed{}) + unsafe.Sizeof(originLine{}) + unsafe.Sizeof(bitmap{})
	if got, want := c.mem(), int64(fixed)+2*16+3*8+5+7*4; got != want {
		t.Errorf("the chunk counts %d bytes, want %d", got, want)
	}
}

// indexOf returns an index of persistent messages in memory, at the positions from first to last.
func indexOf(first, last uint64) *index {
	x := &index{}
	for seq := first; seq <= last; seq++ {
		x.add(seq, item{slot: slot{file: 1}, persistent: true, ram: &backingqueue.Entry{Seq: seq}}, 1, seq)
	}
	return x
}

func TestSparseChunkIsCopiedOnlyWhenRemovalsHaveMovedOn(t *testing.T) {
	for left, copied := range map[uint64]bool{sparseBelow - 1: true, sparseBelow: false} {
		for _, elsewhere := range []uint64{0, 2 * chunkSpan} {
			x := indexOf(0, 3*chunkSpan-1)
			c := x.dir[1].c
			x.remove(chunkSpan, 2*chunkSpan-2-left, func(uint64, item) {})
			x.remove(2*chunkSpan-1, 2*chunkSpan-1, func(uint64, item) {})
			if c.own {
				t.Errorf("a chunk with %d messages is copied while it is being consumed", left)
			}
			x.remove(elsewhere, elsewhere, func(uint64, item) {})
			if c.own != copied {
				t.Errorf("a chunk with %d messages is copied after a removal at %d: %v", left, elsewhere, c.own)
			}
		}
	}
}

func TestFreePositionIsFoundAcrossChunks(t *testing.T) {
	x := indexOf(chunkSpan+3, 4*chunkSpan-1)
	x.remove(2*chunkSpan+9, 2*chunkSpan+9, func(uint64, item) {})
	for from, want := range map[uint64]uint64{5: 5, chunkSpan + 3: 2*chunkSpan + 9, 2*chunkSpan + 10: 4 * chunkSpan} {
		if got := x.free(from); got != want {
			t.Errorf("the first free position from %d on is %d, want %d", from, got, want)
		}
	}
	for most, want := range map[int]bool{1: false, 2: true} {
		if _, ok := x.persistentRuns(most); ok != want {
			t.Errorf("two runs fit into %d: %v", most, ok)
		}
	}
}

func TestPagerReachesTheFirstPositionOfAChunk(t *testing.T) {
	visited := 0
	indexOf(chunkSpan-1, chunkSpan+1).eachInRAMFromEnd(3, false, func(uint64, item) bool {
		visited++
		return true
	})
	if visited != 3 {
		t.Errorf("%d of 3 messages are visited", visited)
	}
}

func TestOldestBuffersGiveWayOnlyWhileThePoolIsFull(t *testing.T) {
	ahead := readAhead{pool: memory.NewPool(25)}
	var buffers []*buffer
	for range 4 {
		buffers = append(buffers, ahead.replace(nil, make([]byte, 10)))
	}
	ahead.drop(buffers[3])
	for i, kept := range []bool{false, true, true, false} {
		if (buffers[i].get() != nil) != kept {
			t.Errorf("buffer %d is kept: %v", i, !kept)
		}
	}
	ahead.pool.Add(100) // other users have filled the pool
	if ahead.replace(nil, make([]byte, 10)).get() == nil || ahead.buffers.Len() != 1 {
		t.Errorf("%d buffers are kept in a full pool, want only the newest", ahead.buffers.Len())
	}
}

func TestOnlyAReaderThatGoesOnInOrderReadsAhead(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		const last = 200
		r.fill(r.q, 2, last-1, 1000)
		r.flush()
		r.s.SetBudget(0)
		must.Succeed(r.t, r.s.page())
		read := func(first, step int) (reads, bytes int) {
			r.fs.Fault(func(op memfs.Op) error {
				if op.Kind == memfs.OpRead {
					reads, bytes = reads+1, bytes+op.Size
				}
				return nil
			})
			cursor := r.q.Cursor()
			defer cursor.Release()
			for seq := first; seq > 1 && seq <= last; seq += step {
				e, _, err := cursor.Get(uint64(seq))
				must.Succeed(r.t, err)
				wantEqual(r, "position", e.Seq, uint64(seq))
			}
			return reads, bytes
		}
		for _, step := range []int{1, 3} {
			if reads, _ := read(2, step); reads > 10 {
				r.t.Errorf("a reader with steps of %d reads %d times", step, reads)
			}
		}
		for first, step := range map[int]int{2: 10, last: -1} {
			if reads, bytes := read(first, step); bytes > 1100*reads {
				r.t.Errorf("a reader with steps of %d reads %d bytes in %d reads", step, bytes, reads)
			}
		}
	})
}

func TestWindowCountsAgainstThePoolUpToItsLargestSize(t *testing.T) {
	ahead := readAhead{pool: memory.NewPool(4 * windowMax)}
	var w window
	for _, c := range []struct{ size, counted int }{{windowMax, windowMax}, {windowMax + 1, 0}} {
		b := make([]byte, c.size)
		w.keep(&ahead, b)
		if used := ahead.pool.Used(); used != int64(c.counted) {
			t.Errorf("a window of %d bytes counts as %d, want %d", c.size, used, c.counted)
		}
	}
}

// The first messages of two files lie at the same offset.
func TestWindowServesOnlyItsOwnFile(t *testing.T) {
	withIdleStore(t, smallTotal, func(r *idleStore) {
		for seq := uint64(2); seq <= 3; seq++ {
			must.Succeed(r.t, r.s.j.RotateAndFlush())
			r.fill(r.q, seq, 1, 100)
		}
		r.flush()
		h := r.q.(*handle)
		for seq := uint64(2); seq <= 3; seq++ {
			it, _ := h.q.idx.get(seq)
			var e backingqueue.Entry
			must.Succeed(r.t, h.load(&h.readerState, seq, it.slot, &e))
			wantEqual(r, "position", e.Seq, seq)
		}
	})
}

func TestMemoryOfTheMachineIsKnown(t *testing.T) {
	if got := machineMemory(); got <= 0 || MemoryTotal() > got {
		t.Errorf("the machine has %d bytes, of which the process may use %d", got, MemoryTotal())
	}
}
