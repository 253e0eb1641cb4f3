package history

import (
	"cmp"
	"slices"
	"sync"
)

// Log keeps a limited number of the newest events. Its methods may be called from any goroutine.
type Log struct {
	limit int
	began int64
	loss  chan struct{}

	mu      sync.Mutex
	entries []entry        // in the order of their arrival
	known   map[Event]bool // the identities of the entries, to detect repeats
	added   uint64         // numbers the entries, for Cursor
}

type entry struct {
	Event
	number uint64
}

// New makes a Log for limit events. began distinguishes it from the node's earlier logs.
func New(limit int, began int64) *Log {
	return &Log{limit: limit, began: began, loss: make(chan struct{}, 1), known: map[Event]bool{}}
}

// Add adds the events that the log does not have.
func (l *Log) Add(events ...Event) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, e := range events {
		if !l.known[e.identity()] {
			l.known[e.identity()] = true
			l.added++
			l.entries = append(l.entries, entry{e, l.added})
			l.signalLoss(e)
		}
	}
	if len(l.entries) > l.limit+l.limit/4 { // trim in batches, not at every call
		l.trim()
	}
}

func (l *Log) signalLoss(e Event) {
	if e.Kind == Loss {
		select {
		case l.loss <- struct{}{}:
		default:
		}
	}
}

// LossAdded returns a channel that has a value if a Loss event was added since the last value was received.
func (l *Log) LossAdded() <-chan struct{} { return l.loss }

// LastLoss is when a node last lost messages or may have, in Unix milliseconds; 0: the log has no such event.
func (l *Log) LastLoss(node string) (at int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.entries {
		if e := &l.entries[i]; e.Kind == Loss && e.Node == node {
			at = max(at, e.Time)
		}
	}
	return at
}

// routine reports whether an event is of a kind that occurs by the thousand, and does not characterise an incident.
func (e Event) routine() bool {
	switch e.Kind {
	case MirrorJoined, MirrorSynchronised, MirrorDropped, Messages, Heartbeats, Change:
		return true
	}
	return false
}

// trim reduces the log to its limit, keeping the newest events. Routine events get half of the room, or more if the others leave it.
func (l *Log) trim() {
	slices.SortStableFunc(l.entries, func(a, b entry) int { return newerFirst(a.Event, b.Event) })
	routine := 0
	for _, e := range l.entries {
		if e.routine() {
			routine++
		}
	}
	routine = min(routine, max(l.limit/2, l.limit-(len(l.entries)-routine)))
	room := map[bool]int{true: routine, false: l.limit - routine}
	l.entries = slices.DeleteFunc(l.entries, func(e entry) bool {
		room[e.routine()]--
		if room[e.routine()] >= 0 {
			return false
		}
		delete(l.known, e.identity())
		return true
	})
	slices.SortFunc(l.entries, func(a, b entry) int { return cmp.Compare(a.number, b.number) })
}

// Read returns the events that a query selects, newest first.
func (l *Log) Read(q Query) []Event {
	l.mu.Lock()
	defer l.mu.Unlock()
	var out []Event
	for _, e := range slices.Backward(l.entries) {
		if q.selects(e.Event) {
			out = append(out, e.Event)
		}
	}
	slices.SortStableFunc(out, newerFirst)
	return out[:min(len(out), max(q.Limit, 0))]
}

// IsOngoing says whether the condition that an event is about has begun and not ended, on whichever node.
func (l *Log) IsOngoing(about Event) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	var last Event
	for _, e := range l.entries {
		if e.Kind == about.Kind && e.VHost == about.VHost && e.Subject == about.Subject && e.Time >= last.Time {
			last = e.Event
		}
	}
	return last.Reason == ConditionBegan
}

// Cursor is a reader's position in a log. The zero value is the beginning.
type Cursor struct {
	Began  int64  `msgpack:"began"`
	Number uint64 `msgpack:"number"`
}

// EventPage are events that were added to a log.
type EventPage struct {
	Events []Event `msgpack:"events"`
	Next   Cursor  `msgpack:"next"`
}

// EventsAfter returns at most limit events that a reader lacks.
func (l *Log) EventsAfter(after Cursor, limit int) EventPage {
	l.mu.Lock()
	defer l.mu.Unlock()
	if after.Began != l.began { // the cursor is from an earlier log of the node
		after = Cursor{Began: l.began}
	}
	first, _ := slices.BinarySearchFunc(l.entries, after.Number+1, func(e entry, n uint64) int { return cmp.Compare(e.number, n) })
	news := EventPage{Next: after}
	for _, e := range l.entries[first:][:min(limit, len(l.entries)-first)] {
		news.Events = append(news.Events, e.Event)
		news.Next.Number = e.number
	}
	return news
}
