package queueadmin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// mayWriteBacklog reports whether an alteration may make the queue's copies write the messages that they already hold.
func (a Alteration) mayWriteBacklog() bool {
	return a.Durable || a.Set["x-queue-type"] == state.Quorum.String()
}

// awaitBacklogWritten waits until the copies that are synchronised in before, the queue's record before an alteration, have their backlogs
// on disk. It gives up if none of them makes progress for applyTimeout. A copy that restarts meanwhile has lost what it had not written,
// and must be synchronised again.
func (m *Masters) awaitBacklogWritten(ctx context.Context, before *state.Queue) error {
	positions := map[string]uint64{} // how far each awaited copy has come
	for _, member := range before.Members {
		if member.State == state.MemberUp && member.Synchronised {
			positions[member.Node] = 0
		}
	}
	m.metadata.AwaitEverywhere(ctx) // the copies must know of the alteration
	for progressed := time.Now(); ; {
		q, exists := m.record(before.ID)
		if !exists {
			return fmt.Errorf("%s was deleted before its backlog was on disk", nameOf(before))
		}
		marks := m.Watermarks(ctx, q)
		for node, position := range positions {
			member, placed := q.Member(node)
			switch mark, answered := marks[node]; {
			case !placed, answered && member.Synchronised && !mark.WritesBacklog:
				delete(positions, node)
			case mark.BacklogPosition > position:
				positions[node], progressed = mark.BacklogPosition, time.Now()
			}
		}
		if q.Status == state.QueueDown {
			return fmt.Errorf("the change of %s is recorded, but the queue went down, and may have lost a part of its backlog", nameOf(q))
		}
		if len(positions) == 0 {
			return nil
		}
		if time.Since(progressed) > applyTimeout || !retry.Sleep(ctx, syncPoll) {
			return fmt.Errorf("the change of %s is recorded, but its backlog is not on disk yet on %s; that needs a running node with free disk "+
				"space. Repeat the command to wait again", nameOf(q), strings.Join(slices.Sorted(maps.Keys(positions)), " and "))
		}
	}
}
