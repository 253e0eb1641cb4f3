package broker

import (
	"errors"
	"fmt"

	"warren/dataplane/broker/cluster/membership"
	"warren/dataplane/broker/host/datadir"
	"warren/dataplane/mirror"
	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/store"
	"warren/metadata/raftstore"
)

// This file handles a disk that is outgrown: it was copied while its node was the only member, and is back after the cluster has grown
// (recovery.md, An outdated store). The node has started as a cluster of its own by then.

// leaveOutgrownCluster implements raftstore's Config.Outgrown. It makes the node start again, as a member of the real leader's cluster.
func (n *Node) leaveOutgrownCluster(leader raftstore.Peer) {
	n.log.Warn(membership.ErrOutdated.Error()+": it is from before the cluster had other members. They send the metadata and "+
		"their messages again, and this disk's messages are quarantined; see 'warren doctor'", "path", n.cfg.DataDir, "leader", leader.Name)
	n.outgrownBy.Store(&leader)
	n.next.CompareAndSwap(uint32(NextNothing), uint32(NextNode))
	n.Stop()
}

// giveUpOutgrownDisk quarantines all messages, and marks the data directory as outdated. The node has begun epochs by itself, and the cluster
// may have used the same numbers for other messages, so none of its copies can be compared with a master. The leader is noted as a member,
// because the next start knows no other node to ask. The metadata are closed, so that nothing overwrites that list.
func (n *Node) giveUpOutgrownDisk(leader raftstore.Peer) error {
	messages := n.storage.Store()
	for _, id := range messages.IDs() {
		label := store.Label{Why: mirror.WhyOutgrown}
		if q, known := (currentInc{n}).queue(id); known {
			label.VHost, label.Name = q.Vhost, q.Name
		}
		if _, err := messages.SetAsideAs(id, label); err != nil && !errors.Is(err, backingqueue.ErrNotFound) {
			return fmt.Errorf("quarantine the messages of the outdated disk: %w", err)
		}
	}
	members := []datadir.Member{{Node: n.cfg.Node, Address: n.cfg.InternodeAddress()}, {Node: leader.Name, Address: leader.Addr, Voter: true}}
	return errors.Join(n.data.SetMembers(members), n.data.SetOutdated(n.data.Identity().Incarnation))
}
