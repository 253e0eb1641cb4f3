package queueadmin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/bridge/protected"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/harm"
	"warren/dataplane/queue"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// This file plans and carries out an operator's change to a queue's declaration. The queue keeps its former declarations, which clients may
// go on using, until an alteration with Finish removes them. Package harm finds what a change would lose.

const (
	// applyTimeout is how long a master may take to serve by a new declaration. A handover waits up to 30 seconds for its receipts.
	applyTimeout = 40 * time.Second
	// figuresPatience is how long a plan waits for a master that has no figures because it is moving.
	figuresPatience = 3 * time.Second
)

// Alteration is an operator's request to change a queue's declaration.
type Alteration struct {
	declare.Change
	// Accept lists the losses that do not make the plan refuse the change.
	Accept info.Accepted
	// Types is what this node's configuration says about types of queues.
	Types declare.TypeSettings
}

// draft is the alteration of one queue while it is planned. cmd carries it out, and is nil if the change is not possible.
type draft struct {
	queue *state.Queue
	plan  info.AlterationPlan
	cmd   *state.AlterQueue
}

// PlanAlterations says what an alteration would do to each of the queues if all of them were altered, and changes nothing.
func (m *Masters) PlanAlterations(ctx context.Context, queues []*state.Queue, a Alteration) (plans []info.AlterationPlan) {
	for _, d := range m.planAlterations(ctx, queues, a) {
		plans = append(plans, d.plan)
	}
	return plans
}

// Alter changes a queue's declaration unless the plan has refusals. It returns when the queue's master serves by the new declaration,
// and the messages that the queue must now keep are on disk.
func (m *Masters) Alter(ctx context.Context, q *state.Queue, a Alteration) (plan info.AlterationPlan, err error) {
	var committed state.Result
	err = m.RepeatWhileOutdated(ctx, func() (err error) {
		d := m.planAlterations(ctx, []*state.Queue{q}, a)[0]
		plan, q = d.plan, d.queue
		if len(plan.Refusals) == 0 && plan.Changes {
			committed, err = m.metadata.Propose(ctx, d.cmd)
		}
		return err
	})
	if err != nil || a.Finish || len(plan.Refusals) > 0 {
		return plan, err
	}
	if plan.Changes {
		err = m.awaitAltered(ctx, q, committed.Index)
	}
	if err == nil && a.mayWriteBacklog() {
		err = m.awaitBacklogWritten(ctx, q)
	}
	return plan, err
}

// DraftAlteration returns the command that alters a queue of s, which may be a planned state. It returns nil if the queue is as asked already.
func (m *Masters) DraftAlteration(s *state.State, q *state.Queue, a Alteration) (cmd *state.AlterQueue, err error) {
	cmd = &state.AlterQueue{Queue: q.ID, Vhost: q.Vhost, Name: q.Name, SeenAltered: q.Altered}
	if v, exists := s.Vhost(q.Vhost); exists {
		cmd.SeenPolicies = v.PolicyVersion
	}
	if cmd.To, cmd.FormerDeclarations, err = declare.Alter(q, a.Change, a.Types); err == nil {
		err = obstacleInCluster(s, q, cmd)
	}
	if err != nil || (cmd.To.Equal(q.Declaration()) && len(cmd.FormerDeclarations) == len(q.FormerDeclarations)) {
		return nil, err
	}
	return cmd, nil
}

// planAlterations tries the alterations of all queues on one copy of the metadata, and judges them together, since the queues may share a
// dead letter queue.
func (m *Masters) planAlterations(ctx context.Context, queues []*state.Queue, a Alteration) (drafts []*draft) {
	before := m.snapshot()
	after, figures, changing := before.Clone(), map[uint64]info.Figures{}, map[string]*draft{}
	var first *draft
	for _, q := range queues {
		if now, exists := before.QueueByID(q.ID); exists {
			q = now
		}
		d := &draft{queue: q, plan: info.AlterationPlan{
			Queue: q.Name, Protected: q.Protected, Settings: []info.SettingChange{}, Refusals: []string{}, Warnings: []string{}, Effects: []info.Effect{},
		}}
		drafts = append(drafts, d)
		if err := m.tryAlteration(ctx, d, a, after, figures); err != nil {
			d.cmd, d.plan.Refusals = nil, append(d.plan.Refusals, reasonOf(err))
		} else if d.cmd != nil {
			changing[q.Name], first = d, cmp.Or(first, d)
		}
	}
	counting, cancel := context.WithTimeout(ctx, figuresPatience)
	defer cancel()
	for _, e := range m.effects(counting, before, after, figures) {
		for _, o := range e.Objects { // an effect on another queue, such as a dead letter queue, goes into the first plan
			one := e
			one.Objects = []info.AffectedObject{o}
			cmp.Or(changing[o.Name], first).plan.AddEffect(one, a.Accept)
		}
	}
	return drafts
}

