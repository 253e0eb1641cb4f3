package queuehost

import (
	"context"
	"sync"

	"warren/dataplane/base/tasks"
	"warren/metadata/state"
)

const (
	// maxBatch is the most commands that go into one entry of the Raft log.
	maxBatch = 256
	// batchesAtOnce is the most batches that a lane has in flight.
	batchesAtOnce = 4
	// backgroundProposalsAtOnce is the most background proposals (queueCopy.proposeInBackground) that are in flight.
	backgroundProposalsAtOnce = 64
)

// proposal is a command to the metadata about one queue. done receives its outcome, including a refusal, and must not block.
type proposal struct {
	cmd   state.Command
	queue uint64
	done  func(error)
}

// lane is a queue of commands, which it proposes to the metadata in order. Commands that arrive while others are in flight are batched. So
// the metadata set the pace, and more commands make larger log entries rather than more of them.
type lane struct {
	ctx   context.Context
	meta  Metadata
	tasks *tasks.Group

	mu      sync.Mutex
	waiting []proposal
	workers int
}

// lanes keep the commands that publishers wait for apart from those of idle queues. urgent has the commands that publishers wait for
// because a node has failed, and busy the other commands of queues that clients are using.
//
// standIns and joins have the two requests of masters that hold confirms back for a second copy (second.go). With a lane for each, a
// master's second request does not queue behind the first requests of masters that began to wait later.
type lanes struct{ urgent, standIns, joins, busy, idle lane }

func (l *lanes) init(ctx context.Context, meta Metadata, group *tasks.Group) {
	for _, one := range []*lane{&l.urgent, &l.standIns, &l.joins, &l.busy, &l.idle} {
		one.ctx, one.meta, one.tasks = ctx, meta, group
	}
}

// submit proposes a command about this copy's queue, which must be of a kind that state.BatchQueue accepts. done is not called once the
// host has ended.
func (c *queueCopy) submit(cmd state.Command, done func(error)) {
	l := &c.host.lanes.idle
	_, standIn := cmd.(*state.AddStandIn)
	_, join := cmd.(*state.MirrorReady)
	awaited := false
	if standIn || join {
		done, awaited = c.trackAdmission(done)
	}
	switch {
	case state.IsUrgent(cmd):
		l = &c.host.lanes.urgent
	case standIn:
		l = &c.host.lanes.standIns
	case awaited:
		l = &c.host.lanes.joins
	case c.actor.IsBusy():
		l = &c.host.lanes.busy
	}
	l.add(proposal{cmd, uint64(c.id), done})
}

// submitOrWarn is submit for a command that nobody waits for, and logs a failure. A command that is refused because the queue has changed
// meanwhile is not a failure.
func (c *queueCopy) submitOrWarn(failure string, cmd state.Command) {
	c.submit(cmd, func(err error) {
		if unlessStale(err) != nil {
			c.log.Warn(failure, "error", err)
		}
	})
}

// add queues a proposal, and starts a worker unless the lane has enough.
func (l *lane) add(p proposal) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.waiting = append(l.waiting, p)
	if l.workers < batchesAtOnce {
		l.workers++
		l.tasks.Go(func() {
			for batch := l.take(); len(batch) > 0; batch = l.take() {
				l.propose(batch)
			}
		})
	}
}

// take returns up to maxBatch proposals, all about different queues. A second proposal about the same queue stays at the front of the lane.
// If take returns none, the calling worker must end.
func (l *lane) take() (batch []proposal) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.waiting) == 0 || l.ctx.Err() != nil {
		l.waiting = nil
		l.workers--
		return nil
	}
	next := l.waiting[:min(maxBatch, len(l.waiting))]
	var later []proposal
	taken := make(map[uint64]bool, len(next))
	for _, p := range next {
		if taken[p.queue] {
			later = append(later, p)
			continue
		}
		taken[p.queue], batch = true, append(batch, p)
	}
	// The batch's places are cut off the front, and the postponed proposals fill the rest of next.
	clear(next)
	l.waiting = l.waiting[len(batch):]
	copy(l.waiting, later)
	return batch
}

// propose proposes a batch as one entry of the log, and gives each proposal its own outcome.
func (l *lane) propose(batch []proposal) {
	ctx, cancel := context.WithTimeout(l.ctx, proposeTimeout)
	defer cancel()
	var r state.Result
	cmd, err := commandOf(batch)
	if err == nil {
		r, err = l.meta.Propose(ctx, cmd)
	}
	if l.ctx.Err() != nil {
		return
	}
	for i, p := range batch {
		if err != nil {
			p.done(err)
		} else {
			p.done(r.Part(i, p.queue))
		}
	}
}

// commandOf returns the only command of a batch, or a state.Batch of all its commands.
func commandOf(batch []proposal) (state.Command, error) {
	if len(batch) == 1 {
		return batch[0].cmd, nil
	}
	cmds := make([]state.Command, len(batch))
	for i, p := range batch {
		cmds[i] = p.cmd
	}
	return state.NewBatch(cmds)
}
