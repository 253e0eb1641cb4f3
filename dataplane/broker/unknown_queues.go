package broker

import (
	"errors"
	"slices"
	"time"

	"warren/dataplane/mirror"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/store"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// deleteDestroyed deletes those of the unknown queues on disk that an operator has deleted for good, and returns the others.
func (inc *incarnation) deleteDestroyed(unknown []backingqueue.ID) (others []backingqueue.ID) {
	var destroyed []uint64
	inc.node.meta.View(func(s *state.State) { destroyed = slices.Sorted(slices.Values(s.DestroyedQueues())) })
	for _, id := range unknown {
		if _, found := slices.BinarySearch(destroyed, uint64(id)); !found {
			others = append(others, id)
		} else if err := inc.node.storage.Store().Discard(id); err != nil {
			inc.log.Error("could not delete the copy of a queue that was deleted for good", "queue", id, "error", err)
		}
	}
	return others
}

// removeOrphanedCopy treats a copy that was not open when its queue was deleted like one that the node finds at its start: the copy is
// quarantined, unless the queue was deleted for good. It does not wait.
func (inc *incarnation) removeOrphanedCopy(id backingqueue.ID) {
	inc.tasks.Go(func() {
		if len(inc.deleteDestroyed([]backingqueue.ID{id})) > 0 {
			inc.retryQuarantine(id)
		}
	})
}

// quarantineUnknownQueue sets aside the messages of a queue that is on disk but not in the metadata. They are not deleted, because a lost
// metadata store must not destroy messages (storage.md, recovery). The node's start does not wait while a backlog is copied, unless a new
// queue might get the same ID. It never waits for room on the disk.
func (inc *incarnation) quarantineUnknownQueue(id backingqueue.ID) {
	messages := inc.node.storage.Store()
	// A queue's ID comes from the Raft index of its declaration, so an ID above the loaded index may yet be given to a new queue.
	mayBeReused := uint64(id) > inc.loadedIndex.Load()
	if mayBeReused || !messages.HasBacklog(id) {
		path, err := messages.SetAsideContext(inc.ctx, id, store.Label{Why: mirror.WhyDeleted})
		if inc.logQuarantine(id, path, err) {
			return
		}
	}
	inc.tasks.Go(func() { inc.retryQuarantine(id) })
}

// retryQuarantine retries until the queue is quarantined or appears in the metadata, or the node's incarnation ends.
func (inc *incarnation) retryQuarantine(id backingqueue.ID) {
	backoff := retry.Backoff{First: time.Second, Max: time.Minute}
	for inc.ctx.Err() == nil && !inc.knowsQueue(id) {
		path, err := inc.node.storage.Store().SetDeletedAside(inc.ctx, id, store.Label{Why: mirror.WhyDeleted})
		if inc.logQuarantine(id, path, err) {
			return
		}
		backoff.Wait(inc.ctx)
	}
}

func (inc *incarnation) knowsQueue(id backingqueue.ID) (known bool) {
	inc.node.meta.View(func(s *state.State) { _, known = s.QueueByID(uint64(id)) })
	return known
}

// logQuarantine logs the result of an attempt, and reports whether no further attempt is needed.
func (inc *incarnation) logQuarantine(id backingqueue.ID, path string, err error) (done bool) {
	switch {
	case err == nil:
		inc.queueLog.Warn("messages of a deleted queue set aside for seven days", "queue", id, "path", path)
	case errors.Is(err, backingqueue.ErrNotFound), inc.ctx.Err() != nil: // Nothing is left to set aside, or the next incarnation continues.
	default:
		inc.log.Error("could not set the messages of an unknown queue aside; trying again", "queue", id, "error", err)
		return false
	}
	return true
}
