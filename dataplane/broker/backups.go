package broker

import "warren/dataplane/broker/queues/queuehost"

// Backups returns the service for backups and restores from this node's copies of queues. It returns ErrNotUp while the node takes no part
// in its cluster.
func (n *Node) Backups() (queuehost.Backups, error) {
	host := currentInc{n}.queues()
	if host == nil {
		return queuehost.Backups{}, ErrNotUp
	}
	return queuehost.Backups{Host: host, Sessions: &n.backups, Blocked: func() bool { return n.Alarms.All() != 0 }}, nil
}
