package state

import "testing"

func TestOnlyNewMirrorsWaitForSyncQueue(t *testing.T) {
	m, id := withStandIn(t, "a", "b", "c")
	q := m.queue(id)
	m.expectThat(id, "filled unasked", q.SyncsAutomatically, "a b")
	m.expectThat(id, "waiting for sync_queue", q.WaitsForSyncQueue, "")
	if fresh := (Member{Node: "d"}); !q.WaitsForSyncQueue(fresh) {
		t.Error("a new mirror does not wait for sync_queue")
	}
	if holder := (Member{Node: "d", Temporary: true, Holder: true}); !q.SyncsAutomatically(holder) || holder.StandsInTemporarily() {
		t.Error("a readmitted holder is taken for a stand-in")
	}
}
