package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
)

// This file asks a cluster what has become of the queues of earlier backups. The answers decide which of those backups have to be kept
// (docs/design/backup.md, Retention).

// fatesAtOnce is how many queues one request asks about, so that it fits into a frame.
const fatesAtOnce = 1000

// noteFates records in the manifest which queues have expired, were deleted or were erased, so that prune need not keep older backups for
// them. If the cluster does not say, prune keeps those backups.
func (c *backupJob) noteFates(ctx context.Context, b *archive.Backup) error {
	var expired []uint64
	err := c.cluster.onAnyNode(ctx, func(ctx context.Context, n admin.Node) (err error) {
		expired, err = admin.BackupExpired.Ask(ctx, n, admin.None{})
		return err
	})
	if err != nil {
		c.notes = append(c.notes, fmt.Sprintf("the cluster did not say which queues have expired, so prune keeps their backups: %v", err))
	}
	return c.dir.NoteFates(b, expired, func(queues []*archive.Queue) []admin.QueueFate {
		fates, err := c.cluster.fates(ctx, queues)
		if err != nil {
			c.notes = append(c.notes, fmt.Sprintf("the cluster did not say which queues were erased, so prune keeps their backups: %v", err))
		}
		return fates
	})
}

// Fates says what has become of queues of earlier cuts.
func (s *Site) Fates(ctx context.Context, queues []*archive.Queue) ([]admin.QueueFate, error) {
	// A node may have been removed, together with its queues, since the round began.
	if err := s.Refresh(ctx); err != nil {
		return nil, err
	}
	return s.cluster.fates(ctx, queues)
}

// fates returns at most one fate for each of the queues.
func (c *cluster) fates(ctx context.Context, queues []*archive.Queue) ([]admin.QueueFate, error) {
	byID := archive.Fates{}
	for batch := range slices.Chunk(archive.Identify(queues), fatesAtOnce) {
		if c.info.KeepDeleted == nil { // some node may be of a release that does not know the request
			break
		}
		var more []admin.QueueFate
		err := c.onAnyNode(ctx, func(ctx context.Context, n admin.Node) (err error) {
			more, err = admin.BackupFates.All(ctx, n, admin.BackupFatesRequest{Queues: batch})
			return err
		})
		if err != nil {
			return nil, err
		}
		for _, fate := range more {
			byID[fate.ID] = fate
		}
	}
	// The removal of a node from the cluster deletes the queues that only this node had, and leaves no record of them.
	for _, q := range queues {
		fate := byID[q.ID]
		wasDeleted := fate.DeletedAt != 0 || fate.Empty || fate.Destroyed
		if !wasDeleted && c.hasRemovedMasterOf(q) {
			fate.ID, fate.Lost = q.ID, true
			byID[q.ID] = fate
		}
	}
	return slices.Collect(maps.Values(byID)), nil
}

// hasRemovedMasterOf reports whether the node that was a queue's master at the time of its backup is no longer part of the cluster.
func (c *cluster) hasRemovedMasterOf(q *archive.Queue) bool {
	term := strings.Fields(q.Term) // the epoch, the master's node, and more
	if len(term) < 2 {
		return false
	}
	_, member := c.info.Addresses[term[1]]
	return !member
}
