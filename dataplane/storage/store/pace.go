package store

import (
	"sync/atomic"

	"warren/dataplane/storage/pack"
)

// This file applies back-pressure to publishers when compaction cannot keep up. Publishers can leave the janitor too little of the disk's
// bandwidth, and the packs then outgrow their bound, which is twice the size of their live messages plus some slack (pack.Excess). So while
// the janitor is behind, publishers may write only half as much as it copies. Such a copy frees more than it writes, so the janitor catches
// up.

// behindFiles is by how many files the packs may grow beyond their bound before publishers are slowed.
const behindFiles = 2

// pace slows the publishers of this node. Store.work guards all fields except hold.
type pace struct {
	hold atomic.Pointer[chan struct{}] // publishers wait until this channel is closed; nil if they need not wait

	// size and excess are the lowest total size of the packs, and their lowest excess over the bound, since they were last within it. Both
	// have to grow for the janitor to be behind: removals alone raise the excess, and a backlog alone raises the size.
	size, excess int64
	beyond       bool // the packs were beyond their bound at the last check

	behind  bool
	allowed uint64 // Publishers wait once the journal has written more bytes than this since it was opened.
}

// notePace decides before each copy whether the janitor is behind. It is behind if both the size of the packs and their excess have grown
// by behindFiles files since the packs left their bound.
func (s *Store) notePace(packs []pack.Info, slack int64) {
	p := &s.pace
	var size int64
	for _, f := range packs {
		size += f.Size
	}
	excess := pack.Excess(packs, slack)
	if excess <= 0 || !p.beyond {
		p.size, p.excess = size, max(excess, 0)
	}
	p.beyond = excess > 0
	p.size, p.excess = min(p.size, size), min(p.excess, max(excess, 0))
	margin := behindFiles * s.o.JournalFileSize
	behind := size > p.size+margin && excess > p.excess+margin
	if behind && !p.behind {
		p.allowed = s.j.Metrics().Bytes
	}
	p.behind = behind
}

// pacePublishers blocks or unblocks the publishers after the janitor has copied a further number of bytes.
func (s *Store) pacePublishers(copied int64) {
	p := &s.pace
	if !p.behind {
		return
	}
	p.allowed += uint64(copied / 2)
	if s.j.Metrics().Bytes <= p.allowed {
		p.release()
	} else if p.hold.Load() == nil {
		p.hold.Store(new(make(chan struct{})))
	}
}

// release unblocks the publishers. They are blocked only while a pack is being written, so a janitor that cannot work blocks nobody.
func (p *pace) release() {
	if hold := p.hold.Swap(nil); hold != nil {
		close(*hold)
	}
}
