package check

import (
	"fmt"
	"slices"
	"strings"

	"warren/dataplane/broker/declare"
	"warren/dataplane/queue"
	"warren/metadata/placement"
	"warren/metadata/state"
)

// This file warns an operator whose change of a policy makes queues less safe. Only one policy applies to a queue, so a new policy that
// sets just a length limit, for example, can displace the policy that mirrored the queue.

// WeakeningWarnings returns warnings about the queues that lose copies or a guarantee through the change of a policy. Queues with the same losses
// share a sentence. set is nil if the policy was cleared.
func WeakeningWarnings(set *state.SetPolicy, changes []state.Change, nodes []*state.Node) []string {
	var found queueFindings
	for _, c := range changes {
		if c.Kind != state.QueueChanged {
			continue
		}
		was, now := c.OldQueue, c.Queue
		losses := slices.Concat(lostCopies(was, now, nodes), lostSafeguards(declare.SettingsFromRecord(was), declare.SettingsFromRecord(now)))
		lostKeys := len(losses) > 0
		if now.Durable && now.ConfirmsConsumed() && !was.ConfirmsConsumed() {
			losses = append(losses, "a consumed message is confirmed before the disks have it, so a worker that publishes on another "+
				"channel must await its own confirms before it acknowledges")
		}
		if len(losses) == 0 {
			continue
		}
		text := ": " + strings.Join(losses, ", ")
		if lostKeys && set != nil && was.HasPolicy && was.Policy != set.Policy.Name && !set.Operator {
			text += fmt.Sprintf(". Only one policy applies to a queue, so repeat the keys of policy '%s'", was.Policy)
		}
		found.add("it weakens ", now, text)
	}
	return found.sentences()
}

// listsNoNode reports whether a queue's policy names its nodes, and none of them can hold a copy.
func listsNoNode(q *state.Queue, nodes []*state.Node) bool {
	mode, _, listed := q.Effective.Placement()
	usable := func(n *state.Node) bool { return !n.Witness && slices.Contains(listed, n.Name) }
	return mode == placement.ModeNodes && !slices.ContainsFunc(nodes, usable)
}

// lostCopies lists the ways in which a queue's replication is weaker now than it was.
func lostCopies(was, now *state.Queue, nodes []*state.Node) (losses []string) {
	switch had, has := was.CopiesWanted(nodes), now.CopiesWanted(nodes); {
	case has >= had:
	case listsNoNode(now, nodes): // placement then neither adds nor drops a copy
		losses = append(losses, "ha-params names no node of this cluster, so the copies stay where they are, but a lost one is not replaced")
	default:
		losses = append(losses, fmt.Sprintf("the copies go from %d to %d", had, has))
	}
	// The ha-* keys below matter only for classic queues that were mirrored.
	if now.Type.ByMajority() || !was.Mirrored() {
		return losses
	}
	if had, has := was.MinCopies(), now.MinCopies(); has < had {
		losses = append(losses, fmt.Sprintf("ha-min-in-sync goes from %d to %d", had, has))
	}
	had, has := was.Effective.HA(), now.Effective.HA()
	for _, k := range []struct{ key, safe, had, has string }{
		{"ha-sync-mode", "automatic", had.SyncMode, has.SyncMode},
		{"ha-promote-on-failure", "when-synced", had.PromoteOnFailure, has.PromoteOnFailure},
		{"ha-promote-on-shutdown", "when-synced", had.PromoteOnShutdown, has.PromoteOnShutdown},
	} {
		if now.Mirrored() && k.had == k.safe && k.has != k.safe {
			losses = append(losses, fmt.Sprintf("%s goes from %s to %s", k.key, k.had, k.has))
		}
	}
	return losses
}

// lostSafeguards lists the changes of dead-lettering and overflow by which a queue can now lose messages.
func lostSafeguards(had, has declare.Settings) (losses []string) {
	if had.DeadLetter && !has.DeadLetter {
		losses = append(losses, "dead letters are dropped for lack of a dead-letter-exchange")
	} else if had.KeepLetters && !has.KeepLetters {
		losses = append(losses, "dead-lettering goes from at-least-once to at-most-once")
	}
	if had.Overflow != queue.DropHead && has.Overflow == queue.DropHead && (has.MaxLength.Set || has.MaxBytes.Set) {
		losses = append(losses, "overflow goes from refusing publishes to drop-head")
	}
	return losses
}

// maxFindings is how many sentences of one kind a policy gets.
const maxFindings = 5

// queueFindings gathers sentences that differ only in their queue.
type queueFindings struct {
	all    []queueFinding
	others int
}

// queueFinding is a sentence about a queue: the text before and after its name, the name of the first such queue, and how many more there
// are.
type queueFinding struct {
	before, first, after string
	more                 int
}

// add records the sentence made of before, the queue's name and after, or counts q towards an equal sentence.
func (f *queueFindings) add(before string, q *state.Queue, after string) {
	switch i := slices.IndexFunc(f.all, func(o queueFinding) bool { return o.before == before && o.after == after }); {
	case i >= 0:
		f.all[i].more++
	case len(f.all) < maxFindings:
		f.all = append(f.all, queueFinding{before: before, first: q.Name, after: after})
	default:
		f.others++
	}
}

func (f *queueFindings) sentences() (all []string) {
	for _, o := range f.all {
		subject := fmt.Sprintf("queue '%s'", o.first)
		if o.more > 0 {
			subject += fmt.Sprintf(" and %d more", o.more)
		}
		all = append(all, o.before+subject+o.after)
	}
	if f.others > 0 {
		all = append(all, fmt.Sprintf("the like holds for more queues (%d)", f.others))
	}
	return all
}
