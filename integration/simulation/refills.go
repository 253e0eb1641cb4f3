package simulation

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"warren/ctl/admin"
	"warren/metadata/state"
)

// refills follows which copies the cluster must fill without an operator, even under manual synchronisation: each copy
// that was once synchronised, and each stand-in for such a copy. It does not read Member.AutoSync, which is the product's
// own answer to that question.
type refills struct {
	mu   sync.Mutex
	owed map[uint64][]string // the nodes of those copies, by the queue's ID
}

// observe takes a queue's new record, and says whether a copy has just been filled again.
func (r *refills) observe(old, now *state.Queue) (refilled bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.owed == nil {
		r.owed = map[uint64][]string{}
	}
	before := r.owed[now.ID]
	var owed []string
	for _, m := range now.Members {
		if m.Synchronised || slices.Contains(before, m.Node) || slices.Contains(before, m.Replaces) {
			owed = append(owed, m.Node)
		}
		if old != nil && m.Synchronised && m.Node != now.Master && slices.Contains(before, m.Node) {
			earlier, _ := old.Member(m.Node)
			refilled = refilled || !earlier.Synchronised
		}
	}
	r.owed[now.ID] = owed
	return refilled
}

// unsynchronised returns the nodes of a queue's unsynchronised copies: those that the cluster must fill by itself, and
// the new ones, which may wait for sync_queue.
func (r *refills) unsynchronised(q *state.Queue) (owed, fresh []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, m := range q.Members {
		switch {
		case m.Synchronised:
		case slices.Contains(r.owed[q.ID], m.Node):
			owed = append(owed, m.Node)
		default:
			fresh = append(fresh, m.Node)
		}
	}
	return owed, fresh
}

// awaitRefills fails unless the queue runs again, and all its copies that were once synchronised are synchronised again.
// The caller has mended all faults.
func (c *Cluster) awaitRefills(queue string) {
	c.t.Helper()
	c.await(mending, "every copy that was once synchronised is filled again", func() error {
		q, _ := c.witness.record(queue)
		if masterOf(q) == "" {
			return fmt.Errorf("%s is down under %s", queue, q.Effective.JSON())
		}
		if owed, _ := c.witness.refills.unsynchronised(q); len(owed) > 0 {
			return fmt.Errorf("the copies of %s on %v are not, under %s\nthe members are %+v", queue, owed, q.Effective.JSON(), q.Members)
		}
		return nil
	})
}

// syncNewMirrors runs sync_queue if only mirrors that were never synchronised are waiting for it. That command would
// also fill the other copies, and so hide that the cluster has failed to do that by itself.
func (c *Cluster) syncNewMirrors(queue string) {
	q, _ := c.witness.record(queue)
	if masterOf(q) == "" || !syncsManually(q) {
		return
	}
	if owed, fresh := c.witness.refills.unsynchronised(q); len(owed) > 0 || len(fresh) == 0 {
		return
	}
	err := c.Nodes[0].askWithin(time.Second, func(ctx context.Context, n admin.Node) error {
		return admin.SyncQueue.Do(ctx, n, admin.ObjectName{VHost: "/", Name: queue})
	})
	c.Note(fmt.Sprintf("an operator synchronises the new mirrors of %s: %v", queue, err))
}

// syncsManually says whether a policy mirrors the queue and leaves its new mirrors to sync_queue.
func syncsManually(q *state.Queue) bool {
	ha := q.Effective.HA()
	return ha.Mode != "" && ha.SyncMode == "manual" && !q.Type.ByMajority()
}
