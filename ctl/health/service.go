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

// Refusals asks a node why it turns clients away. Of one that does not know the question, the status has to do.
func Refusals(ctx context.Context, node admin.Node) ([]admin.Refusal, error) {
	all, err := admin.Refusals.All(ctx, node, admin.None{})
	if admin.CodeOf(err) != admin.CodeUnsupported {
		return all, err
	}
	s, err := admin.Status.Ask(ctx, node, admin.None{})
	return RefusalsOfState(s), err
}

// VHostTrouble says why a virtual host cannot be used on a node; "" if all can. As in RabbitMQ, they count as running
// on a node that an operator has taken out of service.
func VHostTrouble(ctx context.Context, node admin.Node, s admin.NodeStatus) (string, error) {
	if !s.Running {
		return "the node is " + s.State, nil
	}
	all, err := Refusals(ctx, node)
	if i := slices.IndexFunc(all, admin.Refusal.Trouble); i >= 0 {
		return "the node turns clients away: " + all[i].Text, err
	}
	return "", err
}
