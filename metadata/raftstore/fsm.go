package raftstore

import (
	"fmt"
	"hash/maphash"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"warren/metadata/base/rwlock"
	"warren/metadata/state"
)

// Subscriber is called with the changes of each command. at is when the leader appended the command, by the leader's clock; it is zero for
// a Reset.
type Subscriber func(index uint64, at time.Time, changes []state.Change)

// fsm is Raft's state machine. It holds the state, the lock that guards it, and the subscribers to its changes.
//
// Lock order: notify, then mu. notify is held during an apply and its callbacks, so that a subscriber sees every change once and in order.
// mu alone guards the state, so that callbacks may read it. Only the holder of notify changes the state, so the holder may read without mu.
type fsm struct {
	// mark is given an image of the state before a command that crosses a multiple of markEvery, so that the nodes can compare hashes of
	// their states at the same index (compare.go). It must not block.
	mark func(index uint64, image *state.Image)
	// restoring is called before a snapshot, which is on the disk, replaces the state.
	restoring func() error

	notify sync.Mutex
	subs   []Subscriber
	// waiting is the wait that the holder of notify is in, or nil (hang.go).
	waiting atomic.Pointer[wait]

	mu rwlock.Mutex
	st *state.State
	// made maps the hash of a route (a queue, exchange or binding) to the index of the entry that created it. A route that is not in made
	// came with the snapshot whose index is restored.
	made     map[uint64]uint64
	seed     maphash.Seed
	restored uint64

	lastRevocationIndex atomic.Uint64 // see Store.RightsChanged
	changed             atomic.Int64  // changes since the last snapshot
	progress            progress      // advances only after the subscribers, including the failure detector, have seen a command
}

func newFSM() *fsm {
	return &fsm{st: state.New(), made: map[uint64]uint64{}, seed: maphash.MakeSeed()}
}

// execute applies a command to the state; notify is held. A lengthy command is applied to a clone that then replaces the state. Otherwise
// the goroutines that read from other nodes would block on the state's lock, and delay heartbeats.
func (f *fsm) execute(l *raft.Log) (r state.Result, changes []state.Change) {
	if at := l.Index - l.Index%markEvery; f.st.Index() < at && f.mark != nil {
		f.mark(at, f.st.Image())
	}
	if !f.st.IsSlowToApply(l.Data) {
		f.lockState()
		defer f.mu.Unlock()
		r, changes = f.st.Apply(l.Index, l.Data)
		f.noteIndexes(l.Index, changes)
		return r, changes
	}
	next := f.st.Clone()
	r, changes = next.Apply(l.Index, l.Data)
	f.lockState()
	defer f.mu.Unlock()
	f.st = next
	f.noteIndexes(l.Index, changes)
	return r, changes
}

// lockState waits for the readers of the state, and takes mu. notify is held.
func (f *fsm) lockState() { f.await(0, f.mu.Lock) }

// publish tells all subscribers of changes that concern the given number of objects. notify is held.
func (f *fsm) publish(index uint64, at time.Time, changes []state.Change, objects int) {
	f.await(objects, func() {
		for _, fn := range f.subs {
			fn(index, at, changes)
		}
	})
}

// noteIndexes records that the entry at index has created or removed routes, or may have revoked permissions, for CreationIndex and RightsChanged.
// mu is held, so that a reader that sees the change also sees its index.
func (f *fsm) noteIndexes(index uint64, changes []state.Change) {
	for _, c := range changes {
		switch route, removed, ok := c.Route(); {
		case ok && !removed:
			f.made[maphash.Comparable(f.seed, route)] = index
		case ok && f.made[maphash.Comparable(f.seed, route)] != index: // the same entry may have created the route again
			delete(f.made, maphash.Comparable(f.seed, route))
		}
	}
	if slices.ContainsFunc(changes, func(c state.Change) bool { return c.Kind == state.UsersChanged || c.Kind == state.VhostDeleted }) {
		f.lastRevocationIndex.Store(index)
	}
}

// CreationIndex returns an index that a node must have applied to know an existing route. That is the index of the entry that created the route,
// or of this node's snapshot if the route is older than the snapshot.
func (s *Store) CreationIndex(route state.Route) uint64 {
	s.fsm.mu.RLock()
	defer s.fsm.mu.RUnlock()
	return max(s.fsm.made[maphash.Comparable(s.fsm.seed, route)], s.fsm.restored)
}

// RightsChanged returns the index of the newest command applied here that may have revoked a permission.
func (s *Store) RightsChanged() uint64 { return s.fsm.lastRevocationIndex.Load() }

// Apply implements raft.FSM; the value is a state.Result.
func (f *fsm) Apply(l *raft.Log) any {
	f.notify.Lock()
	defer f.notify.Unlock()
	r, changes := f.execute(l)
	f.changed.Add(int64(len(changes)))
	if len(changes) > 0 {
		f.publish(l.Index, entryTime(l), changes, len(changes))
	}
	f.progress.advance(l.Index)
	return r
}

// Snapshot implements raft.FSM.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	f.changed.Store(0)
	return &fsmSnapshot{f.st.Image()}, nil
}

// Restore implements raft.FSM.
func (f *fsm) Restore(r io.ReadCloser) error {
	defer r.Close()
	data, err := io.ReadAll(r)
	if err != nil {
		return fmt.Errorf("read metadata snapshot: %w", err)
	}
	st, err := state.Load(data)
	if err != nil {
		return fmt.Errorf("restore metadata: %w", err)
	}
	if f.restoring != nil {
		if err := f.restoring(); err != nil {
			return fmt.Errorf("fit the metadata log to its snapshot: %w", err)
		}
	}
	f.notify.Lock()
	defer f.notify.Unlock()
	f.lockState()
	f.st = st
	f.made, f.restored = map[uint64]uint64{}, st.Index()
	f.lastRevocationIndex.Store(st.Index())
	f.mu.Unlock()
	f.publish(st.Index(), time.Time{}, []state.Change{{Kind: state.Reset}}, st.RouteCount())
	f.progress.advance(st.Index())
	return nil
}

func (f *fsm) view(fn func(*state.State)) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	fn(f.st)
}

// viewBetweenCommands implements Store.ViewBetweenCommands.
func (f *fsm) viewBetweenCommands(fn func(*state.State)) {
	f.notify.Lock()
	defer f.notify.Unlock()
	f.await(f.st.RouteCount(), func() { fn(f.st) })
}

// subscribe adds a subscriber and calls it with a Reset, before any further command is applied.
func (f *fsm) subscribe(fn Subscriber) {
	f.notify.Lock()
	defer f.notify.Unlock()
	f.subs = append(f.subs, fn)
	var index uint64
	f.view(func(s *state.State) { index = s.Index() })
	fn(index, time.Time{}, []state.Change{{Kind: state.Reset}})
}

type fsmSnapshot struct{ image *state.Image }

// Persist implements raft.FSMSnapshot.
func (s *fsmSnapshot) Persist(w raft.SnapshotSink) error {
	data, err := s.image.Encode()
	if err == nil {
		_, err = w.Write(data)
	}
	if err != nil {
		if cerr := w.Cancel(); cerr != nil {
			return fmt.Errorf("write metadata snapshot: %w (and cancel: %w)", err, cerr)
		}
		return fmt.Errorf("write metadata snapshot: %w", err)
	}
	return w.Close()
}

// Release implements raft.FSMSnapshot.
func (s *fsmSnapshot) Release() {}
