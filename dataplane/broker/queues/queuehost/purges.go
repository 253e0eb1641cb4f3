package queuehost

import (
	"errors"
	"time"

	"warren/metadata/state"
)

// RecordPurge implements queue.PurgeRecorder. A copy that is away during a purge still has the purged messages, and could later give them
// back as messages that the queue has lost. If such a copy may exist, RecordPurge has the purge noted in the queue's record, so that those
// messages stay purged. It then returns a number for the purge, which the queue process gets back through PurgeRecorded once the note is
// committed. It returns 0 if no note is needed.
func (c *queueCopy) RecordPurge() (number uint64) {
	if !c.q.MayGetMessagesBack() {
		return 0
	}
	c.purges++
	purge := c.replica.DescribePurge()
	if !c.host.featureEnabled(state.FeatureRelease9) {
		purge.Missing, purge.MissingAt = nil, 0
	}
	c.notePurge(c.purges, &state.NotePurge{Queue: c.q.ID, Purge: purge})
	return c.purges
}

// notePurge proposes a purge's note until it is committed, or until a later purge has taken its place.
func (c *queueCopy) notePurge(number uint64, cmd *state.NotePurge) {
	c.insist(taskNotePurge, cmd, retryPause, func(err error) bool {
		if err == nil || errors.Is(err, state.ErrNotFound) {
			c.process.PurgeRecorded(number)
			return false
		}
		if unlessStale(err) != nil {
			c.log.Warn("could not record a purge for the copies that are away; trying again", "error", err)
		}
		return true
	})
}

// datePurgePause is the least time between two proposals of DatePurge for one queue, so that frequent purges do not load the metadata.
const datePurgePause = time.Second

// datePurge has the time of the master's last purge noted in the queue's record, where backups find it after a failover or a restart
// (docs/design/backup.md, Retention). The end of each batch calls it, so a failed proposal is repeated.
func (c *queueCopy) datePurge() {
	at := c.replica.PurgedAt()
	if at <= c.q.PurgedAt || c.pending(taskDatePurge) {
		return
	}
	if !c.isActingMaster() || !c.q.CanBeUndeleted() || !c.host.featureEnabled(state.FeatureRelease9) {
		return
	}
	c.propose(taskDatePurge, &state.DatePurge{Queue: c.q.ID, At: at}, func(error) {
		c.after(taskDatePurge, datePurgePause, onlyWake)
	})
}
