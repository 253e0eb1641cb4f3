package history

import (
	"cmp"
	"slices"
	"time"
)

// This file groups the events of the cluster's history into incidents. Events about nodes, conditions such as alarms, and policies are
// causes, and events about queues are effects. Events that one command of the metadata has caused have the same Index, and an event that no
// command has caused has the Index 0. A routine event is one that occurs by the thousand, such as a mirror joining. A pause is a period in
// which a node has no majority.

// Incident is a group of events with one cause, such as the death of a node and its effects on queues.
type Incident struct {
	Time     int64 // Unix milliseconds
	Ended    int64 // 0: no end was recorded, or it is of a kind that has none
	Kind     Kind  // the kind of its first event
	Node     string
	Severity Severity
	Text     string
	Events   []Event // oldest first
}

// Details returns at most limit of the events, oldest first. Those about mirrors are the first to be left out, and then
// those about single queues.
func (i Incident) Details(limit int) []Event {
	rank := func(e Event) int {
		switch {
		case e.routine():
			return 3
		case e.Kind == Promotion, e.Kind == QueueUp:
			return 2
		case e.Queue != "":
			return 1
		}
		return 0
	}
	shown := slices.Clone(i.Events)
	slices.SortStableFunc(shown, func(a, b Event) int { return cmp.Compare(rank(a), rank(b)) })
	shown = shown[:min(limit, len(shown))]
	slices.SortStableFunc(shown, func(a, b Event) int { return cmp.Compare(a.Time, b.Time) })
	return shown
}

// Severity says how much an incident matters.
type Severity string

// All severities, as in the doctor's findings.
const (
	Critical Severity = "critical"
	Warning  Severity = "warning"
	Note     Severity = "note"
)

const (
	// groupingWindow is how far apart events may be, in milliseconds, to be grouped by their times alone.
	groupingWindow = int64(time.Minute / time.Millisecond)
	// settlingTime is how long after its end an incident still collects events, such as mirrors being filled or an alarm returning.
	settlingTime = 10 * groupingWindow
)

// draft is an incident while it is being assembled. Its events are divided into causes, and their effects on queues in Events.
type draft struct {
	Incident
	causes []Event // events of nodes, conditions or policies; none if only queues have events
	// recordedLate means that the node's failure could be recorded only when a majority was back, so its real time is unknown.
	recordedLate bool
	// scope is appended to statements that nothing was lost, if only some virtual hosts are shown.
	scope string
}

