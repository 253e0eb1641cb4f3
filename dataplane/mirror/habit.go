package mirror

import (
	"slices"

	"warren/dataplane/backingqueue"
	"warren/dataplane/message/wire"
	"warren/dataplane/queue"
)

// On disk a queue.Habit is the line habitRef of the store's table of origins.
const habitRef = arrivalRef - 1

// habit is the queue.Habit that this copy knows.
type habit struct {
	queue.Habit
	untold bool // the master's disk or a mirror lacks it
}

var _ queue.HabitKeeper = backing{}

// Habit implements queue.HabitKeeper.
func (b backing) Habit() queue.Habit { return b.r.habit.Habit }

// KeepHabit implements queue.HabitKeeper.
func (b backing) KeepHabit(h queue.Habit) { b.r.habit = habit{h, true} }

// load takes the habit out of the store's table of origins, and returns the other lines.
func (h *habit) load(lines []backingqueue.Origin) []backingqueue.Origin {
	return slices.DeleteFunc(lines, func(o backingqueue.Origin) bool {
		if o.Ref == habitRef {
			h.Habit = queue.Habit{Served: o.Number != 0, Usual: int64(o.ID.Connection), Longest: int64(o.ID.Channel)}
		}
		return o.Ref == habitRef
	})
}

// retell has the habit sent again, for a mirror that joins.
func (h *habit) retell() { h.untold = h.Habit != queue.Habit{} }

func (h *habit) served() uint64 {
	if h.Served {
		return 1
	}
	return 0
}

// tellHabit stores and broadcasts a new habit, once all nodes can read it.
func (r *Replica) tellHabit() error {
	h := &r.habit
	if !h.untold || r.role != Master || r.cfg.Pages == nil || !r.cfg.Pages() {
		return nil
	}
	if err := r.storeHabit(h.Habit); err != nil {
		return err
	}
	return r.tell(wire.AppendInt(wire.AppendInt(wire.AppendUint(head(start(32), 3, opHabit), h.served()), h.Usual), h.Longest))
}

func readHabit(r *wire.Reader) queue.Habit {
	return queue.Habit{Served: r.Uint() != 0, Usual: r.Int(), Longest: r.Int()}
}

// storeHabit shares the sync of whatever follows.
func (r *Replica) storeHabit(h queue.Habit) error {
	r.habit = (habit{Habit: h})
	if !r.cfg.Durable {
		return nil
	}
	times := backingqueue.OriginID{Connection: uint64(h.Usual), Channel: uint64(h.Longest)}
	if _, err := r.q.SetOrigin(backingqueue.Origin{Ref: habitRef, ID: times, Number: r.habit.served()}); err != nil {
		return r.failed("store how long consumers take", err)
	}
	return nil
}
