package simulation

import (
	"slices"
	"sync"

	"warren/integration/simulation/trace"
	"warren/metadata/state"
)

// witness follows the metadata of a cluster, as the first of its nodes applies each entry.
type witness struct {
	mu          sync.Mutex
	index       uint64
	followed    []string        // the queues whose masters are recorded
	joining     map[copyOf]bool // the copies whose last synchronisation has not ended
	fromReserve map[string]bool // the queues that were down, and have continued from such a copy
	lossy       []string        // the durable queues, for each promotion of an unsynchronised mirror
	placements  placements
}

type copyOf struct{ queue, node string }

func (w *witness) follow(queue string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.followed = append(w.followed, queue)
}

func (w *witness) observe(index uint64, changes []state.Change) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if index <= w.index {
		return
	}
	w.index = index
	w.placements.observe(changes)
	if w.joining == nil {
		w.joining, w.fromReserve = map[copyOf]bool{}, map[string]bool{}
	}
	for _, c := range changes {
		if c.Queue != nil {
			w.queue(c.OldQueue, c.Queue)
		}
	}
}

func (w *witness) queue(old, now *state.Queue) {
	master := masterOf(now)
	if masterOf(old) != master && slices.Contains(w.followed, now.Name) {
		recording.add(trace.Master, now.Name, master)
	}
	if old != nil && masterOf(old) == "" && w.joining[copyOf{now.Name, master}] {
		w.fromReserve[now.Name] = true
	}
	if old != nil && now.Durable && now.LastLossEpoch != old.LastLossEpoch {
		w.lossy = append(w.lossy, now.Name)
	}
	for _, m := range now.Members {
		if m.State == state.MemberUp {
			w.joining[copyOf{now.Name, m.Node}] = !m.Synchronised && m.Node != master
		}
	}
}

func (w *witness) lossyPromotions() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.lossy)
}

func masterOf(q *state.Queue) string {
	if q == nil || q.Status != state.QueueRunning {
		return ""
	}
	return q.Master
}

// amend returns the topology with what has become of its queues.
func (w *witness) amend(t *Topology) *Topology {
	w.mu.Lock()
	defer w.mu.Unlock()
	after := &Topology{Routes: t.Routes, Queues: slices.Clone(t.Queues)}
	for i, q := range after.Queues {
		target := slices.ContainsFunc(t.Queues, func(source Queue) bool { return slices.Contains(source.Letters, q.Name) })
		after.Queues[i].FromReserve = target && q.Members > 0 && w.fromReserve[q.Name]
	}
	return after
}
