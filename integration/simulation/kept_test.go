package simulation

import (
	"context"
	"errors"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/mirror"
	"warren/dataplane/storage/store"
)

// This file removes the deleted queues that a history has left, and checks that they leave the disks.

// forgetDeleted destroys the virtual hosts that errands have left, and all that the cluster keeps of deleted queues and virtual hosts. It
// returns the IDs of the queues that were destroyed in the whole history.
func (c *Cluster) forgetDeleted() (destroyed []uint64) {
	c.t.Helper()
	n := c.Nodes[0]
	for _, v := range n.metadataNow().Vhosts() {
		if strings.HasPrefix(v.Name, errandPrefix) {
			insist(n, admin.DeleteVHost, admin.VHostDeletion{Name: v.Name, ForGood: true})
		}
	}
	c.await(recovery, "all deletions are forgotten", func() error {
		return n.Ask(func(ctx context.Context, node admin.Node) error {
			all, err := admin.ListDeleted.All(ctx, node, admin.DeletedSelector{})
			for _, d := range all {
				choice := admin.DeletedSelector{VHost: d.VHost, ID: d.ID}
				if d.Kind == info.DeletedQueue {
					choice.Queue = d.Name
				}
				err = errors.Join(err, forgetting(choice)(ctx, node))
			}
			return err
		})
	})
	return n.metadataNow().DestroyedQueues()
}

// holdNothingOf checks that the disks of nodes that have ended have no copy of the queues, and have not quarantined one as deleted.
func (c *Cluster) holdNothingOf(queues []uint64) {
	c.t.Helper()
	for _, n := range c.Nodes {
		s, err := store.Open(store.Options{Dir: storeDir, FS: n.disk.mem, Passive: true})
		if err != nil {
			c.t.Errorf("read the disk of %s: %v", n.Name(), err)
			return
		}
		for _, id := range s.IDs() {
			if slices.Contains(queues, uint64(id)) {
				c.t.Errorf("a destroyed queue stays on a disk\n%s has queue %d", n.Name(), id)
			}
		}
		sets, err := s.QuarantineSets()
		for _, set := range sets {
			id := uint64(set.Queue)
			destroyed := set.Why == mirror.WhyDeleted && slices.Contains(queues, id)
			if destroyed && !formerCopy.allows(!c.witness.hadCopyAtDeletions(n.Name(), id)) {
				c.t.Errorf("a destroyed queue stays in quarantine\n%s has %d messages of queue %d", n.Name(), set.Messages, set.Queue)
			}
		}
		if err = errors.Join(err, s.Close()); err != nil {
			c.t.Errorf("read the quarantine of %s: %v", n.Name(), err)
		}
	}
}
