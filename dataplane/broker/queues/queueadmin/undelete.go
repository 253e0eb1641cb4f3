package queueadmin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/metadata/base/bounds"
	"warren/metadata/base/clock"
	"warren/metadata/base/retry"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// This file undeletes queues and virtual hosts from their tombstones, and reports what has returned (docs/design/recovery.md, Deleted queues).

const (
	// undeletedSuffix ends the name of a queue that returns while another queue has its name.
	undeletedSuffix = ".undeleted"
	// recoveryPatience is how long an undeletion waits for its queues to get masters. It outlasts the default warren.recovery_wait.
	recoveryPatience = 45 * time.Second
	// recoveryPoll is how often an undeletion asks for the figures that are still unknown.
	recoveryPoll = 100 * time.Millisecond
	// mostWarnings is how many warnings an undeletion lists. The rest are counted.
	mostWarnings = 50
)

// QueueUndeletion is the checked plan to undelete one queue.
type QueueUndeletion struct {
	Deleted *state.DeletedQueue
	// After is the record with which the queue will return.
	After *state.Queue
	// Command carries the plan out.
	Command *state.UndeleteQueue
}

// PlanUndeletion chooses the name under which a tombstone's queue returns. It changes nothing. A refusal is a *state.Error.
func (m *Masters) PlanUndeletion(ctx context.Context, t *state.Tombstone, d *state.DeletedQueue) (plan QueueUndeletion, err error) {
	q := d.Queue
	if state.IsHoldingQueue(q.Name) && t.Definitions != nil {
		return plan, cannotUndelete(q, "it is the broker's own queue, and returns only with its virtual host")
	}
	cmd := &state.UndeleteQueue{Deleted: state.KeptCopy{Tombstone: t.ID, Queue: q.ID}, Vhost: q.Vhost, As: q.Declaration()}
	var matching *state.Preparation
	m.metadata.View(func(s *state.State) {
		if v, exists := s.Vhost(q.Vhost); exists {
			cmd.Name, cmd.SeenPolicies, matching = freeName(s, q), v.PolicyVersion, state.BeginPreparation(cmd, s)
		}
		err = obstacleToRelease(s, q)
	})
	if matching == nil {
		return plan, cannotUndelete(q, "its virtual host is deleted; undelete the virtual host, or add one of that name")
	}
	if err != nil {
		return plan, err
	}
	if _, delays := delayedFor(q); cmd.Name != q.Name && !delays {
		if cmd.As, err = declare.Renamed(q); err != nil {
			return plan, err
		}
	}
	matched, err := matching.Complete(ctx.Err)
	if err != nil {
		return plan, err
	}
	plan = QueueUndeletion{Deleted: d, Command: matched.(*state.UndeleteQueue)}
	var refusal *state.Error
	m.metadata.View(func(s *state.State) { plan.After, refusal = s.PreviewUndelete(plan.Command) })
	if refusal != nil {
		return plan, refusal
	}
	return plan, nil
}

// delayedFor returns the delayed exchange whose messages wait in q. ok is false for any other queue.
func delayedFor(q *state.Queue) (exchange string, ok bool) {
	exchange, ok = q.HoldingExchange()
	if !ok || state.IsHistoryQueue(q.Name) {
		return "", false
	}
	return exchange, true
}

// obstacleToRelease refuses to undelete delayed messages that would be dropped when they are due, because their exchange leads nowhere.
func obstacleToRelease(s *state.State, q *state.Queue) error {
	name, delays := delayedFor(q)
	if !delays {
		return nil
	}
	if x, exists := s.Exchange(q.Vhost, name); exists && x.Type == state.DelayedExchange && len(s.BindingsFrom(q.Vhost, name)) > 0 {
		return nil
	}
	return cannotUndelete(q, fmt.Sprintf("its messages wait for the delayed exchange '%s', and would be dropped when they are due; "+
		"declare that exchange and its bindings again first", name))
}

func cannotUndelete(q *state.Queue, why string) error {
	return &state.Error{Code: state.CodeInvalid, Kind: state.KindDeletedQueue, Vhost: q.Vhost, Name: q.Name, Detail: why}
}

