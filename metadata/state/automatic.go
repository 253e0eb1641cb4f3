package state

import (
	"slices"
	"strings"
)

// The broker deletes some queues by itself: they expire, lose their last consumer, or belong to something that is removed. With
// FeatureRelease9, such a deletion leaves a tombstone if the queue has messages. Those tombstones have bounds of their own, so that they
// never push out the tombstone of a user's deletion (docs/design/recovery.md, Deleted queues).

// numDescribeDeletion is the number of the command; see command.go.
const numDescribeDeletion = 265

// DeletionCause says why the broker has deleted a queue by itself. It is empty if a user has asked for the deletion of that queue. The
// values are stored, and shown to operators.
type DeletionCause string

// The causes of the broker's deletions.
const (
	CauseExpired    DeletionCause = "expired"          // x-expires, or the policy key expires
	CauseAutoDelete DeletionCause = "auto_delete"      // the last consumer has gone
	CauseJobRemoved DeletionCause = "link_removed"     // the queue's shovel or federation link no longer exists
	CauseExchange   DeletionCause = "exchange_deleted" // the queue was the holding queue of an exchange
	CauseSession    DeletionCause = "session_ended"    // an MQTT client has ended its session
)

// ByBroker reports whether the broker has deleted the queue by itself.
func (d Deletion) ByBroker() bool { return d.Cause != "" }

// IsUndated reports whether the deletion still awaits its DescribeDeletion.
func (d Deletion) IsUndated() bool { return d.ByBroker() && d.Until == 0 }

// DescribeDeletion (FeatureRelease9) completes the tombstone of a holding queue that was deleted with its auto-delete exchange. Any command
// that removes a binding can cause such a deletion, so the proposer of that command has supplied neither a time nor a count. The queue's
// master proposes both afterwards. The leader proposes only the time, in case the queue had no master.
//
// A nil Keep ends the tombstone. The command is ignored if the tombstone is gone, or its messages have been counted.
type DescribeDeletion struct {
	Tombstone uint64    `msgpack:"t"`
	Keep      *Deletion `msgpack:"k"`
}

func (*DescribeDeletion) number() uint16 { return numDescribeDeletion }

func (s *State) describeDeletion(c *DescribeDeletion) Result {
	t, kept := tableGet(&s.tombstones, c.Tombstone)
	switch {
	case !kept || t.Deletion.Cause != CauseExchange || t.Deletion.Counted:
	case c.Keep == nil:
		s.endTombstone(t, false)
	default:
		now := *t
		now.Deletion = *c.Keep
		tablePut(&s.tombstones, now.ID, &now)
	}
	return Result{}
}

// mayKeep reports whether a deletion of q that is described by d leaves a tombstone.
func (s *State) mayKeep(q *Queue, d *Deletion) bool {
	switch {
	case d == nil || !q.CanBeUndeleted():
		return false
	case d.ByBroker() || q.AutoDelete:
		return s.keepsAutomaticDeletions()
	}
	return s.keepsDeleted()
}

// holdingQueuesOf returns the own queue of an exchange, and the undeleted queues that release their delayed messages to it.
func (s *State) holdingQueuesOf(x *Exchange) (queues []*Queue) {
	name := OwnQueue(x.Name, x.Type)
	if own, exists := s.Queue(x.Vhost, name); exists && name != "" {
		queues = append(queues, own)
	}
	if x.Type != DelayedExchange || !s.keepsAutomaticDeletions() {
		return queues
	}
	for _, id := range largeUnder(&s.queueNames, strings.TrimSuffix(key(x.Vhost, holdingPrefix), key(""))) {
		q, _ := s.QueueByID(id)
		if exchange, holds := q.HoldingExchange(); holds && exchange == x.Name && q.Name != name {
			queues = append(queues, q)
		}
	}
	return queues
}

// dropOwnQueue deletes the own queue of an exchange that a user is deleting. The proposer has decided whether the queue is kept.
func (s *State) dropOwnQueue(index uint64, x *Exchange, keep *Deletion) {
	name := OwnQueue(x.Name, x.Type)
	own, exists := s.Queue(x.Vhost, name)
	if !exists || name == "" || !s.keepsAutomaticDeletions() {
		return
	}
	if s.mayKeep(own, keep) {
		s.keepQueue(index, own, *keep)
	}
	s.dropQueue(own)
}

// prepareRevival changes the record of a queue that is being undeleted, so that the broker does not delete it again at once.
func (q *Queue) prepareRevival(d Deletion, renamed bool) {
	if q.AutoDelete {
		q.AutoDelete, q.HadConsumers = !renamed, false // no consumer knows a new name
	}
	if d.Cause == CauseExpired {
		q.SparedUntil = d.Until
	}
}

// unlistEnded takes an undeleted queue off the lists of expired and of finished queues, so that its backups and copies count again.
func (s *State) unlistEnded(queue uint64) {
	for _, list := range []*[]uint64{&s.expired, &s.finished} {
		if i := slices.Index(*list, queue); i >= 0 {
			*list = slices.Concat((*list)[:i], (*list)[i+1:]) // an Image may share the old list
		}
	}
}
