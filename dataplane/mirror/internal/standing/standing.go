// Package standing has the state that decides whether a copy of a queue is trusted (docs/design/mirroring.md, The states
// of a copy). It is a package of its own so that only the methods of [State] can change that state.
package standing

// Link says whether a copy receives the master's operations. A copy's baseline is the position in the queue from which it receives all of
// them.
type Link uint8

const (
	// Detached means that the copy was just opened, or has stopped following because of its disk.
	Detached Link = iota
	// Waiting means that the copy is in a ring but has no baseline, and so misses removals.
	Waiting
	// Following means that the copy applies every operation from its baseline on, or is the master.
	Following
)

// String implements fmt.Stringer.
func (l Link) String() string { return [...]string{"detached", "waiting", "following"}[l] }

// Content says what a copy's disk has lost.
type Content uint8

const (
	// Intact means that the disk has lost nothing.
	Intact Content = iota
	// KnownGaps means that the disk has lost messages, and the store knows the position of each.
	KnownGaps
	// WrittenOff means that the copy was KnownGaps, and has counted the missing messages as lost for the queue.
	WrittenOff
	// UnknownGaps means that messages may be missing at unknown positions, and that removed ones may be back.
	UnknownGaps
	// Foreign means that the content is not the queue's, or was lost as a whole.
	Foreign
)

// String implements fmt.Stringer.
func (c Content) String() string {
	return [...]string{"intact", "known gaps", "written off", "unknown gaps", "foreign"}[c]
}

// Extent says how far a copy's history reaches.
type Extent uint8

const (
	// Current means that the store is the one on which the node last ran.
	Current Extent = iota
	// Outdated means that the node has run on another store since, so the copy may lack any later change.
	Outdated
	// Partial means that the copy's synchronisation was cut short, but it has every confirmed message. It is in the queue's reserve: the
	// queue has confirmed nothing since the copy left.
	Partial
)

// String implements fmt.Stringer.
func (e Extent) String() string { return [...]string{"current", "outdated", "partial"}[e] }

// State is the state of one copy. The zero value is that of an intact store that was just opened.
type State struct {
	link    Link
	content Content
	extent  Extent
}

// Disk is what is known of a store when it is opened.
type Disk struct {
	Damaged          bool // the store has lost something
	UnknownPositions bool // the store does not know the positions of all that it has lost
	Outdated         bool // the node has run on another store since
}

// Open returns the state of a copy whose store was just opened.
func Open(disk Disk) (s State) {
	switch {
	case disk.UnknownPositions:
		s.content = UnknownGaps
	case disk.Damaged:
		s.content = KnownGaps
	}
	if disk.Outdated {
		s.extent = Outdated
	}
	return s
}

// Link returns whether the copy receives the master's operations.
func (s State) Link() Link { return s.link }

// Content returns what the copy's disk has lost.
func (s State) Content() Content { return s.content }

// Extent returns how far the copy's history reaches.
func (s State) Extent() Extent { return s.extent }

// IsFollowing reports whether the copy applies every operation.
func (s State) IsFollowing() bool { return s.link == Following }

// IsTrusted reports whether the disk has everything that the copy stored, except messages that are written off.
func (s State) IsTrusted() bool {
	accounted := s.content == Intact || s.content == WrittenOff
	return accounted && s.extent != Outdated
}

// KnowsAllGaps reports whether the copy knows the position of every message that its disk has lost.
func (s State) KnowsAllGaps() bool { return s.content != UnknownGaps && s.content != Foreign }

// Follow is called when a copy gets a baseline, becomes master, or is a first member of a new queue. Messages that its disk has lost are
// then either counted as lost, or will be sent by the master.
func (s *State) Follow() { *s = State{link: Following} }

// AwaitBaseline is called when a copy joins a ring without following it, or has missed operations. The queue may confirm messages from now
// on, so a Partial copy no longer has every confirmed message.
func (s *State) AwaitBaseline() {
	s.link = Waiting
	if s.extent == Partial {
		s.extent = Current
	}
}

// Detach is called for a KnownGaps mirror that the metadata no longer count as synchronised. It has missed no operation so far.
func (s *State) Detach() { s.link = Detached }

// MarkDamaged is called when the store reports the positions of lost messages.
func (s *State) MarkDamaged() {
	if s.KnowsAllGaps() {
		s.content = KnownGaps
	}
}

// WriteOff is called for a KnownGaps copy when no better copy of its queue exists.
func (s *State) WriteOff() {
	if s.content == KnownGaps {
		s.content = WrittenOff
	}
}

// MarkForeign is called when a copy gets an operation that breaks the protocol, or is named master and finds no store.
func (s *State) MarkForeign() {
	s.content = Foreign
	if s.link == Following {
		s.link = Waiting
	}
}

// AcceptAsReserve is called for an unsynchronised copy in the reserve of a queue that is down, so that it may continue the queue.
func (s *State) AcceptAsReserve() {
	if s.link == Detached && s.extent == Current {
		s.extent = Partial
	}
}
