package health

import (
	"context"
	"slices"

	"warren/ctl/admin"
)

// RefusalsOfState are the reasons to turn clients away that the status of a node of any version shows.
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

// VHostTrouble says why a virtual host cannot be used on a node; "" if all can. As in RabbitMQ, they count as running
// on a node that an operator has taken out of service.
func VHostTrouble(ctx context.Context, node admin.Node, s admin.NodeStatus) (string, error) {
	if !s.Running {
		return "the node is " + s.State, nil
	}
	all, err := admin.Refusals.All(ctx, node, admin.None{})
	if i := slices.IndexFunc(all, admin.Refusal.Trouble); i >= 0 {
		return "the node turns clients away: " + all[i].Text, err
	}
	return "", err
}

// SharedTrouble describes a node that is in service although it has refusals.
func SharedTrouble(s admin.Service) string {
	return "no other node serves clients better, but " + s.Refusals[0].Text
}

// Unfit says whether refusals take a node out of service whatever the state of the others.
func Unfit(refusals []admin.Refusal) bool {
	return slices.ContainsFunc(refusals, func(r admin.Refusal) bool { return !r.Trouble() || r.Kind == admin.RefusalDisk })
}

// ServesBetter says whether a node with the refusals other serves clients better than one with own. The order has no
// cycle, so at least one of the nodes that are not Unfit stays in service.
func ServesBetter(other, own []admin.Refusal) bool {
	if Unfit(other) {
		return false
	}
	if theirs, ours := worstReach(other), worstReach(own); theirs != ours {
		return theirs < ours
	}
	return among(other, own) && !among(own, other)
}

// Whom a refusal turns away, from fewest to most.
const (
	reachNobody = iota
	reachVHost
	reachUncached // those whose logins auth_cache does not hold
	reachAll
)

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

// among says whether all has each of some. The texts may differ between nodes.
func among(some, all []admin.Refusal) bool {
	return !slices.ContainsFunc(some, func(r admin.Refusal) bool {
		return !slices.ContainsFunc(all, func(s admin.Refusal) bool { return s.Kind == r.Kind && s.VHost == r.VHost })
	})
}

// ReachedSize says whether a cluster has at least target members, and a leader. A member that is down counts, as in
// RabbitMQ: a startup probe would otherwise keep restarting the nodes that are left.
func ReachedSize(c admin.Cluster, target int) bool { return c.HasLeader && len(c.Nodes) >= target }
