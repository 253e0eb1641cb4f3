package node

import (
	"context"
	"slices"

	"warren/ctl/admin"
	"warren/metadata/state"
)

func (a *adapter) tryZone(ctx context.Context, zone admin.Named) (admin.ZoneOutcome, error) {
	out := admin.ZoneOutcome{StopOutcome: noOutcome(), Nodes: []string{}, Refuse: noFates()}
	var failure *state.NodesDown
	voters := a.n.Voters()
	a.n.View(func(s *state.State) {
		if slices.Contains(s.Zones(), zone.Name) {
			failure, out.NoMajority = s.ZoneFailure(zone.Name), !s.MajorityWithout(zone.Name, voters)
		}
	})
	if failure == nil {
		return out, admin.Errorf(admin.CodeNotFound, "no node is in zone '%s'", zone.Name)
	}
	if len(failure.Nodes) == 0 {
		return out, nil
	}
	for _, n := range failure.Nodes {
		out.Nodes = append(out.Nodes, n.Node)
	}
	changes, _, err := a.try(ctx, failure)
	if err != nil {
		return out, refusal(err)
	}
	noteFates(&out.StopOutcome, changes, out.Nodes)
	for _, c := range changes {
		if c.Kind == state.QueueChanged && refuses(c.Queue) && !refuses(c.OldQueue) {
			fate(&out.Refuse, c.Queue, "")
		}
	}
	return out, nil
}

// refuses tells whether a queue runs with too few copies to confirm a publish.
func refuses(q *state.Queue) bool { return q.Status == state.QueueRunning && !q.HasMinCopies() }

// addZones tells, of a queue that runs, what the failure of each zone would do to it.
func (a *adapter) addZones(ring *admin.RingInfo, q *state.Queue) {
	if q.Status != state.QueueRunning {
		return
	}
	voters := a.n.Voters()
	a.n.View(func(s *state.State) {
		for _, zone := range s.Zones() {
			f := admin.ZoneFate{Zone: zone, NoMajority: !s.MajorityWithout(zone, voters)}
			after, exists := s.WithoutZone(q, zone)
			if f.Deleted = !exists; exists && after.Status == state.QueueRunning {
				f.Master, f.Loss, f.Refuse = after.Master, after.LastLossEpoch > q.LastLossEpoch, refuses(after)
			}
			ring.Zones = append(ring.Zones, f)
		}
		_, _, ring.Misplaced = q.Misplaced(s.Placement())
	})
}
