package server

import (
	"context"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/queues/harm"
	"warren/metadata/state"
)

// This file implements trials, the dry runs of policy changes. A command is applied to a copy of the metadata, so the result is exactly
// what the cluster would decide.

// maxNamedQueues is the largest number of queues that one list in the result of a trial or forecast names.
const maxNamedQueues = 100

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
	before, after, err := a.try(ctx, set)
	if err != nil {
		return out, refusal(err)
	}
	summariseEffects(&out, a.judge(ctx, before, after))
	if unmet, fatal := harm.UnmetMirroring(&set.Policy, after.Nodes()); unmet != "" && !fatal { // SkippedQueues has a fatal one
		out.Effects = append(out.Effects, info.Effect{Kind: info.EffectNote, Detail: unmet})
		out.Warnings = append(out.Warnings, unmet)
	}
	out.Exchanges = exchangesUnderPolicy(after.Exchanges(t.Policy.VHost), t)
	matches := queuesUnderPolicy(after.VhostQueues(t.Policy.VHost), t)
	for _, q := range matches {
		addAffectedQueue(&out.Matches, q, "")
	}
	var grown []*state.Queue
	for _, c := range state.Compare(before, after).Queues {
		moved := admin.CopyChanges{VHost: c.After.Vhost, Name: c.After.Name, Added: nodesNotIn(c.After, c.Before), Dropped: nodesNotIn(c.Before, c.After)}
		if len(moved.Added)+len(moved.Dropped) == 0 {
			continue
		}
		if len(c.Before.Members) > 1 && len(c.After.Members) == 1 {
			out.Unmirrored++
		}
		out.Added, out.Dropped = out.Added+len(moved.Added), out.Dropped+len(moved.Dropped)
		out.Changes++
		if out.Changes <= maxNamedQueues {
			out.Queues = append(out.Queues, moved)
		}
		if len(moved.Added) > 0 {
			grown = append(grown, c.Before)
		}
	}
	_, err = a.n.Masters.Figures(ctx, grown, func(_ *state.Queue, f info.Figures) error {
		out.Messages += f.Messages
		out.Bytes += f.MessageBytes
		return nil
	})
	return out, err
}

// tryClearing returns the effects of clearing a policy.
func (a policyAdmin) tryClearing(ctx context.Context, t admin.PolicyTrial) ([]info.Effect, error) {
	review := &admin.Review{DryRun: true, Effects: []info.Effect{}}
	err := a.clearPolicy(admin.WithReview(ctx, review), t.Policy.VHost, t.Policy.Name, t.Operator)
	return review.Effects, err
}

// summariseEffects adds the effects to the outcome of a trial, and fills in the fields that repeat them.
func summariseEffects(out *admin.PolicyOutcome, effects []info.Effect) {
	const maxNamedSingleCopies = 5
	out.Effects, out.SingleCopies.Names = append([]info.Effect{}, effects...), []string{}
	var others []info.Effect
	for _, e := range effects {
		switch single := &out.SingleCopies; e.Kind {
		case info.EffectPassedOver:
			out.SkippedQueues = append(out.SkippedQueues, e.Detail)
		case info.EffectUnsynchronised:
			if e.Messages() == info.UnknownMessages {
				single.Uncounted += len(e.Objects)
			} else {
				single.Queues, single.Messages = single.Queues+len(e.Objects), single.Messages+uint64(e.Messages())
			}
			names := append(single.Names, e.Names()...)
			single.Names = names[:min(len(names), maxNamedSingleCopies)]
		default:
			others = append(others, e)
		}
	}
	out.Warnings = admin.Sentences(others, info.Effect.Advice)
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