// nodes returns the nodes that the incident is about. There are several if one command recorded them as down.
func (d *draft) nodes() (names []string) {
	for _, e := range d.causes {
		names = append(names, e.Node)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// away returns the incident's nodes that are not back in service, according to their last events.
func (d *draft) away() []string {
	return slices.DeleteFunc(d.nodes(), func(name string) bool { return d.lastOf(name).endsAbsence() })
}

// lastOf returns the newest of the causes that is about a node, or the zero Event.
func (d *draft) lastOf(node string) Event {
	for _, e := range slices.Backward(d.causes) {
		if e.Node == node {
			return e
		}
	}
	return Event{}
}

func (e Event) endsAbsence() bool {
	return e.Reason == ConditionEnded || e.Kind == NodeUp || e.Reason == Removed
}

func (d *draft) ofNode() bool { return d.Kind == NodeDown || d.Kind == NodeUp || d.Kind == Maintenance }

// coversTimeOf reports whether an event's time lies within the incident, so that the incident may have caused it. For an orderly stop, the period
// begins earlier, because a node hands its masters over before it stops.
func (d *draft) coversTimeOf(e Event) bool {
	at, begin := e.Time, d.Time
	if len(d.causes) > 0 && d.causes[0].Reason == Stopped && (e.Kind == Promotion || e.Kind == Loss && e.Index > 0) {
		begin -= groupingWindow
	}
	return at >= begin && (d.Ended == 0 || at <= d.Ended+settlingTime)
}

// Incidents groups events, which are given newest first, and returns the newest incident first. Mirrors that merely
// join new queues belong to none.
func Incidents(events []Event) []Incident { return incidents(events, "") }

// PartialIncidents is Incidents for the events of only some virtual hosts, and claims nothing about the others.
func PartialIncidents(events []Event) []Incident {
	return incidents(events, " in the virtual hosts that are shown")
}

// incidents groups the events in two passes: causes begin incidents, and effects on queues are then assigned to those. For scope, see
// draft.
func incidents(events []Event, scope string) []Incident {
	events = slices.Clone(events)
	slices.Reverse(events)
	g := grouping{newest: map[cause]*draft{}, byIndex: map[uint64]*draft{}, byQueue: map[[2]string]queueEvent{}}
	g.explained, g.openLosses = map[Event]bool{}, map[[2]string][]*draft{}
	var effects []Event
	for _, e := range events {
		// An operator's work on messages is no incident, and neither is the closing of a single client.
		if e.Kind != Messages && e.Kind != Heartbeats && !g.addCause(e) {
			effects = append(effects, e)
		}
	}
	for _, e := range effects {
		g.addEffect(e)
	}
	losses := slices.DeleteFunc(effects, func(e Event) bool { return !e.isLossOrDoubt() })
	all := make([]Incident, len(g.drafts))
	for i, d := range g.drafts {
		d.recordedLate = d.Kind == NodeDown && d.causes[0].Reason != Stopped && g.waitedForMajority(d)
		d.scope = scope
		// The argument says whether messages were lost during the incident. A loss well after its end does not count if the incident of a
		// node explains that loss.
		d.describe(slices.ContainsFunc(losses, func(e Event) bool {
			return d.coversTimeOf(e) && (d.Ended == 0 || e.Time <= d.Ended+groupingWindow || !g.explained[e])
		}))
		d.Events = append(slices.Clone(d.causes), d.Events...)
		slices.SortStableFunc(d.Events, func(a, b Event) int { return cmp.Compare(a.Time, b.Time) })
		all[len(all)-1-i] = d.Incident
	}
	slices.SortStableFunc(all, func(a, b Incident) int { return cmp.Compare(b.Time, a.Time) })
	return all
}

// cause is the key that the causing events of one incident share.
type cause struct {
	kind                 Kind
	node, vhost, subject string
}

// grouping is the state of sorting events into incidents: first the causes, and then their effects.
type grouping struct {
	drafts             []*draft
	nodeOrPolicyDrafts []*draft // the drafts caused by nodes and policies, oldest first
	newest             map[cause]*draft
	byIndex            map[uint64]*draft
	causeless          *draft // the newest draft without a cause
	pauses             []*draft
	// explained are the losses that belong to the incident of a node. Such a loss does not keep an earlier incident from saying that
	// nothing was lost.
	explained map[Event]bool
	byQueue   map[[2]string]queueEvent // each queue's last event that was not routine
	// openLosses has, for each queue, the incidents with a loss whose story has not ended. The empty name stands for summaries.
	openLosses map[[2]string][]*draft
}

// queueEvent is the time of a queue's event, and the incident to which it was assigned.
type queueEvent struct {
	time int64
	in   *draft
}

// recordLag is the longest time from a majority's return until failed nodes are recorded as down.
const recordLag = int64(5 * time.Second / time.Millisecond)

// waitedForMajority reports whether a node was recorded as down only when a pause ended, or when the whole cluster came back. Recording a
// failure needs a majority: if two of three nodes die at 10:00 and one returns at 10:30, the other is recorded as down at 10:30, and the
// incident must not claim that it failed then.
func (g *grouping) waitedForMajority(d *draft) bool {
	// Nodes that are recorded as down and as up again within recordLag point to a restart of the whole cluster, if they are several or no
	// other node has an incident.
	alone := !slices.ContainsFunc(g.nodeOrPolicyDrafts, func(other *draft) bool { return other.ofNode() && other.Node != d.Node })
	if (len(d.nodes()) > 1 || alone) && slices.ContainsFunc(d.causes, func(e Event) bool { return e.Kind == NodeUp && e.Time-d.Time < recordLag }) {
		return true
	}
	return slices.ContainsFunc(g.pauses, func(p *draft) bool {
		return p.Time < d.Time-recordLag/5 && p.Ended != 0 && d.Time <= p.Ended+recordLag && p.Node != d.Node
	})
}

func (g *grouping) begin(e Event) *draft {
	d := &draft{Incident: Incident{Time: e.Time, Kind: e.Kind, Node: e.Node}}
	g.drafts = append(g.drafts, d)
	return d
}

// addCause adds an event to an incident as a cause, and reports false for an event that is an effect on queues.
func (g *grouping) addCause(e Event) (taken bool) {
	// ends says whether the event ends its incident. gap is how long after an incident's end a similar event still reopens that incident.
	key, ends, gap := cause{kind: e.Kind, node: e.Node, vhost: e.VHost, subject: e.Subject}, e.Reason == ConditionEnded, settlingTime
	switch e.Kind {
	case NodeUp, NodeDown, Maintenance:
		key, gap = cause{kind: NodeDown, node: e.Node}, 0
		ends = e.endsAbsence()
		g.endConditions(e)
	case Bridge:
		key.node = "" // a shovel or link may run again on another node
	case VHostDeleted, Change: // each is an incident of its own
		g.begin(e).causes = []Event{e}
		return true
	case PolicyChange:
		ends, gap = true, groupingWindow
	case Pause:
		gap = recordLag
	case Alarm, Certificate, Detour:
	default:
		return false
	}
	d := g.newest[key]
	if d == nil || d.Ended != 0 && e.Time > d.Ended+gap {
		d = g.draftFor(e)
		g.newest[key] = d
	}
	if e.Index > 0 {
		g.byIndex[e.Index] = d
	}
	if d.lastOf(e.Node).Reason == Stopped { // see UnrecordedStop
		switch e.Reason {
		case Died, Silent, Stopped: // the cluster has noticed the absence that is known already
			return true
		case Restarted:
			e.Reason = ""
		}
	}
	d.causes, d.Ended = append(d.causes, e), 0
	if ends && (!d.ofNode() || len(d.away()) == 0) {
		d.Ended = e.Time
	}
	return true
}

// draftFor begins an incident for an event. If one command has recorded several nodes as down, they share an incident.
func (g *grouping) draftFor(e Event) *draft {
	if d := g.byIndex[e.Index]; d != nil && e.Kind == NodeDown && d.Kind == NodeDown && d.causes[0].Index == e.Index {
		return d
	}
	d := g.begin(e)
	switch {
	case d.ofNode(), e.Kind == PolicyChange:
		g.nodeOrPolicyDrafts = append(g.nodeOrPolicyDrafts, d)
	case e.Kind == Pause:
		g.pauses = append(g.pauses, d)
	}
	return d
}

// endConditions ends the alarms and the pause of a node that has come up again, because the node could not record their ends itself.
func (g *grouping) endConditions(e Event) {
	if e.Kind != NodeUp {
		return
	}
	for key, d := range g.newest {
		if (key.kind == Alarm || key.kind == Pause) && key.node == e.Node && d.Ended == 0 {
			d.Ended = e.Time
		}
	}
}

// addEffect adds an event about queues to the incident that caused it, or else to one without a cause.
func (g *grouping) addEffect(e Event) {
	if e.Kind == Return && g.addReturn(e) {
		return
	}
	queue := [2]string{e.VHost, e.Queue}
	d := cmp.Or(g.byIndex[e.Index], g.causeOf(e))
	// A loss that the master has counted belongs to the incident of the queue's previous event, if that was recent.
	if last := g.byQueue[queue]; e.isCountedLoss() && last.in != nil && e.Time <= last.time+groupingWindow {
		d = last.in
	}
	if d == nil && (e.Kind == MirrorJoined || e.Kind == MirrorSynchronised) {
		return
	}
	if d == nil {
		if g.causeless == nil || e.Time > g.causeless.Events[len(g.causeless.Events)-1].Time+groupingWindow {
			g.causeless = g.begin(e)
			g.causeless.Node = ""
		}
		d = g.causeless
	}
	d.Events = append(d.Events, e)
	if e.isLossOrDoubt() && !slices.Contains(g.openLosses[queue], d) {
		g.openLosses[queue] = append(g.openLosses[queue], d)
	}
	if e.isLossOrDoubt() && d.ofNode() {
		g.explained[e] = true
	}
	if e.Queue != "" && !e.routine() {
		g.byQueue[queue] = queueEvent{e.Time, d}
	}
}

// isCountedLoss reports whether the event is a loss that a queue's master has counted itself. The master's node is then not the cause, unless it
// has just started and read its disk.
func (e Event) isCountedLoss() bool { return e.isLossOrDoubt() && e.Index == 0 }

// maxCandidateCauses is how many of the incidents before an event may be its cause.
const maxCandidateCauses = 100

// causeOf returns the incident of the node that an event is about, or else a recent incident that explains mirrors joining or leaving. It
// returns nil if there is none.
func (g *grouping) causeOf(e Event) (found *draft) {
	end, _ := slices.BinarySearchFunc(g.nodeOrPolicyDrafts, e.Time+groupingWindow+1, func(d *draft, at int64) int { return cmp.Compare(d.Time, at) })
	// laterStop is a stop of the node soon after the event. It is the cause unless the node was out of service at the time of the event.
	var laterStop *draft
	for _, d := range slices.Backward(g.nodeOrPolicyDrafts[max(0, end-maxCandidateCauses):end]) {
		back := d.Ended != 0 && e.Time > d.Ended // once the node is back, a master that leaves it does so for another reason
		unrelated := back && (e.Kind == Promotion || e.Kind == QueueDown || e.isCountedLoss() && e.Time > d.Ended+groupingWindow)
		if d.ofNode() && !unrelated && d.coversTimeOf(e) && slices.ContainsFunc(d.causes, func(c Event) bool { return c.Node == cmp.Or(e.From, e.Node) }) {
			if e.Time < d.Time {
				laterStop = d
			} else if laterStop == nil || !back {
				return d
			}
		}
		follows := e.routine() || e.Reason == ByPolicy && d.Kind == PolicyChange
		if d.Kind == PolicyChange {
			follows = follows && slices.ContainsFunc(d.causes, func(c Event) bool { return c.concernsQueuesOf(e.VHost) })
		}
		if found == nil && follows && e.Time >= d.Time && e.Time <= d.causes[len(d.causes)-1].Time+groupingWindow {
			found = d
		}
	}
	return cmp.Or(laterStop, found)
}
