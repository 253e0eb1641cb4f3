package history

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"warren/metadata/state"
)

// maxSingleEvents is how many events of one kind a command may cause before they are replaced by summaries.
const maxSingleEvents = 20

// EventsFromChanges turns the changes that one command has made to the metadata into events for operators. The result is the same on every node.
func EventsFromChanges(index uint64, at int64, changes []state.Change) []Event {
	w := writer{index: index, at: at}
	for _, c := range changes {
		switch c.Kind {
		case state.NodeChanged:
			w.node(c.OldNode, c.Node)
		case state.NodeForgotten:
			w.ofNode(NodeDown, Removed, c.OldNode.Name, "was removed from the cluster")
		case state.PoliciesChanged:
			// The policies of an undeleted virtual host return unchanged. The node that undeletes it adds an event of the kind Change.
			if !slices.ContainsFunc(changes, func(o state.Change) bool { return o.Kind == state.VhostCreated && o.Tombstone != nil }) {
				w.policies(c.Vhost, changes)
			}
		case state.VhostDeleted:
			w.add(VHostDeleted, c.Vhost, "", "", "virtual host '%s' was deleted", c.Vhost)
		}
	}
	// Only a deletion that a node's departure or return has caused is an event.
	nodeWent := slices.ContainsFunc(w.events, func(e Event) bool { return e.Kind == NodeDown || e.Kind == NodeUp })
	for _, c := range changes {
		switch q := c.OldQueue; {
		case c.Kind == state.QueueChanged && q != nil:
			w.queue(q, c.Queue)
		case c.Kind == state.QueueDeleted && nodeWent:
			w.add(QueueDeleted, q.Vhost, q.Name, q.Master, "queue '%s' was deleted with its messages: its only copy was on %s", q.Name, q.Master)
		}
	}
	return w.summarised()
}

// UnrecordedStop is the event that a node adds itself if it stops in order while no majority can record that. The cluster later takes
// the node for failed or restarted, and Incidents corrects that by this event.
func UnrecordedStop(node string, at int64) Event {
	w := writer{at: at}
	w.ofNode(NodeDown, Stopped, node, "was stopped")
	return w.events[0]
}

// writer collects the events of one command, which has the Raft index index and the time at.
type writer struct {
	index  uint64
	at     int64
	events []Event
}

func (w *writer) add(kind Kind, vhost, queue, node, format string, args ...any) {
	w.events = append(w.events, Event{Index: w.index, Time: w.at, Kind: kind, VHost: vhost, Queue: queue, Node: node, Text: fmt.Sprintf(format, args...)})
}

func (w *writer) ofNode(kind Kind, why Reason, node, text string) {
	w.events = append(w.events, Event{Index: w.index, Time: w.at, Kind: kind, Reason: why, Node: node, Text: node + " " + text})
}

// node adds the event for a change of a node's status, if there is one. old is nil for a new node. A node's incarnation changes with each
// start.
func (w *writer) node(old, now *state.Node) {
	switch {
	case now.Status.Up() && (old == nil || old.Incarnation == 0):
		w.ofNode(NodeUp, Joined, now.Name, "is up")
	case now.Status.Up() && !old.Status.Up():
		w.ofNode(NodeUp, "", now.Name, "is up")
	case now.Status.Up() && old.Incarnation != now.Incarnation:
		w.ofNode(NodeUp, Restarted, now.Name, "is up")
	case old == nil || old.Status == now.Status:
	case now.Status == state.NodeDown && now.Fenced: // Fenced: known to be dead, not only unreachable
		w.ofNode(NodeDown, Died, now.Name, "failed or cannot be reached")
	case now.Status == state.NodeDown:
		w.ofNode(NodeDown, Silent, now.Name, "failed or cannot be reached")
	case now.Status == state.NodeStopped:
		w.ofNode(NodeDown, Stopped, now.Name, "was stopped")
	case now.Status == state.NodeDraining:
		w.ofNode(Maintenance, ConditionBegan, now.Name, "was put into maintenance")
	case old.Status == state.NodeDraining:
		w.ofNode(Maintenance, ConditionEnded, now.Name, "was taken out of maintenance")
	}
}

func (w *writer) policies(vhost string, changes []state.Change) {
	concerned := 0
	for _, c := range changes {
		if c.Kind == state.QueueChanged && c.Queue.Vhost == vhost {
			concerned++
		}
	}
	w.add(PolicyChange, vhost, "", "", "the policies of virtual host '%s' changed; %s", vhost, pluralise(concerned, "queue is", "queues are")+" concerned")
}

// concernsQueuesOf reports whether a PolicyChange event has affected a queue of the virtual host. It reads the text, because that is the
// only field in which events of all versions say so.
func (e Event) concernsQueuesOf(vhost string) bool {
	return e.VHost == vhost && !strings.HasSuffix(e.Text, "; 0 queues are concerned")
}

// CountMessages words a number of messages for the text of an event.
func CountMessages(n int) string { return pluralise(n, "message", "messages") }

func pluralise(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprint(n, " ", many)
}