// freeName returns the deleted queue's own name if no queue has it, and otherwise the first free one of NAME.undeleted, NAME.undeleted.2
// and so on. The queue of a history exchange returns as an ordinary queue, so its name loses the reserved prefix.
func freeName(s *state.State, q *state.Queue) string {
	base := q.Name
	if state.IsHistoryQueue(base) {
		base = strings.TrimPrefix(base, "amq.")
	}
	name := base
	for attempt := 1; ; attempt++ {
		if _, taken := s.Queue(q.Vhost, name); !taken {
			return name
		}
		suffix := undeletedSuffix
		if attempt > 1 {
			suffix = fmt.Sprintf("%s.%d", undeletedSuffix, attempt)
		}
		name = base + suffix
		if len(name) > bounds.MaxShortName {
			name = strings.ToValidUTF8(base[:bounds.MaxShortName-len(suffix)], "") + suffix
		}
	}
}

// UndeleteQueue carries out a plan, and waits until the queue has a master or cannot get one by itself.
func (m *Masters) UndeleteQueue(ctx context.Context, plan QueueUndeletion) (info.Undeletion, error) {
	if _, err := m.metadata.Propose(ctx, plan.Command); err != nil {
		return info.Undeletion{}, err
	}
	d := plan.Deleted
	out := m.reportUndeletion(ctx, []*state.DeletedQueue{d}, func(*state.DeletedQueue) string { return plan.After.Name })
	out.Name, out.Renamed = plan.After.Name, plan.After.Name != d.Queue.Name
	out.Stream = d.Queue.Type == state.Stream
	out.DelayedFor, _ = delayedFor(plan.After)
	out.Renamed = out.Renamed && !state.IsHistoryQueue(d.Queue.Name) // no queue has taken its name
	if expires := declare.SettingsFromRecord(plan.After).Expires; expires.Set {
		text := "queue '%s' expires with its messages after %v without use"
		if plan.After.SparedUntil != 0 {
			text = "queue '%s' expires again after %v without use, once it is empty or the time for undeleting it is over"
		}
		out.Warnings = append(out.Warnings, fmt.Sprintf(text, out.Name, clock.Words(time.Duration(expires.Value)*time.Millisecond)))
	}
	if state.IsBuffer(out.Name) && !out.Renamed && out.Bindings > 0 {
		out.Warnings = append(out.Warnings, fmt.Sprintf("queue '%s' is bound again, and grows until you set its shovel or federation link "+
			"again, or delete the queue", out.Name))
	}
	return out, nil
}

// UndeleteVhost undeletes a virtual host, and waits until its queues have masters or cannot get them by themselves.
func (m *Masters) UndeleteVhost(ctx context.Context, t *state.Tombstone) (info.Undeletion, error) {
	if _, err := m.metadata.Propose(ctx, &state.UndeleteVhost{Tombstone: t.ID}); err != nil {
		return info.Undeletion{}, err
	}
	out := m.reportUndeletion(ctx, t.Queues, func(d *state.DeletedQueue) string { return d.Queue.Name })
	out.Name, out.Bindings = t.Vhost, out.Bindings+len(t.Definitions.Bindings)
	if slices.ContainsFunc(t.Definitions.Parameters, func(p *state.Parameter) bool { return p.Component == parameter.ComponentUpstream }) {
		out.Warnings = append(out.Warnings, "the federation links begin anew, and may have deleted their queues at the upstreams; "+
			"if an upstream is a Warren, 'rabbitmqctl list_deleted' there shows those queues")
	}
	if slices.ContainsFunc(t.Definitions.Parameters, isShovelFromExchange) {
		out.Warnings = append(out.Warnings, "the shovels from an exchange may have deleted their queues at the sources; "+
			"if a source is a Warren, 'rabbitmqctl list_deleted' there shows those queues")
	}
	return out, nil
}

