package events

import (
	"log/slog"
	"slices"

	"warren/dataplane/base/logs/logcategory"
	"warren/dataplane/broker/declare"
	"warren/metadata/state"
)

// LogChanges logs what the changes of one metadata command mean for queues. Every node calls it, but only one logs each line. The leader of
// the metadata (leads) logs about queues without a master, and a master's node about its mirrors. The copies of a queue log its promotions
// themselves.
func LogChanges(log *slog.Logger, self string, leads func() bool, changes []state.Change) {
	forgotten := slices.IndexFunc(changes, func(c state.Change) bool { return c.Kind == state.NodeForgotten })
	for _, c := range changes {
		switch {
		case c.Kind == state.QueueCreated && c.Queue.Master == self:
			logWithoutEffect(log, nil, c.Queue)
		case c.Kind == state.QueueChanged && c.OldQueue != nil:
			logQueue(log, self, leads, c.OldQueue, c.Queue)
		case c.Kind == state.TombstoneEvicted && leads():
			logEviction(log, c.Tombstone)
		case c.Kind == state.QueueDeleted && forgotten >= 0 && leads():
			log.Warn("queue deleted: its only copy was on a node that was forgotten", "queue", c.OldQueue.Name, "vhost", c.OldQueue.Vhost,
				"peer", changes[forgotten].OldNode.Name)
		}
	}
}

// logEviction warns that a deletion can no longer be undone, although its time is not over.
func logEviction(log *slog.Logger, t *state.Tombstone) {
	if t.Definitions != nil {
		log.Warn("deleted virtual host is forgotten early, because too many deletions are kept", "vhost", t.Vhost)
		return
	}
	log.Warn("deleted queue is forgotten early, because too many deletions are kept", "queue", t.Queues[0].Queue.Name, "vhost", t.Vhost)
}

// logWithoutEffect warns of a queue's settings that have no effect, except those in before, which were already logged.
func logWithoutEffect(log *slog.Logger, before []declare.Note, q *state.Queue) {
	for _, note := range declare.SettingsWithoutEffect(q) {
		if !slices.Contains(before, note) {
			log.Warn("queue setting has no effect", "queue", q.Name, "vhost", q.Vhost, "setting", note.Argument, "reason", note.Reason,
				logcategory.Queue.Attr())
		}
	}
}

// logMinCopies logs when a queue begins to block publishers for lack of copies, and when that ends.
func logMinCopies(about func() *slog.Logger, old, now *state.Queue) {
	switch had, has := old.HasMinCopies(), now.HasMinCopies(); {
	case had && !has:
		about().Warn("queue confirms nothing: too few copies are synchronised", "synchronised", now.SynchronisedCopies(), "needed", now.MinCopies())
	case has && !had && old.Status == state.QueueRunning:
		about().Info("queue has enough synchronised copies again")
	}
}

// logQueue logs how a queue has changed: that it went down or runs again, and, on its master's node, changes of its settings and mirrors.
func logQueue(log *slog.Logger, self string, leads func() bool, old, now *state.Queue) {
	// The logger is made only when a line is logged, because a failover waits while this runs for every queue.
	about := func() *slog.Logger {
		return log.With("queue", now.Name, "vhost", now.Vhost, "epoch", now.Epoch, "view", now.ViewVersion)
	}
	switch {
	case old.Status == state.QueueRunning && now.Status == state.QueueDown && leads():
		var synchronised []string
		for _, p := range now.LastSynchronised {
			synchronised = append(synchronised, p.Node)
		}
		about().Error("queue is down", "master", now.Master, "synchronised", synchronised)
	case old.Status == state.QueueDown && now.Status == state.QueueRunning && leads():
		about().Info("queue is running again", "master", now.Master, "lossy", now.LastLossEpoch == now.Epoch)
	}
	if now.Status != state.QueueRunning || now.Master != self {
		return
	}
	logMinCopies(about, old, now)
	if !slices.Equal(old.Effective, now.Effective) {
		logWithoutEffect(log, declare.SettingsWithoutEffect(old), now)
		if old.Mirrored() && !now.Mirrored() {
			about().Warn("queue is not mirrored any more", "policy", now.Policy, "was", old.Policy)
		}
	}
	for _, m := range now.Members {
		was, _ := old.Member(m.Node)
		// A mirror that has just joined, and is synchronised from the start, is not worth a line.
		if m.Node == now.Master || was.JoinIndex != m.JoinIndex && m.Synchronised {
			continue
		}
		switch {
		case m.Synchronised && !was.Synchronised:
			about().Info("mirror is synchronised", "peer", m.Node)
		case was.Synchronised && !m.Synchronised && m.State == state.MemberUp:
			about().Warn("mirror is no longer synchronised", "peer", m.Node)
		}
	}
}
