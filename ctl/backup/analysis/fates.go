package analysis

import (
	"warren/ctl/admin"
	"warren/metadata/state"
)

// Fates says what has become of the queues of earlier backups. It leaves out the queues about which the metadata have nothing to say, such
// as a queue that an application has emptied by consuming, and has then deleted.
func Fates(s *state.State, queues []admin.BackedUpQueue) (fates []admin.QueueFate) {
	all := make([]admin.QueueFate, len(queues))
	// selected has the indexes of the queues that each scope of an erasure selects. The cluster's lists can be long, so each is read once.
	selected := map[state.ErasureScope][]int{}
	for i, q := range queues {
		all[i] = deletionOf(s, q.ID)
		for _, scope := range []state.ErasureScope{{Queue: q.ID}, {Vhost: q.VHost, Name: q.Name}, {Vhost: q.VHost}} {
			selected[scope] = append(selected[scope], i)
		}
	}
	for _, p := range s.FinalPurges() {
		for _, i := range selected[state.ErasureScope{Queue: p.Queue}] {
			all[i].Empty, all[i].PurgedAt = true, p.At
		}
	}
	for _, id := range s.DestroyedQueues() {
		for _, i := range selected[state.ErasureScope{Queue: id}] {
			all[i].Destroyed = true
		}
	}
	for _, e := range s.Erasures(0) {
		var erased []int
		if e.Scope.Queue != 0 {
			erased = append(erased, selected[state.ErasureScope{Queue: e.Scope.Queue}]...)
		}
		if e.Scope.Name != "" || e.Scope.IsWholeVhost() {
			erased = append(erased, selected[state.ErasureScope{Vhost: e.Scope.Vhost, Name: e.Scope.Name}]...)
		}
		for _, i := range erased {
			all[i].ErasedUntil = max(all[i].ErasedUntil, e.Until)
		}
	}
	for _, fate := range all {
		if fate != (admin.QueueFate{ID: fate.ID}) {
			fates = append(fates, fate)
		}
	}
	return fates
}

// deletionOf returns the part of a queue's fate that follows from its tombstone, or from an ID that the cluster has yet to give out.
func deletionOf(s *state.State, id uint64) admin.QueueFate {
	t, kept := s.TombstoneOf(id)
	if !kept {
		return admin.QueueFate{ID: id, Lost: !s.HadQueue(id)}
	}
	q, d := t.Queue(id).Queue, t.Deletion
	return admin.QueueFate{
		ID: id, DeletedAt: d.At, Empty: d.Counted && d.Messages+d.Transient == 0, PurgedAt: q.PurgedAt, LossEpoch: q.LastLossEpoch,
	}
}
