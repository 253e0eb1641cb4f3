package health

import (
	"context"
	"slices"

	"warren/ctl/admin"
)

// This file decides whether a node counts as in service, which load balancers ask. Refusal.IsFault is true for a fault, and false for a
// refusal that comes from the node's state or configuration, such as maintenance.
//
// A fault normally takes a node out of service only if another node serves clients better. If the LDAP server is down for all nodes, for
// example, they all stay in service, because a load balancer would otherwise also turn away the users who do not need LDAP.

// RefusalsOfState derives from a node's status why it turns clients away. It works with the status of any version of Warren.
func RefusalsOfState(s admin.NodeStatus) []admin.Refusal {
	state := s.State
	switch {
	case s.Witness:
		state = "a witness"
	case s.Maintenance && s.Running:
		state = "in maintenance"
	case s.Suspended:
		state = "not listening, after suspend_listeners"
	case s.Running:
		return nil
	}
	return []admin.Refusal{{Kind: admin.RefusalState, Text: "it is " + state}}
}

// VHostProblem says why some virtual host cannot be used on a node, or returns "" if all can. As in RabbitMQ, virtual hosts count as
// running on a node that an operator has taken out of service.
func VHostProblem(ctx context.Context, node admin.Node, s admin.NodeStatus) (string, error) {
	if !s.Running {
		return "the node is " + s.State, nil
	}
	all, err := admin.Refusals.All(ctx, node, admin.None{})
	if i := slices.IndexFunc(all, admin.Refusal.IsFault); i >= 0 {
		return "the node turns clients away: " + all[i].Text, err
	}
	return "", err
}

// SharedRefusalWarning describes a node that turns some clients away, but stays in service because no other node does better.
func SharedRefusalWarning(s admin.ServiceStatus) string {
	return "no other node serves clients better, but " + s.Refusals[0].Text
}

// IsOutOfService says whether a node's reasons for turning clients away take it out of service, whatever the state of the other nodes. That holds
// for a refusal that is no fault, since the node is then not meant to serve, and for RefusalDisk, since the node then stores nothing that
// clients send.
func IsOutOfService(refusals []admin.Refusal) bool {
	return slices.ContainsFunc(refusals, func(r admin.Refusal) bool { return !r.IsFault() || r.Kind == admin.RefusalDisk })
}

// ServesBetter says whether a node with the refusals in other serves clients better than a node with those in own: its refusals reach fewer
// clients or, with the same reach, are a proper subset. Nodes cannot be better than each other in a cycle, so the comparison never takes
// all of them out of service.
func ServesBetter(other, own []admin.Refusal) bool {
	if IsOutOfService(other) {
		return false
	}
	if theirs, ours := worstReach(other), worstReach(own); theirs != ours {
		return theirs < ours
	}
	return isSubset(other, own) && !isSubset(own, other)
}

// The reach of a refusal says which clients it turns away. The values are ordered from fewest clients to most.
const (
	reachNobody = iota
	reachVHost
	reachUncached // clients whose logins are not in auth_cache
	reachAll
)

// worstReach returns the widest reach among the refusals.
func worstReach(refusals []admin.Refusal) (worst int) {
	for _, r := range refusals {
		switch {
		case r.VHost != "":
			worst = max(worst, reachVHost)
		case r.Kind == admin.RefusalLoginService:
			worst = max(worst, reachUncached)
		default:
			return reachAll
		}
	}
	return worst
}

// isSubset says whether every refusal in some is also in all. It ignores the texts, which may differ between nodes.
func isSubset(some, all []admin.Refusal) bool {
	return !slices.ContainsFunc(some, func(r admin.Refusal) bool {
		return !slices.ContainsFunc(all, func(s admin.Refusal) bool { return s.Kind == r.Kind && s.VHost == r.VHost })
	})
}

// ReachedSize says whether a cluster has at least target members, and a leader. A member that is down counts, as in
// RabbitMQ: a startup probe would otherwise keep restarting the nodes that are left.
func ReachedSize(c admin.Cluster, target int) bool { return c.HasLeader && len(c.Nodes) >= target }
