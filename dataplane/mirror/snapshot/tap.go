package snapshot

import (
	"bytes"
	"slices"
	"strings"

	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
)

// Tap wraps the store of a queue's copy. While a backup watches the queue, the tap keeps the messages that are removed before the backup
// has read them. Only the goroutine that owns the copy uses it.
type Tap struct {
	backingqueue.Queue
	complete func() bool
	watches  []*watch
	// removals reads the messages that are about to be removed. It is a separate cursor, because those messages lie behind the consumers'
	// position, and reading them would evict the consumers' read-ahead.
	removals backingqueue.Cursor
}

// NewTap wraps a store. complete reports whether the copy holds the whole queue and follows it.
func NewTap(q backingqueue.Queue, complete func() bool) *Tap {
	return &Tap{Queue: q, complete: complete, removals: q.Cursor()}
}

// watch holds the removed messages of one copy for one backup. Its fields are guarded by Sessions.mu.
type watch struct {
	sessions *Sessions
	tap      *Tap
	half     int // which half of the memory budget Sessions.Pool it uses: 1 if the queue passes messages on to others, else 0
	// Removed messages are kept if their positions are in [from, end). end is MaxPosition until Sessions.Mark sets the end of the backup.
	from, end  uint64
	served     Set // the backup has read these positions, so they are not kept
	kept       map[uint64]message.Message
	bytes      int    // memory in use
	runs       []*run // the kept messages that are in files
	indexed    int    // the part of bytes that the index of the runs takes
	lastRun    int    // index of the run in which a message was last found
	overflowed bool   // a message has found no room, so the backup needs another snapshot
	ended      bool   // the backup no longer needs the watch
	broken     bool   // the copy has stopped following the queue
	deleted    bool   // the watch broke because the copy was deleted
	removed    bool   // a message has left the queue since the watch began
}

// Remove implements backingqueue.Queue.
func (t *Tap) Remove(rs []backingqueue.Range) (backingqueue.LSN, error) {
	t.keepForWatches(rs)
	return t.Queue.Remove(rs)
}

// RemoveAndKeep implements backingqueue.Queue.
func (t *Tap) RemoveAndKeep(rs []backingqueue.Range, r backingqueue.Removal) (backingqueue.LSN, error) {
	t.keepForWatches(rs)
	return t.Queue.RemoveAndKeep(rs, r)
}

func (t *Tap) keepForWatches(rs []backingqueue.Range) {
	if len(t.watches) > 0 {
		t.watches = slices.DeleteFunc(t.watches, func(w *watch) bool { return !t.keep(w, rs) })
		if len(t.watches) == 0 {
			t.removals.Release()
		}
	}
}

// PublishedBy forwards the call to the store's index; see queue.OriginIndex.
func (t *Tap) PublishedBy(ref uint64, within backingqueue.Range) []backingqueue.Range {
	index, ok := t.Queue.(indexed)
	if !ok {
		return nil
	}
	return index.PublishedBy(ref, within)
}

// keep saves the messages that are about to be removed and that w needs, and reports whether w is still active. A message that finds no
// room, or cannot be read, is not kept. The backup then notices that it is missing.
func (t *Tap) keep(w *watch, rs []backingqueue.Range) bool {
	wanted, active := w.noteRemoval(rs)
	if !active {
		return false
	}
	for _, r := range wanted {
		for at, ok := t.Next(r.First); ok && at <= r.Last; at, ok = t.Next(at + 1) {
			if !w.hasRoom() {
				return true
			}
			if e, held, err := t.removals.Get(at); err == nil && held {
				w.add(at, detached(e.Message))
			}
		}
	}
	return true
}

// detached returns a copy of m that does not keep alive the frame or file buffer from which m was decoded. A very large message is not
// copied.
func detached(m message.Message) message.Message {
	if len(m.Body) < BlockBytes {
		m.Exchange, m.RoutingKey = strings.Clone(m.Exchange), strings.Clone(m.RoutingKey)
		m.Properties, m.Body = bytes.Clone(m.Properties), bytes.Clone(m.Body)
	}
	return m
}

