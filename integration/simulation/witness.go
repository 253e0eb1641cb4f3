package simulation

import (
	"slices"
	"sync"
	"time"

	"warren/integration/simulation/trace"
	"warren/metadata/state"
)

// witness follows the metadata of a cluster, as the first of its nodes applies each entry.
type witness struct {
	mu          sync.Mutex
	index       uint64
	followed    []string                  // the queues whose masters are recorded
	joining     map[copyOf]bool           // the copies whose last synchronisation has not ended
	fromReserve map[string]bool           // the queues that were down, and have continued from such a copy
	lossy       []string                  // the durable queues, for each promotion of an unsynchronised mirror
	records     map[string]queueRecord    // the queues of the default virtual host, by name
	running     map[string]time.Time      // the nodes that are up and not drained, with the time of their last change
	deleted     map[uint64][]*state.Queue // by ID, the records that the queues had at their deletions
	placements  placements
	refills     refills
	situations  *situations
}

// queueRecord is the newest record of a queue, with the time at which the queue got its present policy.
type queueRecord struct {
	queue      *state.Queue
	ruledSince time.Time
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
		w.records, w.running = map[string]queueRecord{}, map[string]time.Time{}
		w.deleted = map[uint64][]*state.Queue{}
	}
	for _, c := range changes {
		if c.Queue == nil && c.OldQueue != nil && c.OldQueue.CanBeUndeleted() {
			w.deleted[c.OldQueue.ID] = append(w.deleted[c.OldQueue.ID], c.OldQueue)
		}
		switch {
		case c.Kind == state.NodeForgotten:
			delete(w.running, c.OldNode.Name)
		case c.Node != nil && c.Node.Status == state.NodeRunning:
			w.running[c.Node.Name] = time.Now()
		case c.Node != nil:
			delete(w.running, c.Node.Name)
		case c.Queue != nil:
			w.queue(c.OldQueue, c.Queue)
		case c.OldQueue != nil && c.OldQueue.Vhost == "/":
			delete(w.records, c.OldQueue.Name)
		}
	}
}

// record returns the newest record of a queue in the default virtual host, or nil, and since when its policy applies.
func (w *witness) record(queue string) (q *state.Queue, ruledSince time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.records[queue].queue, w.records[queue].ruledSince
}

// hadCopyAtDeletions says whether a node had a copy of a queue each time that the queue was deleted or forgotten.
func (w *witness) hadCopyAtDeletions(node string, queue uint64) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return !slices.ContainsFunc(w.deleted[queue], func(q *state.Queue) bool {
		m, member := q.Member(node)
		return !member || m.JoinIndex == 0
	})
}

// runningSince says whether the metadata list a node as running and not drained, and since when.
func (w *witness) runningSince(node string) (since time.Time, running bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	since, running = w.running[node]
	return since, running
}

func (w *witness) queue(old, now *state.Queue) {
	if now.Vhost == "/" {
		record := queueRecord{now, w.records[now.Name].ruledSince}
		if old == nil || old.Effective.JSON() != now.Effective.JSON() {
			record.ruledSince = time.Now()
		}
		w.records[now.Name] = record
	}
	if w.refills.observe(old, now) && syncsManually(now) {
		w.situations.reach(manualRefill)
	}
	master := masterOf(now)
	if masterOf(old) != master && slices.Contains(w.followed, now.Name) {
		recording.add(trace.Master, now.Name, master)
	}
	if old != nil && masterOf(old) == "" && w.joining[copyOf{now.Name, master}] {
		w.fromReserve[now.Name] = true
	}
	if old != nil && now.Durable && now.LastLossEpoch != old.LastLossEpoch {
		w.lossy = append(w.lossy, now.Name)
		w.situations.reach(unsynchronisedPromotion)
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

// amend returns the topology with what has become of its queues. disksLoseData says that the history has such faults.
func (w *witness) amend(t *Topology, disksLoseData bool) *Topology {
	w.mu.Lock()
	defer w.mu.Unlock()
	after := &Topology{Routes: t.Routes, Queues: slices.Clone(t.Queues)}
	for i, q := range after.Queues {
		target := slices.ContainsFunc(t.Queues, func(source Queue) bool { return slices.Contains(source.Letters, q.Name) })
		after.Queues[i].FromReserve = target && q.Members > 0 && w.fromReserve[q.Name]
		after.Queues[i].Regains = w.regains(q.Name)
		after.Queues[i].Reverts = w.reverts(q.Name, disksLoseData)
		after.Queues[i].LettersRepeat = slices.ContainsFunc(t.Queues, func(source Queue) bool {
			return slices.Contains(source.Letters, q.Name) && w.reverts(source.Name, disksLoseData)
		})
	}
	return after
}

// regains says whether a queue has continued from an incomplete copy, or a returning copy has had messages that it lacked.
func (w *witness) regains(queue string) bool {
	q := w.records[queue].queue
	return q != nil && (q.LastLossEpoch > 0 || len(q.LateEnds) > 0)
}

// reverts says whether a queue may have continued from a stale copy, which does not know what consumers hold or have settled.
func (w *witness) reverts(queue string, disksLoseData bool) bool {
	return w.regains(queue) && unsoundDisk.allows(disksLoseData)
}

// doubtsOnlyStreams says whether there are messages in doubt, and all of them belong to streams.
func (w *witness) doubtsOnlyStreams() (only bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, record := range w.records {
		if q := record.queue; q.LateMessages() > 0 && q.Type != state.Stream {
			return false
		} else if q.LateMessages() > 0 {
			only = true
		}
	}
	return only
}
