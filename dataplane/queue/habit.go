package queue

import "warren/dataplane/info"

// Habit is what the masters of a queue have learnt of its consumers. A new master needs it, because it learns nothing
// from consumers that are gone or hang (backlogs.md, What a master notes).
type Habit struct {
	// Served: a consumer has finished a message.
	Served bool
	// Usual and Longest are roughly those of info.Work.
	Usual, Longest int64
}

// HabitKeeper is a Backing that passes a Habit on to later masters, lazily.
type HabitKeeper interface {
	Habit() Habit
	KeepHabit(Habit)
}

// habitMillis is the least time between two habits that differ only in the times of short tasks.
const habitMillis = 60_000

func (p *Process) loadHabit() {
	if keeper, ok := p.b.(HabitKeeper); ok {
		g, h := &p.progress, keeper.Habit()
		g.kept, g.served, g.usual, g.longest, g.longestAt = h, h.Served, float64(h.Usual), h.Longest, p.now
	}
}

// keepHabit passes on what has changed much. That is rare, since it goes to every disk.
func (p *Process) keepHabit() {
	g := &p.progress
	g.served = g.served || p.stats.tally[info.DeliveredNoAck] > 0
	h, kept := Habit{g.served, int64(g.usual), g.longest}, g.kept
	if h == kept {
		return
	}
	far := func(a, b int64) bool { return max(a, b) > 2*min(a, b) }
	urgent := h.Served != kept.Served || kept.Usual == 0 || h.Longest > max(kept.Longest+kept.Longest/4, trendMillis)
	if !urgent && (p.now-g.keptAt < habitMillis || !far(h.Usual, kept.Usual) && !far(h.Longest, kept.Longest)) {
		return
	}
	g.kept, g.keptAt = h, p.now
	if keeper, ok := p.b.(HabitKeeper); ok && p.active() {
		keeper.KeepHabit(h)
	}
}
