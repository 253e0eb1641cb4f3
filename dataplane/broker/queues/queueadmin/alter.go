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

const (
	// alterAttempts is how often an alteration is planned if the queue or a policy changes before it is committed.
	alterAttempts = 3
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

// PlanAlteration says what an alteration would do to a queue, and changes nothing.
func (m *Masters) PlanAlteration(ctx context.Context, q *state.Queue, a Alteration) info.AlterationPlan {
	plan, _ := m.planAlteration(ctx, q, a)
	return plan
}

// Alter changes a queue's declaration unless the plan has refusals. It returns when the queue's master serves by the new declaration.
func (m *Masters) Alter(ctx context.Context, q *state.Queue, a Alteration) (info.AlterationPlan, error) {
	for attempt := 1; ; attempt++ {
		plan, cmd := m.planAlteration(ctx, m.latest(q), a)
		if len(plan.Refusals) > 0 || !plan.Changes {
			return plan, nil
		}
		result, err := m.metadata.Propose(ctx, cmd)
		if errors.Is(err, state.ErrInUse) && attempt < alterAttempts {
			if err := m.metadata.CatchUp(ctx); err != nil {
				return plan, err
			}
			continue
		}
		if err != nil || a.Finish {
			return plan, err
		}
		return plan, m.awaitAltered(ctx, q, result.Index)
	}
}

// planAlteration returns the plan, and the command that carries it out if it has no refusals.
func (m *Masters) planAlteration(ctx context.Context, q *state.Queue, a Alteration) (info.AlterationPlan, *state.AlterQueue) {
	plan := info.AlterationPlan{Queue: q.Name, Settings: []info.SettingChange{}, Refusals: []string{}, Warnings: []string{}}
	cmd := &state.AlterQueue{Queue: q.ID, Vhost: q.Vhost, Name: q.Name, SeenAltered: q.Altered}
	facts := harm.Alteration{Before: q, Force: a.Force, AllowOverflow: a.AllowOverflow}
	var err error
	if cmd.To, cmd.Former, err = declare.Alter(q, a.Change, a.Types); err == nil {
		err = m.preview(ctx, cmd, &facts)
	}
	redeclares := !cmd.To.Equal(q.Declaration())
	if err == nil && redeclares {
		facts.Figures, err = m.awaitFigures(ctx, q)
	}
	if err != nil {
		plan.Refusals = append(plan.Refusals, reasonOf(err))
		return plan, nil
	}
	plan.Changes, plan.Former, plan.Settings = redeclares || len(cmd.Former) != len(q.Former), len(cmd.Former), facts.Settings()
	args, _ := declare.Arguments(cmd.To.Arguments) // declare.Alter has decoded them
	if exchange, ok := args["x-dead-letter-exchange"].(string); ok {
		plan.DeadLetterExchange = &exchange
	}
	if redeclares {
		facts.Overflow = m.predictOverflow(ctx, facts.After, facts.Figures)
		refusals, warnings := facts.Judge()
		plan.Refusals, plan.Warnings = append(plan.Refusals, refusals...), append(plan.Warnings, warnings...)
	}
	return plan, cmd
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

// preview completes the command, and fills in the record that the queue would get and the nodes.
func (m *Masters) preview(ctx context.Context, cmd *state.AlterQueue, facts *harm.Alteration) (err error) {
	var matching *state.Preparation
	m.metadata.View(func(s *state.State) {
		if v, exists := s.Vhost(cmd.Vhost); exists {
			cmd.SeenPolicies, matching = v.PolicyVersion, state.Gather(cmd, s)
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
		if facts.After, refusal = s.Altered(matched.(*state.AlterQueue)); refusal != nil {
			err = refusal
		}
		facts.Nodes = s.Nodes()
	})
	return err
}

// obstacleInCluster refuses an alteration for which the cluster is not ready.
func obstacleInCluster(s *state.State, q *state.Queue, cmd *state.AlterQueue) error {
	away, moving := protected.Whereabouts(s, q.Vhost)
	switch _, exists := s.QueueByID(q.ID); {
	case !exists:
		return errors.New("it has been deleted")
	case !s.FeatureEnabled(state.FeatureRelease8):
		return fmt.Errorf("the feature flag %s is off; upgrade all nodes, and run 'rabbitmqctl enable_feature_flag all'", state.FeatureRelease8)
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

// predictOverflow says what becomes of a queue's ready messages under the limits of its record altered. The prediction lets them arrive
// in an empty queue, and follows the excess through the dead letter queues.
func (m *Masters) predictOverflow(ctx context.Context, altered *state.Queue, f info.Figures) loss.Outcome {
	origin := loss.Name{VHost: altered.Vhost, Name: altered.Name}
	topology := deadletter.TopologyOf(m.metadata.View, func(q *state.Queue) *loss.Queue {
		if q.ID == altered.ID {
			facts := deadletter.Facts(q.Vhost, declare.SettingsFromRecord(altered))
			facts.Refuses = declare.SettingsFromRecord(altered).Overflow != queue.DropHead // no stored message leaves then
			return facts
		}
		facts := deadletter.Facts(q.Vhost, declare.SettingsFromRecord(q))
		if facts.Limits != (loss.Limits{}) {
			facts.Holds = readyIn(m.figuresOf(ctx, q))
		}
		return facts
	})
	return topology.Predict(loss.Arrival{Queue: origin, Amount: readyIn(f)})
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
