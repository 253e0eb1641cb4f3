package queuehost

import (
	"time"

	"warren/metadata/state"
)

// This file has the agenda, which holds what a copy does later: after a wait, or when the metadata have answered a proposal. One rule
// guards against late callbacks: the step of a task runs in the copy's actor, and only if the task was neither cancelled nor replaced.
//
// Only what a copy has several of at once stays outside: the timers of transfers.go and batches.go, and the proposals of the replica
// (env.Propose). Host.wakeTimers does too, because it follows the cluster's clock.

// task names an item of the agenda. A copy has at most one of each, and a new one replaces the earlier.
type task uint8

const (
	taskRepair          task = iota // open a copy that has failed; the copy is closed while this task is pending
	taskRecover                     // continue a queue that is down, or report why this copy cannot
	taskFallback                    // promote this unsynchronised copy, since no complete one has returned
	taskReadmit                     // get a place as a holder in a queue that has dropped this copy
	taskReviewPlacement             // check whether the policy wants the master on another node
	taskHandover                    // check the timeouts of a handover
	taskMoveTimeout                 // cancel a move that the metadata have not committed
	taskFullDiskPause               // allow another attempt to move the master away from a full disk
	taskSecondCopy                  // end the wait of confirms for a second copy
	taskStandIn                     // get a stand-in for a mirror that is away
	taskDismissReserve              // end the queue's reserve
	taskNotePurge                   // record a purge for the copies that are away
	taskDatePurge                   // record the time of a purge for backups
	taskRecordConsumer              // record that an auto-delete queue has had a consumer
	taskSyncTick                    // run the timeouts of the synchronisations
	taskWriteBacklog                // write more of the messages that an altered queue has in memory
	taskLetters                     // send the dead letters again that their targets have not taken
)

// agenda holds the pending tasks of a copy. It is nil while it is empty, so that it costs an idle copy no memory.
type agenda map[task]*appointment

// appointment identifies one planning of a task. timer is nil unless the task waits for a time.
type appointment struct{ timer *time.Timer }

// expect puts a task on the agenda that waits for an event outside the actor. Any goroutine may call due once, with the task's step.
func (c *queueCopy) expect(t task) (due func(step)) {
	c.cancel(t)
	if c.agenda == nil {
		c.agenda = agenda{}
	}
	planned := &appointment{}
	c.agenda[t] = planned
	return func(f step) {
		c.do(func() error {
			if c.agenda[t] != planned {
				return nil
			}
			c.cancel(t)
			return f()
		})
	}
}

// after runs f after a wait.
func (c *queueCopy) after(t task, wait time.Duration, f step) {
	if due := c.expect(t); wait <= 0 {
		due(f)
	} else {
		c.agenda[t].timer = time.AfterFunc(wait, func() { due(f) })
	}
}

// propose submits a command, and passes the outcome to then. Cancelling the task does not withdraw the command.
func (c *queueCopy) propose(t task, cmd state.Command, then func(error)) {
	due := c.expect(t)
	c.submit(cmd, func(err error) { due(infallible(func() { then(err) })) })
}

// insist proposes a command, and again after a pause whenever retry returns true for the outcome.
func (c *queueCopy) insist(t task, cmd state.Command, pause time.Duration, retry func(error) bool) {
	c.propose(t, cmd, func(err error) {
		if retry(err) {
			c.after(t, pause, infallible(func() { c.insist(t, cmd, pause, retry) }))
		}
	})
}

// pending reports whether a task is on the agenda. A task leaves the agenda just before its step runs.
func (c *queueCopy) pending(t task) bool { return c.agenda[t] != nil }

// cancel takes a task off the agenda, if it is there.
func (c *queueCopy) cancel(t task) {
	if planned := c.agenda[t]; planned != nil && planned.timer != nil {
		planned.timer.Stop()
	}
	delete(c.agenda, t)
	if len(c.agenda) == 0 {
		c.agenda = nil
	}
}

// cancelAll empties the agenda of a copy that ends.
func (c *queueCopy) cancelAll() {
	for t := range c.agenda {
		c.cancel(t)
	}
}

// infallible makes a step of a function that cannot fail.
func infallible(f func()) step {
	return func() error {
		f()
		return nil
	}
}

// onlyWake is the step of a task whose work is done by EndBatch, which follows every step.
func onlyWake() error { return nil }
