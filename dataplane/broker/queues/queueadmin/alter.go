package queueadmin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/bridge/protected"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/deadletter"
	"warren/dataplane/broker/queues/harm"
	"warren/dataplane/exchange/loss"
	"warren/dataplane/queue"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// This file plans and carries out an operator's change to a queue's declaration. The queue keeps its former declarations, which clients may
// go on using, until an alteration with Finish removes them. Package harm judges from the gathered facts what a change would lose.

const (
	// applyTimeout is how long a master may take to serve by a new declaration. A handover waits up to 30 seconds for its receipts.
	applyTimeout = 40 * time.Second
	// figuresPatience is how long a plan waits for a master that has no figures because it is moving.
	figuresPatience = 3 * time.Second
)

// Alteration is an operator's request to change a queue's declaration.
type Alteration struct {
	declare.Change
	// Force and AllowOverflow accept the risks whose refusals name these options.
	Force, AllowOverflow bool
	// Types is what this node's configuration says about types of queues.
	Types declare.TypeSettings
}

// draft is the alteration of one queue while it is planned. cmd carries it out, and is nil if the change is not possible.
type draft struct {
	plan  info.AlterationPlan
	cmd   *state.AlterQueue
	facts harm.Alteration
}

// redeclares reports whether the queue gets another declaration, rather than only losing its former ones.
func (d *draft) redeclares() bool {
	return d.cmd != nil && !d.cmd.To.Equal(d.facts.Before.Declaration())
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
		plan, q = d.plan, d.facts.Before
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

// planAlterations drafts the alteration of each queue, and judges the drafts together, since the queues may share a dead letter queue.
func (m *Masters) planAlterations(ctx context.Context, queues []*state.Queue, a Alteration) (drafts []*draft) {
	var changing []*draft
	var alterations []*harm.Alteration
	for _, q := range queues {
		var d *draft
		if err := m.RepeatWhileOutdated(ctx, func() (err error) {
			d, err = m.draftAlteration(ctx, m.latest(q), a)
			return err
		}); err != nil {
			d.cmd, d.plan.Refusals = nil, append(d.plan.Refusals, reasonOf(err))
		}
		drafts = append(drafts, d)
		if d.redeclares() {
			changing, alterations = append(changing, d), append(alterations, &d.facts)
		}
	}
	m.predictOverflow(ctx, alterations)
	for _, d := range changing {
		refusals, warnings := d.facts.Evaluate()
		d.plan.Refusals, d.plan.Warnings = append(d.plan.Refusals, refusals...), append(d.plan.Warnings, warnings...)
	}
	return drafts
}

// draftAlteration works out a queue's new declaration, and gathers the facts that concern this queue alone. It returns a
// draft also with an error.
func (m *Masters) draftAlteration(ctx context.Context, q *state.Queue, a Alteration) (*draft, error) {
	d := &draft{
		plan:  info.AlterationPlan{Queue: q.Name, Protected: q.Protected, Settings: []info.SettingChange{}, Refusals: []string{}, Warnings: []string{}},
		cmd:   &state.AlterQueue{Queue: q.ID, Vhost: q.Vhost, Name: q.Name, SeenAltered: q.Altered},
		facts: harm.Alteration{Before: q, Force: a.Force, AllowOverflow: a.AllowOverflow},
	}
	var err error
	if d.cmd.To, d.cmd.FormerDeclarations, err = declare.Alter(q, a.Change, a.Types); err == nil {
		err = m.preview(ctx, d.cmd, &d.facts)
	}
	if err == nil && d.redeclares() {
		d.facts.Figures, err = m.awaitFigures(ctx, q)
	}
	if err != nil {
		return d, err
	}
	d.plan.Changes, d.plan.FormerDeclarations = d.redeclares() || len(d.cmd.FormerDeclarations) != len(q.FormerDeclarations), len(d.cmd.FormerDeclarations)
	d.plan.Settings, d.plan.Warnings = d.facts.Settings(), append(d.plan.Warnings, a.UnknownKeys(q)...)
	args, _ := declare.Arguments(d.cmd.To.Arguments) // declare.Alter has decoded them
	if exchange, ok := args["x-dead-letter-exchange"].(string); ok {
		d.plan.DeadLetterExchange = &exchange
	}
	return d, nil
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

// preview completes the command, and fills in the facts that follow from the metadata. It matches the queue against the policies, as the
// leader would, to get the queue's record after the alteration.
func (m *Masters) preview(ctx context.Context, cmd *state.AlterQueue, facts *harm.Alteration) (err error) {
	var matching *state.Preparation
	m.metadata.View(func(s *state.State) {
		if v, exists := s.Vhost(cmd.Vhost); exists {
			cmd.SeenPolicies, matching = v.PolicyVersion, state.BeginPreparation(cmd, s)
		}
		err = obstacleInCluster(s, facts.Before, cmd)
	})
	if err != nil {
		return err
	}
	matched, err := matching.Complete(ctx.Err)
	if err != nil {
		return err
	}
	m.metadata.View(func(s *state.State) {
		var refusal *state.Error
		facts.After, refusal = s.PreviewAlter(matched.(*state.AlterQueue))
		if refusal != nil {
			err = refusal
			return
		}
		facts.Nodes = s.Nodes()
		facts.RoutedBefore, facts.RoutedAfter = deadLetterRoutes(s, facts.Before, facts.After)
	})
	return err
}

// deadLetterRoutes reports whether a queue's dead letters have a route before and after an alteration. A route that depends on a message's
// key or headers counts, unless it replaces one that all messages had. An unchanged route is not examined, because that can be costly.
func deadLetterRoutes(s *state.State, before, after *state.Queue) (had, has bool) {
	if letters := declare.SettingsFromRecord(before).DeadLetters; letters == declare.SettingsFromRecord(after).DeadLetters {
		return letters.On, letters.On
	}
	was, _ := deadletter.PredictOutcome(s, before)
	now, _ := deadletter.PredictOutcome(s, after)
	// Risks is empty if the dead letters may reach a queue, and Losses is empty if all of them surely do. So the queue has a route
	// afterwards if its dead letters may reach a queue, unless a route that was sure has become one that depends on keys or headers.
	return len(was.Risks()) == 0, len(now.Risks()) == 0 && (len(now.Losses) == 0 || len(was.Losses) > 0)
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

// predictOverflow fills in what becomes of each queue's backlog under its new length limits. The prediction lets each backlog arrive in an
// empty queue, and follows the excess through the dead letter queues.
func (m *Masters) predictOverflow(ctx context.Context, alterations []*harm.Alteration) {
	described := map[uint64]loss.Queue{}
	arrivals := make([]loss.Arrival, len(alterations))
	for i, a := range alterations {
		q := a.After
		facts := deadletter.DescribeQueue(q.Vhost, declare.SettingsFromRecord(q))
		arrivals[i].Queue = loss.Name{VHost: q.Vhost, Name: q.Name}
		if declare.SettingsFromRecord(q).Overflow == queue.DropHead {
			arrivals[i].Amount = a.Backlog()
		} else { // no stored message leaves the queue, but the backlog takes the room of other queues' dead letters
			facts.Current = readyIn(a.Figures)
		}
		if len(alterations) > 1 { // the other queues' dead letters may arrive before this queue's limits are raised
			old := deadletter.DescribeQueue(q.Vhost, declare.SettingsFromRecord(a.Before))
			facts.MaxLength, facts.MaxBytes = lowerLimit(old.MaxLength, facts.MaxLength), lowerLimit(old.MaxBytes, facts.MaxBytes)
		}
		described[q.ID] = *facts
	}
	topology := deadletter.TopologyOf(m.metadata.View, func(q *state.Queue) *loss.Queue {
		facts, known := described[q.ID]
		if !known {
			facts = *deadletter.DescribeQueue(q.Vhost, declare.SettingsFromRecord(q))
			if facts.Limits != (loss.Limits{}) {
				facts.Current = readyIn(m.figuresOf(ctx, q))
			}
			described[q.ID] = facts
		}
		return &facts
	})
	losses := map[loss.Name][]loss.Loss{}
	for _, l := range topology.Predict(arrivals...).Losses {
		losses[l.Origin] = append(losses[l.Origin], l)
	}
	for i, a := range alterations {
		a.Overflow = loss.Outcome{Losses: losses[arrivals[i].Queue], Inflows: topology.Predict(arrivals[i]).Inflows}
	}
}

// lowerLimit returns the lower of two limits, where nil is no limit.
func lowerLimit(a, b *int64) *int64 {
	if a == nil || (b != nil && *b < *a) {
		return b
	}
	return a
}

// readyIn returns the messages that count against a queue's length limits. A queue whose figures are not known may be full.
func readyIn(f info.Figures) loss.Amount {
	if !f.Known {
		return loss.Amount{Messages: loss.Unbounded, Bytes: loss.Unbounded}
	}
	return loss.Amount{Messages: int64(f.MessagesReady + f.MessagesDelayed), Bytes: int64(f.MessageBytesReady)}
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