// tryAlteration fills in a draft, and applies its command to the planned state s. It adds the queue's figures if its declaration changes.
func (m *Masters) tryAlteration(ctx context.Context, d *draft, a Alteration, s *state.State, figures map[uint64]info.Figures) (err error) {
	q := d.queue
	if d.cmd, err = m.DraftAlteration(s, q, a); err != nil {
		return err
	}
	// The metadata refuse a queue that is down, and give the better reason.
	if d.cmd != nil && !d.cmd.To.Equal(q.Declaration()) && q.Status == state.QueueRunning {
		if figures[q.ID], err = m.awaitFigures(ctx, q); err != nil {
			return err
		}
	}
	if d.cmd != nil {
		if err := s.TryInPlace(ctx.Err, d.cmd); err != nil {
			return err
		}
	}
	now, _ := s.QueueByID(q.ID)
	if declare.SingleActive(now) && figures[q.ID].ExclusiveConsumerTag != "" {
		d.plan.Refusals = append(d.plan.Refusals,
			"it has an exclusive consumer, which a queue with a single active consumer forbids; stop that consumer first")
	}
	d.plan.Changes, d.plan.FormerDeclarations = d.cmd != nil, len(now.FormerDeclarations)
	d.plan.Settings, d.plan.Warnings = harm.Settings(q, now, s.Nodes()), append(d.plan.Warnings, a.UnknownKeys(q)...)
	args, _ := declare.Arguments(now.Arguments) // declare.Alter has decoded them
	if exchange, ok := args["x-dead-letter-exchange"].(string); ok {
		d.plan.DeadLetterExchange = &exchange
	}
	return nil
}

// reasonOf returns the cause of a refusal without the queue's name, which the plan has already.
func reasonOf(err error) string {
	refusal, ok := errors.AsType[*state.Error](err)
	switch {
	case ok && refusal.Code == state.CodeQueueDown:
		return "it is down; see 'rabbitmqctl why'"
	case ok && refusal.Detail != "":
		return refusal.Detail
	}
	return err.Error()
}

// obstacleInCluster refuses an alteration for which the cluster is not ready.
func obstacleInCluster(s *state.State, q *state.Queue, cmd *state.AlterQueue) error {
	away, moving := protected.MessageLocation(s, q.Vhost)
	switch _, exists := s.QueueByID(q.ID); {
	case !exists:
		return errors.New("it has been deleted")
	case away || moving:
		return errors.New("its virtual host is being migrated; see 'warren adopt status'")
	case protected.Read(s).Of(q) != queue.NotHeld && !cmd.To.Equal(q.Declaration()):
		return errors.New("a restore, a migration or a switch of sites holds it; alter it when that has finished")
	}
	return nil
}

// awaitFigures asks a queue's master for its figures, and gives a master that is moving a moment.
func (m *Masters) awaitFigures(ctx context.Context, q *state.Queue) (info.Figures, error) {
	for deadline := time.Now().Add(figuresPatience); ; {
		if f := m.figuresOf(ctx, m.latest(q)); f.Known {
			return f, nil
		}
		if time.Now().After(deadline) || !retry.Sleep(ctx, syncPoll) {
			return info.Figures{}, errors.New("its master does not answer, so the effect on its messages is unknown; see 'rabbitmqctl why'")
		}
	}
}

// awaitAltered waits until the master of a queue serves by the alteration with the given Raft index.
func (m *Masters) awaitAltered(ctx context.Context, q *state.Queue, index uint64) error {
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	for {
		now, exists := m.record(q.ID)
		if !exists || m.figuresOf(ctx, now).Altered >= index {
			return nil
		}
		if !retry.Sleep(ctx, movePoll) {
			return fmt.Errorf("the change of %s is recorded, but its master has not applied it yet; see 'rabbitmqctl why'", nameOf(q))
		}
	}
}