// queue adds the events for a change of a queue's status, master and mirrors.
func (w *writer) queue(old, now *state.Queue) {
	add := func(kind Kind, node, format string, args ...any) {
		w.add(kind, now.Vhost, now.Name, node, format, args...)
		if kind == Promotion || kind == Loss || kind == QueueUp {
			w.events[len(w.events)-1].From = old.Master
		}
	}
	// LastLossEpoch grows when an unsynchronised copy becomes the master.
	lost := now.LastLossEpoch > old.LastLossEpoch
	switch {
	case old.Status == state.QueueRunning && now.Status == state.QueueDown:
		add(QueueDown, now.Master, "queue '%s' is down: %s had the master, and no other copy may take over", now.Name, now.Master)
	case old.Status == state.QueueDown && now.Status == state.QueueRunning:
		add(QueueUp, now.Master, "queue '%s' runs again; its master is on %s", now.Name, now.Master)
	case old.Master != now.Master:
		add(Promotion, now.Master, "the master of queue '%s' moved from %s to %s", now.Name, old.Master, now.Master)
		if excludesMaster(old) {
			w.events[len(w.events)-1].Reason = ByPolicy
		}
	}
	// Holders are the nodes whose copies may have confirmed messages that the queue lacks.
	if holders := now.Holders(); lost && len(holders) > 0 {
		add(Loss, now.Master, "queue '%s' continues from a copy on %s that was not synchronised: messages may be missing until they return from %s",
			now.Name, now.Master, strings.Join(holders, " or "))
	} else if lost {
		add(Loss, now.Master, "queue '%s' continues from a copy on %s that was not synchronised: messages may be lost", now.Name, now.Master)
	}
	if now.LastLossEpoch < old.LastLossEpoch {
		add(Return, old.Master, "the promotion of the copy of queue '%s' on %s was withdrawn, and has cost no messages", now.Name, old.Master)
		w.events[len(w.events)-1].Reason = Withdrawn
	}
	for _, m := range now.Members {
		was, _ := old.Member(m.Node)
		if m.Node == now.Master {
			continue
		}
		switch {
		case m.State == state.MemberUp && was.State != state.MemberUp:
			add(MirrorJoined, m.Node, "a mirror of queue '%s' joined on %s", now.Name, m.Node)
		case m.State == state.MemberUp && m.Synchronised && !was.Synchronised:
			add(MirrorSynchronised, m.Node, "the mirror of queue '%s' on %s is synchronised", now.Name, m.Node)
		case m.State == state.MemberJoining && was.State == state.MemberUp && now.Status == state.QueueRunning && old.Master != m.Node:
			add(MirrorDropped, m.Node, "the mirror of queue '%s' on %s was dropped: it held up the queue", now.Name, m.Node)
		}
	}
	for _, m := range old.Members {
		if _, kept := now.Member(m.Node); !kept && m.State == state.MemberUp {
			add(MirrorDropped, m.Node, "queue '%s' has no copy on %s any more", now.Name, m.Node)
		}
	}
}

// summarised returns the events. If there are more than maxSingleEvents of one kind, it replaces them by one summary for each virtual host and
// node.
func (w *writer) summarised() []Event {
	number := map[Kind]int{}
	for _, e := range w.events {
		number[e.Kind]++
	}
	type group struct {
		kind        Kind
		vhost, node string
	}
	sums, last := map[group]int{}, map[group]Event{}
	kept := w.events[:0]
	for _, e := range w.events {
		if e.Queue == "" || number[e.Kind] <= maxSingleEvents {
			kept = append(kept, e)
			continue
		}
		sums[group{e.Kind, e.VHost, e.Node}]++
		last[group{e.Kind, e.VHost, e.Node}] = e
	}
	texts := map[Kind]string{
		Promotion: "the masters of %d queues moved to %s", Loss: "%d queues continue from copies on %s that were not synchronised: messages may be lost",
		QueueDown: "%d queues are down: %s had their masters, and no other copies may take over", QueueUp: "%d queues run again; their masters are on %s",
		MirrorJoined: "mirrors of %d queues joined on %s", MirrorSynchronised: "the mirrors of %d queues on %s are synchronised",
		MirrorDropped: "%d queues have no copy on %s any more, or dropped it",
		Return:        "the promotions of the copies of %d queues on %s were withdrawn, and have cost no messages",
		QueueDeleted:  "%d queues were deleted with their messages: their only copies were on %s",
	}
	var many []Event
	for g, n := range sums {
		many = append(many, Event{
			Index: w.index, Time: w.at, Kind: g.kind, VHost: g.vhost, Node: g.node, Text: fmt.Sprintf(texts[g.kind], n, g.node),
			From: last[g].From, Reason: last[g].Reason, Queues: n,
		})
	}
	slices.SortFunc(many, func(a, b Event) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.VHost, b.VHost), cmp.Compare(a.Node, b.Node))
	})
	return append(kept, many...)
}

// excludesMaster reports whether a queue's policy names nodes, and the master's node is not among them. No other policy moves a master.
func excludesMaster(q *state.Queue) bool {
	mode, _, nodes := q.Effective.Placement()
	return mode == "nodes" && !slices.Contains(nodes, q.Master)
}
