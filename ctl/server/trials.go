package server

import (
	"context"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
	"warren/dataplane/base/info"
	"warren/metadata/state"
)

// This file implements trials, the dry runs of policy changes. A command is applied to a copy of the metadata, so the result is exactly
// what the cluster would decide.

// maxNamedQueues is the largest number of queues that one list in the result of a trial or forecast names.
const maxNamedQueues = 100

// dryRunCommand returns what a command would change, and the metadata as they would be.
func (a policyAdmin) dryRunCommand(ctx context.Context, cmd state.Command) ([]state.Change, *state.State, error) {
	var image *state.Image
	a.n.View(func(s *state.State) { image = s.Image() })
	s := image.State()
	// Some commands must be prepared from the state before they can be applied.
	if p := state.BeginPreparation(cmd, s); p != nil {
		var err error
		if cmd, err = p.Complete(ctx.Err); err != nil {
			return nil, nil, err
		}
	}
	data, err := state.Encode(cmd, state.Request{})
	if err != nil {
		return nil, nil, fmt.Errorf("try a command: %w", err)
	}
	result, changes := s.Apply(s.Index()+1, data)
	if result.Err != nil {
		return nil, nil, result.Err
	}
	return changes, s, nil
}

// addAffectedQueue counts a queue in a list of affected queues, and names it unless the list is full. to is the node of its new master, if any.
func addAffectedQueue(all *admin.QueueGroup, q *state.Queue, to string) {
	all.Count++
	if all.Count <= maxNamedQueues {
		all.Queues = append(all.Queues, admin.AffectedQueue{VHost: q.Vhost, Name: q.Name, To: to})
	}
}

func noQueues() admin.QueueGroup { return admin.QueueGroup{Queues: []admin.AffectedQueue{}} }

// tryPolicy reports what setting a policy would do: which queues and exchanges it matches, which copies are added or dropped, and how much
// data has to be copied.
func (a policyAdmin) tryPolicy(ctx context.Context, t admin.PolicyTrial) (admin.PolicyOutcome, error) {
	out := admin.PolicyOutcome{Matches: noQueues(), Queues: []admin.CopyChanges{}}
	set, err := a.policyCommand(t.Policy, t.Operator)
	if err != nil {
		return out, err
	}
	changes, after, err := a.dryRunCommand(ctx, set)
	if err != nil {
		return out, refusal(err)
	}
	out.SkippedQueues, out.Warnings = a.passedOverWarnings(&set.Policy), a.warningsOf(ctx, set, changes, after)
	if unmet, fatal := check.UnmetMirroring(&set.Policy, after.Nodes()); unmet != "" && !fatal { // SkippedQueues has a fatal one
		out.Warnings = append(out.Warnings, unmet)
	}
	out.Exchanges = exchangesUnderPolicy(after.Exchanges(t.Policy.VHost), t)
	matches := queuesUnderPolicy(after.VhostQueues(t.Policy.VHost), t)
	for _, q := range matches {
		addAffectedQueue(&out.Matches, q, "")
	}
	if out.SingleCopies, err = countSingleCopies(ctx, matches, a.n.Masters.Figures); err != nil {
		return out, err
	}
	var grown []*state.Queue
	for _, c := range changes {
		if c.Kind != state.QueueChanged {
			continue
		}
		moved := admin.CopyChanges{VHost: c.Queue.Vhost, Name: c.Queue.Name, Added: nodesNotIn(c.Queue, c.OldQueue), Dropped: nodesNotIn(c.OldQueue, c.Queue)}
		if len(moved.Added)+len(moved.Dropped) == 0 {
			continue
		}
		if len(c.OldQueue.Members) > 1 && len(c.Queue.Members) == 1 {
			out.Unmirrored++
		}
		out.Added, out.Dropped = out.Added+len(moved.Added), out.Dropped+len(moved.Dropped)
		out.Changes++
		if out.Changes <= maxNamedQueues {
			out.Queues = append(out.Queues, moved)
		}
		if len(moved.Added) > 0 {
			grown = append(grown, c.OldQueue)
		}
	}
	_, err = a.n.Masters.Figures(ctx, grown, func(_ *state.Queue, f info.Figures) error {
		out.Messages += f.Messages
		out.Bytes += f.MessageBytes
		return nil
	})
	return out, err
}

// queuesUnderPolicy returns the queues to which the trial's policy applies.
func queuesUnderPolicy(queues []*state.Queue, t admin.PolicyTrial) (matches []*state.Queue) {
	for _, q := range queues {
		if t.Operator && q.HasOperator && q.OperatorPolicy == t.Policy.Name || !t.Operator && q.HasPolicy && q.Policy == t.Policy.Name {
			matches = append(matches, q)
		}
	}
	return matches
}

// exchangesUnderPolicy counts the exchanges to which the trial's policy applies, and names the first of them.
func exchangesUnderPolicy(exchanges []*state.Exchange, t admin.PolicyTrial) admin.ExchangeMatches {
	matches := admin.ExchangeMatches{Names: []string{}}
	for _, x := range exchanges {
		applied := x.Policy
		if t.Operator {
			applied = x.OperatorPolicy
		}
		if applied != t.Policy.Name {
			continue
		}
		matches.Count++
		if matches.Count <= maxNamedQueues {
			matches.Names = append(matches.Names, x.Name)
		}
	}
	return matches
}

// nodesNotIn returns the nodes that are members of q but not of other, which is another version of the same queue.
func nodesNotIn(q, other *state.Queue) []string {
	nodes := []string{}
	for _, m := range q.Members {
		if !slices.ContainsFunc(other.Members, func(o state.Member) bool { return o.Node == m.Node }) {
			nodes = append(nodes, m.Node)
		}
	}
	return nodes
}
