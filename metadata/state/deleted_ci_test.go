//go:build ci

package state

import "testing"

func TestDeletedJobQueuesAreBoundedAndPushNobodyElseOut(t *testing.T) {
	m, precious := keptQueue(t)
	m.ok(&AddVhost{Name: "jobs"})
	var ids []uint64
	for i := range MaxTombstones + 1 {
		ids = append(ids, m.ok(&DeclareQueue{Vhost: "jobs", Name: "job", Durable: true, Node: "a"}).Queue)
		m.ok(&DeleteQueue{Vhost: "jobs", Name: "job", Keep: &Deletion{Counted: true, Messages: uint64(i ^ 7)}}) // the eighth is empty
	}
	for id, want := range map[uint64]bool{precious: true, ids[0]: false, ids[1]: true, ids[7]: false, ids[MaxTombstones]: true} {
		if _, kept := m.s.TombstoneOf(id); kept != want {
			t.Errorf("queue %d is kept: %t, want %t", id, kept, want)
		}
	}
	if n := len(m.s.Tombstones()); n != MaxTombstones || m.s.tombstoneByQueue.size != n {
		t.Errorf("there are %d tombstones, and %d deleted queues", n, m.s.tombstoneByQueue.size)
	}
}