// isShovelFromExchange reports whether a parameter is a shovel from an exchange. Such a shovel has a queue at its source, which may be
// outside the shovel's virtual host, and which the shovel deletes when it is deleted itself.
func isShovelFromExchange(p *state.Parameter) bool {
	if p.Component != parameter.ComponentShovel {
		return false
	}
	shovel, err := parameter.ParseShovel(p.Value)
	return err == nil && shovel.Source.Exchange != nil
}

// reportUndeletion waits for the recovery of queues that have returned under the names that nameOf gives, and says what they have got back.
func (m *Masters) reportUndeletion(ctx context.Context, deleted []*state.DeletedQueue, nameOf func(*state.DeletedQueue) string) info.Undeletion {
	out := info.Undeletion{Queues: len(deleted), Down: []string{}, Warnings: []string{}}
	warn := func(text string, args ...any) { out.Warnings = append(out.Warnings, fmt.Sprintf(text, args...)) }
	before, queues := map[uint64]*state.Queue{}, []*state.Queue{}
	m.metadata.View(func(s *state.State) {
		for _, d := range deleted {
			for _, b := range d.Bindings {
				if _, exists := s.Exchange(b.Vhost, b.Source); !exists {
					warn("the binding of queue '%s' with the key '%s' has not returned, because exchange '%s' is gone", b.Destination, b.RoutingKey, b.Source)
				} else if heir, exists := s.Queue(b.Vhost, b.Destination); !exists || !heir.TakesBindingsOf(d.Queue) {
					warn("the binding from exchange '%s' has not returned, because queue '%s' is gone, exclusive or a new MQTT session",
						b.Source, b.Destination)
				} else {
					out.Bindings++
				}
			}
			q, exists := s.Queue(d.Queue.Vhost, nameOf(d))
			if !exists {
				continue
			}
			if q.ID != d.Queue.ID {
				warn("queue '%s' has returned without messages, because no node had a copy of it any more", q.Name)
			}
			before[q.ID], queues = d.Queue, append(queues, q)
		}
	})
	var messages uint64
	counted := true
	m.figuresAfterRecovery(ctx, queues, func(q *state.Queue, f info.Figures) {
		messages, counted = messages+f.Messages, counted && f.Known
		if q.Status == state.QueueDown {
			out.Down = append(out.Down, q.Name)
		} else if q.LastLossEpoch > before[q.ID].LastLossEpoch {
			warn("queue '%s' may lack messages, because no complete copy of it was left", q.Name)
		} else if holders := q.Holders(); len(holders) > 0 && (f.Lost > 0 || f.LostMore) {
			warn("more messages may still return to queue '%s' from %s", q.Name, strings.Join(holders, " or "))
		}
	})
	if counted {
		out.Messages = &messages
	}
	slices.Sort(out.Down)
	if more := len(out.Warnings) - mostWarnings; more > 0 {
		out.Warnings = append(out.Warnings[:mostWarnings], fmt.Sprintf("%d more warnings are not shown", more))
	}
	return out
}

// figuresAfterRecovery calls row once for each queue. It waits for the figures of the queues that are about to get a master, or whose new
// master has not begun to serve. After recoveryPatience, such queues get unknown figures.
func (m *Masters) figuresAfterRecovery(ctx context.Context, queues []*state.Queue, row func(*state.Queue, info.Figures)) {
	ctx, cancel := context.WithTimeout(ctx, recoveryPatience)
	defer cancel()
	for patient := true; patient && len(queues) > 0; {
		var asked []*state.Queue
		for _, q := range queues {
			asked = append(asked, m.latest(q))
		}
		queues = nil
		_, _ = m.Figures(ctx, asked, func(q *state.Queue, f info.Figures) error { // each queue gets a call, also without an answer
			_, exists := m.record(q.ID)
			if exists && !f.Known && (q.AwaitsRecovery() || q.Status != state.QueueDown) {
				queues = append(queues, q)
			} else {
				row(q, f)
			}
			return nil
		})
		patient = len(queues) > 0 && retry.Sleep(ctx, recoveryPoll)
	}
	for _, q := range queues {
		row(q, info.Figures{ID: q.ID})
	}
	m.metadata.AwaitEverywhere(ctx)
}
