package removed

import (
	"cmp"
	"maps"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
	"warren/metadata/base/clock"
)

const (
	// formatVersion is the version of all files in the directory.
	formatVersion = 1
	// A changed state is written at most every saveMillis, and an unchanged one every aliveMillis.
	saveMillis  = 5000
	aliveMillis = 60_000
)

// storedState is the content of the file STATE.
type storedState struct {
	Version int `msgpack:"v"`
	// Alive is the last time at which the node is known to have run. A crash ends the open periods there.
	Alive    clock.Even `msgpack:"a"`
	NodeGaps []nodeGap  `msgpack:"g"`
	// LastQueue is the highest ID of a queue that the node has had.
	LastQueue backingqueue.ID `msgpack:"l"`
	// Forgets are the orders that may still concern a note.
	Forgets []Forget `msgpack:"f"`

	// These fields are filled only in the file. WholeLives lists the queues whose one period is wholeLife.
	WholeLives *roaring64.Bitmap `msgpack:"w"`
	ToErase    []record.Key      `msgpack:"e"`
	Periods    []storedPeriods   `msgpack:"p"`
	QueueGaps  []queueGap        `msgpack:"q"`
}

type storedPeriods struct {
	Queue   backingqueue.ID `msgpack:"q"`
	Periods []period        `msgpack:"p"`
}

// readState reads STATE at a start.
func (s *Shelf) readState() {
	intact, _ := readLog(&s.stateFile, func(stored *storedState, _ extent) { s.state = *stored })
	if !intact {
		s.o.Log.Warn("the state of the removed messages is damaged, so searches will not vouch for earlier times", "file", s.stateFile.path)
	}
	for _, stored := range s.state.Periods {
		s.periods[stored.Queue] = stored.Periods
	}
	for _, g := range s.state.QueueGaps {
		s.gaps[shareID{g.Queue.ID, g.Gap.Causes&backingqueue.ByOperator != 0}] = g
	}
	for _, order := range s.state.Forgets {
		s.forgotten[order.Queue] = max(s.forgotten[order.Queue], order.Until)
		s.lastForget = order.Number
	}
	for _, key := range s.state.ToErase {
		s.toErase[key] = true
	}
	if s.state.WholeLives != nil {
		for _, id := range s.state.WholeLives.ToArray() {
			s.periods[backingqueue.ID(id)] = []period{wholeLife}
		}
	}
	s.state.Periods, s.state.QueueGaps, s.state.ToErase, s.state.WholeLives = nil, nil, nil, nil
}

// restorePeriods completes the periods at a start. queues are the copies that the store has found.
func (s *Shelf) restorePeriods(queues []backingqueue.ID) {
	for _, id := range queues {
		s.state.LastQueue = max(s.state.LastQueue, id)
		if s.periods[id] == nil && s.state.Version != 0 { // The copy is newer than STATE. Its period goes on only if the queue resumes from it.
			s.periods[id] = []period{{When: Interval{s.state.Alive, Forever}, Keep: wholeLife.Keep}}
		}
	}
	for _, periods := range s.periods {
		periods[len(periods)-1].interrupt(s.state.Alive)
	}
}

// saveIfChanged writes STATE if a period, a gap or an order has changed. The caller holds s.work.
func (s *Shelf) saveIfChanged() error {
	s.mu.Lock()
	if !s.changed {
		s.mu.Unlock()
		return nil
	}
	stored := s.state
	stored.NodeGaps, stored.QueueGaps = slices.Clone(stored.NodeGaps), slices.Collect(maps.Values(s.gaps))
	stored.ToErase, stored.WholeLives = slices.Collect(maps.Keys(s.toErase)), roaring64.New()
	for id, periods := range s.periods {
		if isWholeLife(periods) {
			stored.WholeLives.Add(uint64(id))
		} else {
			stored.Periods = append(stored.Periods, storedPeriods{id, slices.Clone(periods)})
		}
	}
	s.changed = false
	s.mu.Unlock()
	slices.SortFunc(stored.Periods, func(a, b storedPeriods) int { return cmp.Compare(a.Queue, b.Queue) })
	s.savedAt = s.now
	err := s.stateFile.replace(&stored)
	if err != nil {
		s.markChanged()
	}
	return err
}

func (s *Shelf) markChanged() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changed = true
}
