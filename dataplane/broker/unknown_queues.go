package broker

import (
	"errors"
	"time"

	"warren/dataplane/mirror"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/store"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// setAside moves what an unknown queue left on disk out of the way: the metadata say that it does not exist, but a lost
// metadata store must not delete messages (storage.md, recovery).
// The start does not wait while a backlog is copied, unless a new queue might get the same ID. It never waits for room on the disk.
func (inc *incarnation) setAside(id backingqueue.ID) {
	messages := inc.node.storage.Store()
	mayBeReused := uint64(id) > inc.loaded.Load()
	if mayBeReused || !messages.HasBacklog(id) {
		path, err := messages.SetAsideContext(inc.ctx, id, store.Label{Why: mirror.WhyDeleted})
		if inc.logSetAside(id, path, err) {
			return
		}
	}
	inc.tasks.Go(func() { inc.keepSettingAside(id) })
}

// keepSettingAside tries until the queue is set aside, or the incarnation ends.
func (inc *incarnation) keepSettingAside(id backingqueue.ID) {
	backoff := retry.Backoff{First: time.Second, Max: time.Minute}
	for inc.ctx.Err() == nil && !inc.knowsQueue(id) {
		path, err := inc.node.storage.Store().SetDeletedAside(inc.ctx, id, store.Label{Why: mirror.WhyDeleted})
		if inc.logSetAside(id, path, err) {
			return
		}
		backoff.Wait(inc.ctx)
	}
}

func (inc *incarnation) knowsQueue(id backingqueue.ID) (known bool) {
	inc.node.meta.View(func(s *state.State) { _, known = s.QueueByID(uint64(id)) })
	return known
}

// logSetAside logs how an attempt has ended, and reports whether it was the last one.
func (inc *incarnation) logSetAside(id backingqueue.ID, path string, err error) (done bool) {
	switch {
	case err == nil:
		inc.queueLog.Warn("messages of a deleted queue set aside for seven days", "queue", id, "path", path)
	case errors.Is(err, backingqueue.ErrNotFound), inc.ctx.Err() != nil: // nothing is left, or the next incarnation goes on
	default:
		inc.log.Error("could not set the messages of an unknown queue aside; trying again", "queue", id, "error", err)
		return false
	}
	return true
}
