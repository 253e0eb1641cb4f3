package messageadmin

import (
	"slices"

	"warren/dataplane/door"
	"warren/dataplane/queue/selection"
	"warren/metadata/state"
)

// marked is a queue's number in the ids that operators get. Masters know only the plain one.
func (s *Service) marked(q *state.Queue) (number uint64) {
	s.cfg.View(func(st *state.State) { number = q.ID + selection.Mark(st.ClusterID()) })
	return number
}

// forMaster returns an operator's selection as the queue's master takes it. The id of another cluster matches nothing there.
func (s *Service) forMaster(q *state.Queue, of selection.Selection) selection.Selection {
	marked := s.marked(q)
	of.IDs = slices.Clone(of.IDs)
	for i := range of.IDs {
		if of.IDs[i].Queue == marked {
			of.IDs[i].Queue = q.ID
		}
	}
	return of
}

// refuseDoubtful refuses to move or delete by conditions that may select other messages than were meant.
func (s *Service) refuseDoubtful(q *state.Queue, of *selection.Selection) error {
	if name := of.Blank(); name != "" {
		return door.Errorf(door.PreconditionFailed, `%s is empty, which would select every message that has none; if you mean those, select "without":%[1]q`, name)
	}
	i := slices.IndexFunc(of.IDs, func(id selection.ID) bool { return id.Queue == q.ID })
	if i >= 0 {
		return door.Errorf(door.PreconditionFailed, "the id %s is of an older version, and does not say of which cluster it is; "+
			"list the message by that id, check that it is the right one, and use the id that is shown", of.IDs[i])
	}
	return nil
}
