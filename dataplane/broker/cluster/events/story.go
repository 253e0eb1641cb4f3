package events

import (
	"log/slog"

	"warren/metadata/state"
)

// LogNodes logs what the changes of one metadata command mean for the members of the cluster. Every node logs this, because an operator may
// later look at any node's log.
func LogNodes(log *slog.Logger, self string, changes []state.Change) {
	for _, c := range changes {
		if c.Kind == state.NodeForgotten {
			log.Info("peer was removed from the cluster", "peer", c.OldNode.Name)
		}
		if c.Kind != state.NodeChanged || c.OldNode != nil && c.OldNode.Status == c.Node.Status {
			continue
		}
		n, wasUp := c.Node, c.OldNode != nil && c.OldNode.Status.Up()
		switch {
		case n.Name == self && n.Status == state.NodeDraining && wasUp:
			log.Info("node is in maintenance")
		case n.Name == self && n.Status == state.NodeRunning && wasUp:
			log.Info("node is out of maintenance")
		case n.Name == self:
		case n.Status == state.NodeDown && n.Fenced:
			log.Warn("peer is down", "peer", n.Name, "incarnation", n.Incarnation, "reason", "it ended without an orderly stop")
		case n.Status == state.NodeDown:
			log.Warn("peer is down", "peer", n.Name, "incarnation", n.Incarnation, "reason", "it does not answer")
		case n.Status == state.NodeStopped:
			log.Info("peer has stopped", "peer", n.Name, "incarnation", n.Incarnation)
		case n.Status == state.NodeDraining:
			log.Info("peer is in maintenance", "peer", n.Name)
		default:
			log.Info("peer is up", "peer", n.Name, "incarnation", n.Incarnation, "version", n.Versions.Software)
		}
	}
}

// LogPromotions logs why queues have got their master on this node. handsOver returns the reason why a node hands its masters over, such as
// "is stopping", or "".
func LogPromotions(log *slog.Logger, self string, handsOver func(node string) string, changes []state.Change) {
	ended := map[string]state.NodeStatus{}
	for _, c := range changes {
		if c.Kind == state.NodeChanged && !c.Node.Status.Up() {
			ended[c.Node.Name] = c.Node.Status
		}
	}
	for _, c := range changes {
		old, now := c.OldQueue, c.Queue
		if c.Kind != state.QueueChanged || old == nil || now.Status != state.QueueRunning || now.Master != self ||
			old.Status == state.QueueRunning && old.Master == self {
			continue
		}
		log.Info("this node's copy is promoted", "queue", now.Name, "vhost", now.Vhost, "epoch", now.Epoch, "was", old.Master,
			"reason", promotionReason(old, now, ended, handsOver))
	}
}

// promotionReason says in words why a queue has a new master. ended has the nodes that went down or stopped by the same command.
func promotionReason(old, now *state.Queue, ended map[string]state.NodeStatus, handsOver func(node string) string) string {
	status, nodeEnded := ended[old.Master]
	master, stays := now.Member(old.Master)
	switch {
	case old.Status != state.QueueRunning && now.LastLossEpoch == now.Epoch: // this promotion has counted a loss
		return "the queue was down, and an operator or its policy chose a copy that is not synchronised"
	case old.Status != state.QueueRunning:
		return "the queue was down, and this copy is complete"
	case nodeEnded && status == state.NodeStopped:
		return "the master's node has stopped"
	case nodeEnded:
		return "the master's node is down"
	case stays && master.State != state.MemberUp:
		return "the master's copy has failed"
	}
	if why := handsOver(old.Master); why != "" {
		return "the master's node " + why
	}
	return "the master was handed over: for a policy, a rebalancing, an operator's command or a slow disk"
}