// SetMeta implements backingqueue.Queue. A mirror that stops following its master first writes its meta, so the watches are broken off
// here.
func (t *Tap) SetMeta(meta []byte) (backingqueue.LSN, error) {
	if len(t.watches) > 0 && !t.complete() {
		t.stop(false)
	}
	return t.Queue.SetMeta(meta)
}

// Truncate implements backingqueue.Queue. A mirror truncates when it joins anew, which breaks the watches off.
func (t *Tap) Truncate(seq uint64) (backingqueue.LSN, error) {
	t.stop(false)
	return t.Queue.Truncate(seq)
}

// Close implements backingqueue.Queue.
func (t *Tap) Close() error {
	t.stop(false)
	return t.Queue.Close()
}

// Delete implements backingqueue.Queue.
func (t *Tap) Delete() error {
	t.NoteDeletion()
	return t.Queue.Delete()
}

// NoteDeletion breaks the watches off because the queue was deleted, whether or not the copy is kept.
func (t *Tap) NoteDeletion() { t.stop(true) }

// stop breaks off all watches, because the copy no longer follows the queue or has been deleted.
func (t *Tap) stop(deleted bool) {
	for _, w := range t.watches {
		w.sessions.mu.Lock()
		w.broken, w.deleted = true, deleted
		w.sessions.mu.Unlock()
	}
	t.watches = nil
	t.removals.Release()
}

// noteRemoval returns the positions among rs that the backup has yet to read.
func (w *watch) noteRemoval(rs []backingqueue.Range) (wanted Set, active bool) {
	w.sessions.mu.Lock()
	defer w.sessions.mu.Unlock()
	w.removed = true
	return Union(rs).Intersect(Between(w.from, w.end)).Without(w.served), !w.ended
}

// hasRoom reports whether another message may be kept, and spills to files if necessary. Once it has found no room, the watch has
// overflowed and keeps nothing more.
func (w *watch) hasRoom() bool {
	w.sessions.mu.Lock()
	defer w.sessions.mu.Unlock()
	for !w.overflowed && int64(w.sessions.kept[w.half]) >= w.sessions.Pool.Limit()/2 {
		before := w.sessions.kept[w.half]
		w.sessions.makeRoom(w.half)
		w.overflowed = w.sessions.kept[w.half] >= before
	}
	return !w.overflowed
}

// keptOverhead is the memory that a kept message takes beside its bytes.
const keptOverhead = 160

// add keeps a removed message in memory, unless the watch has ended.
func (w *watch) add(position uint64, m message.Message) {
	w.sessions.mu.Lock()
	defer w.sessions.mu.Unlock()
	if w.ended {
		return
	}
	if w.kept == nil {
		w.kept = map[uint64]message.Message{}
	}
	w.kept[position] = m
	w.charge(keptSize(&m))
}

// forget drops a message that is kept in memory. It is called with Sessions.mu held.
func (w *watch) forget(position uint64) {
	if m, ok := w.kept[position]; ok {
		w.charge(-keptSize(&m))
		delete(w.kept, position)
	}
}

func keptSize(m *message.Message) int { return keptOverhead + message.Size(m) }

// charge counts memory, or gives it back. It is called with Sessions.mu held, as release is.
func (w *watch) charge(bytes int) {
	w.bytes += bytes
	w.sessions.kept[w.half] += bytes
	if bytes > 0 {
		w.sessions.Pool.Add(int64(bytes))
	} else {
		w.sessions.Pool.Release(int64(-bytes))
	}
}

// release ends the watch, and frees its memory and its spilled messages.
func (w *watch) release() {
	w.charge(-w.bytes)
	w.freeRuns()
	w.kept, w.ended = nil, true
}
