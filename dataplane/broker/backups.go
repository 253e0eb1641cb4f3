package broker

import "warren/dataplane/broker/queues/copyaccess"

// Backups returns the service for backups and restores from this node's copies of queues. It returns ErrNotUp while the node takes no part
// in its cluster.
func (n *Node) Backups() (copyaccess.Backups, error) {
	host := currentInc{n}.queues()
	if host == nil {
		return copyaccess.Backups{}, ErrNotUp
	}
	return copyaccess.Backups{Copies: host.Copies(), Sessions: &n.backups, Blocked: func() bool { return n.Alarms.All() != 0 }}, nil
}
