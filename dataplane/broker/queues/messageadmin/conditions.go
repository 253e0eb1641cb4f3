package messageadmin

import (
	"slices"

	"warren/dataplane/door"
	"warren/dataplane/queue/selection"
	"warren/metadata/state"
)

// A message ID consists of the queue's number and the message's position. Two clusters can have the same queue numbers, so an ID that an
// operator has copied from one cluster could delete an unrelated message in another. This file prevents that by making the IDs specific to
// the cluster, and refuses selections that are ambiguous.

// publicQueueID returns the queue's number as it appears in the message IDs that operators see: the queue's ID plus a mark of this cluster.
// Masters know only the plain ID.
func (s *Service) publicQueueID(q *state.Queue) (number uint64) {
	s.cfg.View(func(st *state.State) { number = q.ID + selection.ClusterTag(st.ClusterID()) })
	return number
}

// selectionForMaster translates the message IDs in an operator's selection to the form that the queue's master uses. An ID from another cluster
// matches nothing there.
func (s *Service) selectionForMaster(q *state.Queue, of selection.Selection) selection.Selection {
	publicQueueID := s.publicQueueID(q)
	of.IDs = slices.Clone(of.IDs)
	for i := range of.IDs {
		if of.IDs[i].Queue == publicQueueID {
			of.IDs[i].Queue = q.ID
		}
	}
	return of
}

// refuseAmbiguousSelection refuses to move or delete by conditions that may select other messages than the operator meant.
func (s *Service) refuseAmbiguousSelection(q *state.Queue, of *selection.Selection) error {
	if name := of.EmptyCondition(); name != "" {
		return door.Errorf(door.PreconditionFailed, `%s is empty, which would select every message that has none; if you mean those, select "without":%[1]q`, name)
	}
	// An ID with the plain queue ID lacks the cluster's mark, so it may name a message of another cluster.
	i := slices.IndexFunc(of.IDs, func(id selection.ID) bool { return id.Queue == q.ID })
	if i >= 0 {
		return door.Errorf(door.PreconditionFailed, "the id %s is of an older version, and does not say of which cluster it is; "+
			"list the message by that id, check that it is the right one, and use the id that is shown", of.IDs[i])
	}
	return nil
}
