// Package standing has the state that decides whether a copy of a queue is trusted (docs/design/mirroring.md, The states
// of a copy). It is a package of its own so that only the methods of [Standing] can change that state.
package standing

// Link says whether a copy receives the master's operations.
type Link uint8

const (
	// Detached: the copy was opened, or has stopped following because of its disk.
	Detached Link = iota
	// Waiting: the copy is in a ring without a baseline, and misses removals.
	Waiting
	// Following: the copy applies every operation from its baseline on, or is the master.
	Following
)

// String implements fmt.Stringer.
func (l Link) String() string { return [...]string{"detached", "waiting", "following"}[l] }

// Content says what a copy's disk has lost.
type Content uint8

const (
	// Sound: the disk has lost nothing.
	Sound Content = iota
	// Holed: the store can name every message that it has lost.
	Holed
	// WrittenOff: the copy has counted those messages as lost for the queue.
	WrittenOff
	// Unsure: messages may be missing that the store cannot name, and removed ones may be back.
	Unsure
	// Foreign: the content is not the queue's, or was lost as a whole.
	Foreign
)

// String implements fmt.Stringer.
func (c Content) String() string {
	return [...]string{"sound", "holed", "written off", "unsure", "foreign"}[c]
}

// Extent says how far a copy's history reaches.
type Extent uint8

const (
	// Current: the store is the one on which the node last ran.
	Current Extent = iota
	// Outdated: the node has run on another store since, so the copy may lack anything that came later.
	Outdated
	// Partial: the copy's synchronisation was cut short, but it is in the reserve and so has every confirmed message.
	Partial
)

// String implements fmt.Stringer.
func (e Extent) String() string { return [...]string{"current", "outdated", "partial"}[e] }

// Standing is the state of one copy. The zero value is that of a sound store that was just opened.
type Standing struct {
	link    Link
	content Content
	extent  Extent
}

// Disk is what is known of a store when it is opened.
type Disk struct {
	Damaged  bool // it has lost something
	Unnamed  bool // it cannot name all that it has lost
	Outdated bool // the node has run on another store since
}

// Open returns the state of a copy whose store was just opened.
func Open(disk Disk) (s Standing) {
	switch {
	case disk.Unnamed:
		s.content = Unsure
	case disk.Damaged:
		s.content = Holed
	}
	if disk.Outdated {
		s.extent = Outdated
	}
	return s
}

// Link returns whether the copy receives the master's operations.
func (s Standing) Link() Link { return s.link }

// Content returns what the copy's disk has lost.
func (s Standing) Content() Content { return s.content }

// Extent returns how far the copy's history reaches.
func (s Standing) Extent() Extent { return s.extent }

// Follows tells whether the copy applies every operation.
func (s Standing) Follows() bool { return s.link == Following }

// Trusted tells whether the disk has everything that the copy stored, except what it has written off.
func (s Standing) Trusted() bool {
	accounted := s.content == Sound || s.content == WrittenOff
	return accounted && s.extent != Outdated
}

// NamesItsHoles tells whether the copy can name every message that its disk has lost.
func (s Standing) NamesItsHoles() bool { return s.content != Unsure && s.content != Foreign }

// Follow is for a copy that gets a baseline, begins a term, or is a first member of a new queue. What its disk has lost
// is then either counted, or the master's to send.
func (s *Standing) Follow() { *s = Standing{link: Following} }

// AwaitBaseline is for a copy that joins a ring without following it, or has missed operations. The queue may confirm
// messages from here on, so a partial copy is an unsynchronised one again.
func (s *Standing) AwaitBaseline() {
	s.link = Waiting
	if s.extent == Partial {
		s.extent = Current
	}
}

// Detach is for a holed mirror on which the queue's record no longer counts. It has missed no operation so far.
func (s *Standing) Detach() { s.link = Detached }

// Damage is for a store that reports lost messages by their positions.
func (s *Standing) Damage() {
	if s.NamesItsHoles() {
		s.content = Holed
	}
}

// WriteOff is for a holed copy that is the last one to vouch for its queue.
func (s *Standing) WriteOff() {
	if s.content == Holed {
		s.content = WrittenOff
	}
}

// Disown is for a copy that gets an operation which breaks the protocol, and for a named master that finds no store.
func (s *Standing) Disown() {
	s.content = Foreign
	if s.link == Following {
		s.link = Waiting
	}
}

// StandForReserve is for an unsynchronised copy in the reserve of a queue that is down.
func (s *Standing) StandForReserve() {
	if s.link == Detached && s.extent == Current {
		s.extent = Partial
	}
}
