package memstore

import (
	"fmt"
	"iter"
	"slices"
	"sync"

	"warren/dataplane/storage/backingqueue"
)

// Store is an in-memory model of a backingqueue.Store, for tests. A change becomes durable only when the test calls Flush, FlushQueue or
// FlushOne. They call Options.OnDurable on the test's own goroutine, so that a simulation with one seed always runs the same way. Tests
// that need no such control can call StartAutoFlush.
type Store struct {
	mu     sync.Mutex
	queues map[backingqueue.ID]*memQueue
	closed bool
	full   bool
	auto   chan struct{} // wakes the goroutine of StartAutoFlush; nil if the test flushes
	done   chan struct{}
}

// memQueue is one queue of a Store. cur is the state that its owner sees, and dur the state that a crash would leave. pending holds the
// changes that lead from dur to cur. Changes are numbered by LSN (log sequence number), and the watermark, durable, is the LSN of the last
// change in dur.
type memQueue struct {
	store   *Store
	id      backingqueue.ID
	opts    backingqueue.Options
	open    *memHandle // nil if the queue is not open
	cur     *memState
	dur     *memState
	pending []change // in order; pending[i] has LSN durable+1+i
	durable backingqueue.LSN
	synced  backingqueue.LSN // the LSN up to which Sync was requested
	exists  bool             // the queue has survived a Close or a Crash, so Open reports it as found
	damaged string           // the damage that the next Open reports
	rotten  map[uint64]bool  // positions that Get will find damaged
}

// memHandle is an open queue, as Open returns it. Close, Delete and Crash invalidate it, while its memQueue may live on.
type memHandle struct {
	q      *memQueue
	closed bool
}

// New returns an empty model in which durability advances only by Flush, FlushQueue and FlushOne.
func New() *Store {
	return &Store{queues: map[backingqueue.ID]*memQueue{}}
}

// StartAutoFlush starts a goroutine that makes changes durable as soon as Sync was called, and calls OnDurable from there, as a
// real store does. Call it once, before the first Open; Close ends the goroutine and waits for it.
func (m *Store) StartAutoFlush() *Store {
	m.auto, m.done = make(chan struct{}, 1), make(chan struct{})
	go func() {
		defer close(m.done)
		for range m.auto {
			m.flush(func(q *memQueue) backingqueue.LSN { return q.synced })
		}
	}()
	return m
}

// Flush makes every change of every queue durable, synced or not, in ascending order of ID, and calls OnDurable of each
// queue whose watermark moved.
func (m *Store) Flush() {
	m.flush(func(q *memQueue) backingqueue.LSN { return q.last() })
}

// FlushQueue makes every change of one queue durable. It reports whether its watermark moved.
func (m *Store) FlushQueue(id backingqueue.ID) bool {
	return m.flush(func(q *memQueue) backingqueue.LSN {
		if q.id != id {
			return 0
		}
		return q.last()
	})
}

// FlushOne makes the oldest pending change of one queue durable. It reports whether there was one.
func (m *Store) FlushOne(id backingqueue.ID) bool {
	return m.flush(func(q *memQueue) backingqueue.LSN {
		if q.id != id {
			return 0
		}
		return min(q.durable+1, q.last())
	})
}

// FlushSynced makes only those changes durable for which Sync was called. It reports whether a watermark moved.
func (m *Store) FlushSynced() bool {
	return m.flush(func(q *memQueue) backingqueue.LSN { return q.synced })
}

// SyncPending returns the queues, ascending, that have called Sync for changes that are not durable yet.
func (m *Store) SyncPending() []backingqueue.ID {
	m.mu.Lock()
	defer m.mu.Unlock()
	var ids []backingqueue.ID
	for _, q := range m.sorted() {
		if q.synced > q.durable {
			ids = append(ids, q.id)
		}
	}
	return ids
}

// flush makes each queue durable up to the LSN that upTo returns for it, and calls OnDurable after releasing the lock. It reports whether
// any watermark has moved.
func (m *Store) flush(upTo func(*memQueue) backingqueue.LSN) bool {
	type call struct {
		f func(backingqueue.LSN)
		l backingqueue.LSN
	}
	var calls []call
	moved := false
	m.mu.Lock()
	for _, q := range m.sorted() {
		if !q.flushTo(upTo(q)) {
			continue
		}
		moved = true
		if q.opts.OnDurable != nil && q.open != nil {
			calls = append(calls, call{q.opts.OnDurable, q.durable})
		}
	}
	m.mu.Unlock()
	for _, c := range calls {
		c.f(c.l)
	}
	return moved
}

func (m *Store) sorted() []*memQueue {
	qs := make([]*memQueue, 0, len(m.queues))
	for _, q := range m.queues {
		qs = append(qs, q)
	}
	slices.SortFunc(qs, func(a, b *memQueue) int {
		if a.id < b.id {
			return -1
		}
		return 1
	})
	return qs
}

// SetFull sets whether the simulated disk is full, so that it refuses persistent messages.
func (m *Store) SetFull(full bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.full = full
}

// Crash simulates a power failure. Every queue falls back to its durable state, without transient messages, and transient queues vanish.
// All open handles return ErrClosed from now on. The store itself stays usable, and Open recovers a queue.
func (m *Store) Crash() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for id, q := range m.queues {
		if q.open != nil {
			q.open.closed, q.open = true, nil
		}
		if !q.recover() {
			delete(m.queues, id)
		}
	}
}

