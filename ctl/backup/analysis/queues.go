package analysis

import (
	"cmp"
	"encoding/json"
	"fmt"

	"warren/ctl/admin"
	"warren/dataplane/broker/declare"
	"warren/dataplane/queue"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// Queues describes the queues that belong in a backup: those that are durable and not exclusive. parameters are all runtime parameters;
// they show which queues a shovel reads.
func Queues(queues []*state.Queue, parameters []*state.Parameter) (all []admin.BackupQueue) {
	// Match by name alone, because a shovel may reach its own cluster under any address, and a false match costs little.
	shovelled := map[string]bool{}
	for _, p := range parameters {
		if p.Component != parameter.ComponentShovel {
			continue
		}
		if s, err := parameter.ParseShovel(p.Value); err == nil && s.Source.Queue != nil {
			shovelled[*s.Source.Queue] = true
		}
	}
	for _, q := range queues {
		if q.Durable && !q.Exclusive {
			b := backupQueue(q)
			b.Moves = b.Moves || shovelled[q.Name]
			all = append(all, b)
		}
	}
	return all
}

// backupQueue describes a queue for the backup tool: its limits, its master, and its synchronised mirrors. MaxLength and MaxBytes are
// limits that drop the oldest messages, and FullLength and FullBytes are limits that refuse new ones. Moves says that the queue passes
// messages on to other queues, and Behind counts the running mirrors that are not synchronised.
func backupQueue(q *state.Queue) admin.BackupQueue {
	b := admin.BackupQueue{
		ID: q.ID, VHost: q.Vhost, Name: q.Name, Type: q.DeclaredType().String(),
		Down: q.Status == state.QueueDown, LossEpoch: q.LastLossEpoch, PurgedAt: q.PurgedAt,
	}
	settings := declare.SettingsFromRecord(q)
	b.Moves, b.RetryMax = settings.DeadLetter, settings.Retry.Max
	b.TTL, b.MaxAge = settings.TTL.OrNil(), settings.Retention.MaxAge.OrNil()
	switch {
	case q.Type == state.Stream:
		b.MaxBytes = settings.Retention.MaxBytes.OrNil()
	case settings.Overflow == queue.DropHead:
		b.MaxLength, b.MaxBytes = settings.MaxLength.OrNil(), settings.MaxBytes.OrNil()
	default:
		b.FullLength, b.FullBytes = settings.MaxLength.OrNil(), settings.MaxBytes.OrNil()
	}
	for _, m := range q.Members {
		place := admin.BackupCopy{Node: m.Node, JoinIndex: m.JoinIndex}
		switch {
		case m.State == state.MemberAway || b.Down:
		case m.Node == q.Master:
			b.Master, b.Term = place, fmt.Sprintf("%d %s %d %d", q.Epoch, m.Node, m.Incarnation, m.JoinIndex)
		case m.Synchronised:
			b.Mirrors = append(b.Mirrors, place)
		default:
			b.Behind++
		}
	}
	return b
}

// limitedQueues describes those of the queues that have a limit of length or age, or delay their retries.
func limitedQueues(queues []*state.Queue) (limited []admin.BackupQueue) {
	for _, q := range queues {
		b := backupQueue(q)
		limit := cmp.Or(b.MaxLength, b.MaxBytes, b.FullLength, b.FullBytes, b.TTL, b.MaxAge)
		if (limit != nil || b.RetryMax > 0) && len(limited) < admin.MaxImportLines {
			limited = append(limited, admin.BackupQueue{
				VHost: b.VHost, Name: b.Name, MaxLength: b.MaxLength, MaxBytes: b.MaxBytes, TTL: b.TTL,
				MaxAge: b.MaxAge, RetryMax: b.RetryMax,
				FullLength: b.FullLength, FullBytes: b.FullBytes, Moves: b.Moves,
			})
		}
	}
	return limited
}

// movingQueues names the queues that pass messages on by themselves, as dead letters.
func movingQueues(queues []*state.Queue) (names []admin.QueueName) {
	for _, q := range queues {
		if declare.SettingsFromRecord(q).DeadLetter {
			names = append(names, admin.QueueName{VHost: q.Vhost, Name: q.Name})
		}
	}
	return names
}

// Predecessors are the IDs of the clusters whose backups were restored into this one as a whole.
func Predecessors(s *state.State) (ids []string) {
	for _, g := range s.Globals() {
		if g.Name == admin.PredecessorsParameter && json.Unmarshal([]byte(g.Value), &ids) != nil {
			return nil // an operator has overwritten the parameter with something else
		}
	}
	return ids
}

// disksOf adds up how many bytes each node will store for the queues. sizes[i] is the size of one copy of queues[i].
func disksOf(s *state.State, queues []admin.QueueName, sizes []int64) map[string]admin.BackupDisk {
	disks := map[string]admin.BackupDisk{}
	for i, name := range queues[:min(len(queues), len(sizes))] {
		q, exists := s.Queue(name.VHost, name.Name)
		if !exists {
			continue
		}
		for _, m := range q.Members {
			disks[m.Node] = admin.BackupDisk{Gets: disks[m.Node].Gets + sizes[i]}
		}
	}
	return disks
}
