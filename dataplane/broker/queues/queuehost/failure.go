package queuehost

import (
	"errors"
	"fmt"
	"time"

	"warren/dataplane/broker/queues/mastership"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/retry"
)

// A copy that has failed is opened again after a pause. The pause grows from repairMin to repairMax with each failure, and starts
// again at repairMin once the copy has worked for repairMax.
const (
	repairMin = 100 * time.Millisecond
	repairMax = 5 * time.Minute
	// repairMaxOnFullDisk is the longest pause of a copy that failed because the disk is full. It is short because publishers on all nodes may be
	// waiting for the messages that the copy has to remove.
	repairMaxOnFullDisk = time.Second
)

// failure handles a copy of a queue that cannot be read or written, or has met an impossible state. The copy closes its store and leaves
// the queue's view, so that an intact copy is master. It then rejoins like any mirror, and is sent the messages
// that it lacks. Other queues are not affected. A queue's only copy is simply opened again.
type failure struct {
	c     *queueCopy
	again time.Time // when the last pause ended, or will end
	pause time.Duration

	// deleted says that the queue is deleted, so the repair only has to delete the copy's store.
	deleted bool
}

// check reports whether err is nil. Otherwise it closes the copy for repair, after which c.replica is nil. If the node's whole store has
// failed, it ends the node's incarnation instead.
func (c *queueCopy) check(err error) bool {
	if err == nil {
		return true
	}
	err = fmt.Errorf("copy of queue '%s' in vhost '%s' failed: %w", c.q.Name, c.q.Vhost, err)
	if errors.Is(err, backingqueue.ErrFatal) { // the node's store has failed as a whole
		c.failed = true
		c.host.cfg.Fail(err)
		return false
	}
	c.failure.begin(err)
	return false
}

// begin closes a copy that has failed, asks the metadata to take it out of the view, and schedules its repair.
func (f *failure) begin(err error) {
	c, now := f.c, time.Now()
	f.pause = (retry.Backoff{Max: repairMax}).After(f.pause)
	if f.pause == 0 || now.Sub(f.again) > repairMax {
		f.pause = repairMin
	}
	if errors.Is(err, backingqueue.ErrFull) {
		f.pause = min(f.pause, repairMaxOnFullDisk)
	}
	f.again = now.Add(f.pause)
	c.log.Error("this node's copy of the queue has failed; it leaves the queue and is repaired", "error", err, "again_in", f.pause)
	c.entry.stop()
	c.host.wakeTimers.Set(c, 0)
	c.wakeAt = 0
	c.master.Store(false)
	if err := c.closeStore(); err != nil {
		c.log.Warn("could not close a copy that has failed", "error", err)
	}
	f.leave()
	c.after(taskRepair, f.pause, f.repair)
}

// repair opens the copy again, according to the queue's newest record. While that record still has the copy in a view with other copies,
// repair repeats the request to leave instead.
func (f *failure) repair() error {
	c := f.c
	if f.leave() {
		c.after(taskRepair, time.Second, f.repair)
		return nil
	}
	if f.deleted {
		return c.deleted()
	}
	return c.assign(c.q)
}

// leave proposes the change of the view that the repair has to wait for, and reports whether there is one.
func (f *failure) leave() (waits bool) {
	cmd := mastership.LeaveView(f.c.q, f.c.host.cfg.Self)
	if cmd == nil || f.deleted {
		return false
	}
	f.c.submitOrWarn("could not remove a failed copy from the view", cmd)
	return true
}
