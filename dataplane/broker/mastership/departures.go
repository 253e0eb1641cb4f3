package mastership

import "warren/metadata/state"

// Departure is a member that left the view together with the master, or was the master.
type Departure struct {
	Of    state.Place
	Epoch uint64 // of the next master
}

// Departures are those since a copy was last master.
type Departures []Departure

// maxDepartures is how many a copy remembers; after more failures in a row without a master in between it may miss a cause to mark messages.
const maxDepartures = 16

// Note remembers who left the view with the master.
func (d *Departures) Note(was, now *state.Queue) {
	if master, ok := was.Member(was.Master); !ok || now.Epoch == was.Epoch || InView(now, master) {
		return
	}
	for _, m := range was.Members {
		if m.State == state.MemberUp && !InView(now, m) {
			*d = append(*d, Departure{state.Place{Node: m.Node, Incarnation: m.Incarnation}, now.Epoch})
		}
	}
	*d = (*d)[max(len(*d)-maxDepartures, 0):]
}

// InView says whether the view of q holds a member of an earlier record.
func InView(q *state.Queue, m state.Member) bool {
	n, ok := q.Member(m.Node)
	return ok && n.State == state.MemberUp && n.Incarnation == m.Incarnation
}

// TakenOut says whether a member that was in the view by an earlier record has been dropped or left out of q's, while its node is up.
func TakenOut(q *state.Queue, m state.Member) bool {
	n, ok := q.Member(m.Node)
	return ok && q.Status == state.QueueRunning && m.State == state.MemberUp && n.State == state.MemberJoining && n.Incarnation == m.Incarnation
}