// CrashedAt returns what a power failure now would leave if the queue were durable up to lsn (at least its watermark, at
// most Last), and every other queue up to its own watermark. The Store itself does not change.
func (m *Store) CrashedAt(id backingqueue.ID, lsn backingqueue.LSN) *Store {
	m.mu.Lock()
	defer m.mu.Unlock()
	c := New()
	for _, q := range m.queues {
		n := &memQueue{
			store: c, id: q.id, opts: q.opts, dur: q.dur.clone(), pending: q.pending, durable: q.durable,
			exists: q.exists, damaged: q.damaged,
		}
		if q.id == id {
			n.flushTo(lsn)
		}
		if n.recover() {
			c.queues[q.id] = n
		}
	}
	return c
}

// Damage simulates the loss of the messages in the ranges from the disk. The queue must not be open, and the next Open reports the damage.
func (m *Store) Damage(id backingqueue.ID, rs ...backingqueue.Range) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	q := m.queues[id]
	if q == nil || q.open != nil {
		return fmt.Errorf("damage queue %d: %w", id, backingqueue.ErrNotFound)
	}
	for _, r := range rs {
		q.dur.lose(r)
	}
	q.cur = q.dur.clone()
	q.damaged = fmt.Sprintf("messages at %v were lost", rs)
	return nil
}

// OnDisk yields the durable entries of a queue, ascending.
func (m *Store) OnDisk(id backingqueue.ID) iter.Seq[backingqueue.Entry] {
	return func(yield func(backingqueue.Entry) bool) {
		m.mu.Lock()
		var entries []backingqueue.Entry
		if q := m.queues[id]; q != nil {
			for _, seq := range q.dur.seqs {
				entries = append(entries, q.dur.entries[seq])
			}
		}
		m.mu.Unlock()
		for _, e := range entries {
			if !yield(e) {
				return
			}
		}
	}
}

// Corrupt damages the message at seq of an open queue. The next Get of that message detects the damage.
func (m *Store) Corrupt(id backingqueue.ID, seq uint64) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	q := m.queues[id]
	if q == nil || q.open == nil {
		return fmt.Errorf("damage queue %d: %w", id, backingqueue.ErrNotFound)
	}
	if q.rotten == nil {
		q.rotten = map[uint64]bool{}
	}
	q.rotten[seq] = true
	return nil
}

// Open implements backingqueue.Store.
func (m *Store) Open(id backingqueue.ID, o backingqueue.Options) (backingqueue.Queue, backingqueue.Recovery, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return nil, backingqueue.Recovery{}, fmt.Errorf("open queue %d: %w", id, backingqueue.ErrClosed)
	}
	q := m.queues[id]
	if q != nil && q.open != nil {
		return nil, backingqueue.Recovery{}, fmt.Errorf("open queue %d: %w", id, backingqueue.ErrOpen)
	}
	if q == nil {
		q = &memQueue{store: m, id: id, cur: newMemState(), dur: newMemState()}
		m.queues[id] = q
	}
	rec := backingqueue.Recovery{
		Found: q.exists, Damaged: q.damaged != "" || len(q.dur.lost) > 0, Detail: q.damaged, Lost: uint64(len(q.dur.lost)),
	}
	q.damaged = ""
	q.opts = o
	q.open = &memHandle{q: q}
	return q.open, rec, nil
}

// IDs implements backingqueue.Store.
func (m *Store) IDs() []backingqueue.ID {
	m.mu.Lock()
	defer m.mu.Unlock()
	ids := []backingqueue.ID{}
	for _, q := range m.sorted() {
		if q.exists || (q.open != nil && q.opts.Durable) {
			ids = append(ids, q.id)
		}
	}
	return ids
}

// SetAside implements backingqueue.Store; the model forgets the queue.
func (m *Store) SetAside(id backingqueue.ID) (string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	q := m.queues[id]
	switch {
	case q == nil:
		return "", fmt.Errorf("set queue %d aside: %w", id, backingqueue.ErrNotFound)
	case q.open != nil:
		return "", fmt.Errorf("set queue %d aside: %w", id, backingqueue.ErrOpen)
	}
	delete(m.queues, id)
	return fmt.Sprintf("memory:aside/%d", id), nil
}

// Close implements backingqueue.Store.
func (m *Store) Close() error {
	m.mu.Lock()
	if m.closed {
		m.mu.Unlock()
		return nil
	}
	m.closed = true
	for _, q := range m.queues {
		if q.open != nil {
			q.close()
		}
	}
	m.mu.Unlock()
	if m.auto != nil {
		close(m.auto)
		<-m.done
	}
	return nil
}

func (q *memQueue) last() backingqueue.LSN { return q.durable + backingqueue.LSN(len(q.pending)) }

// flushTo applies pending changes up to l to the durable state; it reports whether the watermark moved.
func (q *memQueue) flushTo(l backingqueue.LSN) bool {
	if l <= q.durable || len(q.pending) == 0 {
		return false
	}
	n := min(int(l-q.durable), len(q.pending))
	for _, c := range q.pending[:n] {
		q.dur.apply(c)
		q.opts.Durable = q.opts.Durable || c.kind == changeDurable
	}
	q.pending = q.pending[n:]
	q.durable += backingqueue.LSN(n)
	return true
}

// recover resets the queue to what a restart would find: its durable state without transient messages. It returns false for a transient
// queue, of which nothing is left.
func (q *memQueue) recover() bool {
	if !q.opts.Durable {
		return false
	}
	q.exists = true
	q.dur.dropTransient()
	q.cur = q.dur.clone()
	q.pending, q.durable, q.synced = nil, 0, 0
	return true
}

// close makes all changes durable, ends the open handle, and leaves what a restart would find.
func (q *memQueue) close() {
	q.flushTo(q.last())
	q.open.closed, q.open = true, nil
	if !q.recover() {
		delete(q.store.queues, q.id)
	}
}
