package server

import (
	"bytes"
	"context"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/monitor/health"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/cluster/events"
	"warren/dataplane/message/field"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// This file converts the metadata's records of queues into the descriptions that operators see.

// describer describes the queues of one listing. Most queues have the same arguments and policy as the previous one, so it caches the last
// decoded values and shares them.
type describer struct {
	visibility admin.ClusterVisibility            // whether this node has a majority, and which peers it does not reach
	masters    map[string]admin.ClusterVisibility // the same for the nodes of the queues' masters, by node
	// arguments is the decoded form of encoded, and policy is the JSON of definition. Both pairs are those of an earlier queue.
	encoded    []byte
	arguments  info.Arguments
	definition policy.Definition
	policy     info.JSON
}

func (a *adapter) describer(ctx context.Context, queues []*state.Queue) *describer {
	masters := a.prober.VisibilityOfMasters(ctx, queues)
	return &describer{visibility: a.prober.Visibility(), masters: masters}
}

// queueInfo describes a queue from its record in the metadata and the figures that its master has reported.
func (d *describer) queueInfo(q *state.Queue, f info.Figures) info.Queue {
	if !bytes.Equal(q.Arguments, d.encoded) {
		d.encoded, d.arguments = q.Arguments, field.DescribeTable(q.Arguments)
	}
	pid := func(node string) info.PID {
		m, _ := q.Member(node)
		return info.PID{Node: node, Creation: m.Incarnation, ID: q.ID}
	}
	out := info.Queue{
		Name: q.Name, VHost: q.Vhost, Node: q.Master, Durable: q.Durable, AutoDelete: q.AutoDelete, Exclusive: q.Exclusive,
		Arguments: d.arguments, Policy: q.Policy, OperatorPolicy: q.OperatorPolicy, Mirrored: q.Mirrored(), State: q.Status.String(), Figures: f,
		Protected: q.Protected, Paused: q.Paused, FormerDeclarations: len(q.FormerDeclarations), Replicas: q.Replicas(),
		Type: q.DeclaredType().String(), SynchronisedCopies: q.SynchronisedCopies(), MinCopies: q.MinCopies(), Confirms: confirmsOf(q),
	}
	if q.HasPolicy || q.HasOperator {
		if d.policy == "" || !slices.Equal(q.Effective, d.definition) {
			d.definition, d.policy = q.Effective, info.JSON(q.PolicyDefinition().JSON())
		}
		out.EffectivePolicy = d.policy
	}
	if f.Syncing {
		out.State = "syncing"
	}
	if q.Status == state.QueueRunning && q.Type.ByMajority() && q.MembersUp() < q.MinCopies() {
		out.State = "minority"
	}
	if q.Status == state.QueueRunning {
		out.PID = pid(q.Master)
	}
	out.OwnerPID = events.OwnerPID(q)
	all, synchronised := q.Mirrors()
	for _, node := range all {
		out.Mirrors = append(out.Mirrors, pid(node))
	}
	for _, node := range synchronised {
		out.InSync = append(out.InSync, pid(node))
	}
	for _, m := range q.Members {
		if m.StandsInTemporarily() {
			out.StandIns = append(out.StandIns, m.Node)
		}
		if q.Status == state.QueueRunning && m.State != state.MemberUp {
			out.Returning = append(out.Returning, m.Node)
		}
	}
	hideUnconfirmedState(&out, d.visibility)
	// A queue that the metadata list as running confirms nothing while a link of its ring is broken or its master's node is paused.
	if out.State != admin.StateUnknown && health.ConfirmStallReason(q, d.masters) != "" {
		out.Confirms = info.ConfirmsWaiting
	}
	return out
}

// confirmsOf returns the value of info.Queue.Confirms, which says whether and on how many disks the queue confirms. A mirror that is not
// synchronised yet gets every new message, so it counts as a disk.
func confirmsOf(q *state.Queue) string {
	switch {
	case q.Status != state.QueueRunning:
		return ""
	case !q.HasMinCopies() && q.Type.ByMajority():
		return info.ConfirmsWaiting
	case !q.HasMinCopies():
		return info.ConfirmsRefused
	// Members lists the members that are up first, so the queue has a second copy up only if Members[1] is.
	case len(q.Members) == 1 || q.Members[1].State != state.MemberUp:
		return info.ConfirmsOneDisk
	}
	return info.ConfirmsReplicated
}
