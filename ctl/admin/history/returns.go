package history

import "slices"

// This file follows a loss to its end. After an event of the kind Loss or MessagesInDoubt, an event of the kind Return may say that the
// messages can still come back (ConditionBegan). A further one ends the story: the queue lacks nothing any more (ConditionEnded), some
// messages are lost for good (Partly), or the promotion that would have cost them was withdrawn (Withdrawn).

// OpenLoss is the story of a queue's loss that no event has ended.
type OpenLoss struct {
	// Last is the story's newest event.
	Last Event
	// Ended is the event that ended the previous story of a queue of this name, or the zero value.
	Ended Event
	// Index is the highest Raft index of any event about a loss of a queue of this name.
	Index uint64
}

func (e Event) endsLoss() bool { return e.Kind == Return && e.Reason != ConditionBegan }

// OpenLosses returns an OpenLoss for each queue that has one, in no particular order.
func (l *Log) OpenLosses() (open []OpenLoss) {
	stories := map[[2]string]OpenLoss{}
	events := l.Read(Query{Kinds: []Kind{Loss, MessagesInDoubt, Return}, Everywhere: true, Limit: l.limit})
	for _, e := range slices.Backward(events) {
		s := stories[[2]string{e.VHost, e.Queue}]
		s.Last, s.Index = e, max(s.Index, e.Index)
		if e.endsLoss() && e.Reason != Withdrawn {
			s.Ended = e
		}
		stories[[2]string{e.VHost, e.Queue}] = s
	}
	for _, s := range stories {
		if s.Last.Queue != "" && !s.Last.endsLoss() {
			open = append(open, s)
		}
	}
	return open
}

// addReturn adds an event of the kind Return to the incidents in which its queue has lost messages, however long ago those were. It reports
// false if there is no such incident.
func (g *grouping) addReturn(e Event) bool {
	queue := [2]string{e.VHost, e.Queue}
	drafts := g.openLosses[queue]
	for _, d := range drafts {
		d.Events = append(d.Events, e)
	}
	if e.endsLoss() {
		delete(g.openLosses, queue)
	}
	return len(drafts) > 0
}

// lossesEndingIn counts the incident's queues whose last event of the kind Return has the reason, and is not followed by a new loss.
func (d *draft) lossesEndingIn(reason Reason) (n int) {
	last := map[[2]string]Event{}
	for _, e := range d.Events {
		queue := [2]string{e.VHost, e.Queue}
		// The promoted copy may report its loss after the promotion was withdrawn.
		withdrawn := last[queue].Reason == Withdrawn && e.isCountedLoss()
		if e.Kind == Return || (e.isLossOrDoubt() && !withdrawn) {
			last[queue] = e
		}
	}
	for _, e := range last {
		if e.Kind == Return && e.Reason == reason {
			n += max(e.Queues, 1)
		}
	}
	return n
}
