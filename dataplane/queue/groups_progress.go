package queue

import "math"

// This file has the work that groups do around the deliveries of a Flush: the scan for the keys, and the barriers of an ordered queue.

// scanBytes is how many bytes of bodies one Flush reads to learn their keys, besides those that have arrived since the last Flush.
const scanBytes = 1 << 20

// load lets the groups go on whose barriers have passed, and those whose late predecessors have returned.
func (o *groups) load() (more bool) {
	o.loaded = true
	o.compact()
	for len(o.barriers) > 0 && o.isStored(o.barriers[0].op) {
		o.covered, o.barriers = o.barriers[0].end, o.barriers[1:]
	}
	for g := o.settling.first; g != nil && o.isStored(g.barrier); g = o.settling.first {
		o.place(g, true)
	}
	o.findFirstLate()
	if o.lowestOvertaken < o.firstLate {
		o.lowestOvertaken = math.MaxUint64
		for range o.overtaken.groups {
			o.place(o.overtaken.first, false)
		}
	}
	if !o.scanned {
		o.scan()
	}
	return false
}

// findFirstLate sets firstLate. A late message with a death mark will never be delivered, so no other has to wait for it.
func (o *groups) findFirstLate() {
	o.firstLate = math.MaxUint64
	seq, anyLate := o.b.NextMissing(o.lateCursor)
	for anyLate && o.b.Returns(seq) > DeathMark {
		o.lateCursor = seq + 1
		seq, anyLate = o.b.NextMissing(o.lateCursor)
	}
	if anyLate && o.opt.Copies != nil && o.opt.Copies.MayRegain() {
		o.firstLate = seq
	}
}

// scan reads some more messages. It reads at least as much as has arrived meanwhile, so that it ends however fast the publishers are.
func (o *groups) scan() {
	reads, bytes := -o.arrivals, -o.arrivedBytes
	o.arrivals, o.arrivedBytes = 0, 0
	for ; !o.scanned && o.active() && bytes < scanBytes && !o.opt.checkReached("FlushReads", reads == o.opt.FlushReads); reads++ {
		bytes += o.scanOne()
	}
}

// scanOne adds the next stored message to its group, or ends the scan. It returns the size of the body that it has read.
func (o *groups) scanOne() int {
	seq, ok := o.b.Next(o.indexed)
	if !ok {
		o.scanned, o.indexed = true, o.b.Stats().NextSeq
		return 0
	}
	o.indexed = seq + 1
	return o.readAndAdd(seq)
}

// advance issues one barrier for all groups that have got a new first message in this Flush.
func (o *groups) advance() {
	if o.unsettled.first == nil {
		return
	}
	op := o.Barrier().op
	o.barriers = append(o.barriers, groupBarrier{op, o.b.Stats().NextSeq})
	for g := o.unsettled.first; g != nil; g = o.unsettled.first {
		g.barrier = op
		g.moveTo(&o.settling)
	}
}

func (o *groups) due() bool {
	return !o.scanned || o.unsettled.first != nil || (o.settling.first != nil && o.isStored(o.settling.first.barrier))
}

func (o *groups) undecided() bool {
	return !o.scanned || o.unsettled.first != nil || o.settling.first != nil
}

func (o *groups) offered() uint64 {
	if o.unsettled.first != nil || o.settling.first != nil {
		return o.covered
	}
	return o.indexed
}
