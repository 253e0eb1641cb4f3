package queuehost

import (
	"errors"
	"time"

	"warren/metadata/state"
)

// RecordPurge implements queue.PurgeRecorder. If a copy that is away could later bring the purged messages back, it has the purge noted in
// the queue's record in the metadata, and returns the purge's number. Otherwise it returns 0.
func (c *queueCopy) RecordPurge() (number uint64) {
	if !c.host.featureRelease8Enabled.Load() || !c.q.MayGetMessagesBack() { // featureRelease8Enabled is the feature flag FeatureRelease8
		return 0
	}
	c.purges++
	c.notePurge(c.purges, &state.NotePurge{Queue: c.q.ID, Purge: c.replica.DescribePurge()})
	return c.purges
}

// notePurge proposes a purge's note until it is committed, or until a later purge has taken its place.
func (c *queueCopy) notePurge(number uint64, cmd *state.NotePurge) {
	c.submit(cmd, func(err error) {
		if err == nil || errors.Is(err, state.ErrNotFound) {
			c.do(func() error {
				c.process.PurgeRecorded(number)
				return nil
			})
			return
		}
		if unlessStale(err) != nil {
			c.log.Warn("could not record a purge for the copies that are away; trying again", "error", err)
		}
		time.AfterFunc(retryPause, func() {
			c.do(func() error {
				if c.purges == number {
					c.notePurge(number, cmd)
				}
				return nil
			})
		})
	})
}
