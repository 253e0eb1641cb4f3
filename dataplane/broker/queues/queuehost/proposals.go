package queuehost

import (
	"context"
	"sync"

	"warren/dataplane/base/tasks"
	"warren/metadata/state"
)

const (
	// maxBatch is how many commands go into one entry of the log.
	maxBatch = 256
	// batchesAtOnce is how many proposals of a lane are under way.
	batchesAtOnce = 4
	// choresAtOnce is how many proposals that go through the clients' side are under way.
	choresAtOnce = 64
)

// proposal is a command about one queue. done takes its outcome, a refusal included, and must not wait.
type proposal struct {
	cmd   state.Command
	queue uint64
	done  func(error)
}

// lane proposes commands in the order in which they come. What gathers while some are under way goes together, so the metadata set the pace,
// and more commands make larger entries rather than more of them.
type lane struct {
	ctx   context.Context
	meta  Metadata
	tasks *tasks.Group

	mu      sync.Mutex
	waiting []proposal
	workers int
}

// lanes keep the commands that publishers wait for apart from those of idle queues.
type lanes struct{ urgent, busy, idle lane }

func (l *lanes) init(ctx context.Context, meta Metadata, group *tasks.Group) {
	for _, one := range []*lane{&l.urgent, &l.busy, &l.idle} {
		one.ctx, one.meta, one.tasks = ctx, meta, group
	}
}

// submit proposes a command of state.BatchQueue's kinds about this copy's queue. done is not called once the host has ended.
func (c *queueCopy) submit(cmd state.Command, done func(error)) {
	l := &c.host.lanes.idle
	switch {
	case state.Urgent(cmd):
		l = &c.host.lanes.urgent
	case c.actor.IsBusy():
		l = &c.host.lanes.busy
	}
	l.add(proposal{cmd, uint64(c.id), done})
}

// submitOrWarn is submit for a command that nobody waits for. One that a newer record has overtaken is no failure.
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

// take returns up to maxBatch proposals, all about different queues; a second one about the same queue stays first in line. If it
// returns none, the calling worker must end.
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
