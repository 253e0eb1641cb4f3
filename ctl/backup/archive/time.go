package archive

import (
	"slices"
	"time"

	"warren/metadata/base/clock"
)

// Clocks relates the times in a backup's messages to real time. The messages have even time, the steady clock of their cluster, and
// Calendar converts that (docs/design/time.md).
type Clocks struct {
	Calendar clock.Calendar `json:"calendar"`
	// Even was the cluster's time when the tool's clock showed Tool. A backup from data directories has neither.
	Even clock.Even `json:"even,omitempty"`
	Tool time.Time  `json:"tool,omitzero"`
}

// agreeWith reports whether the clocks of two backups differ only by the time that has passed between them. Either may be nil.
func (c *Clocks) agreeWith(other *Clocks) bool {
	if c == nil || other == nil {
		return c == other
	}
	// slowestAnswer is the tolerance for the delay between the readings of the cluster's clock and the tool's.
	const slowestAnswer = 10 * time.Second
	passed := time.Duration(c.Even.Sub(other.Even)) * time.Millisecond
	return slices.Equal(c.Calendar, other.Calendar) && (c.Tool.Sub(other.Tool)-passed).Abs() < slowestAnswer
}

// Began is when the backup began, by its ID.
func (b *Backup) Began() time.Time {
	began, err := time.Parse(idLayout, b.ID)
	if err != nil || began.After(b.Finished) { // an ID can be ahead of the clock, because it must sort after all earlier ones
		return b.Finished
	}
	return began
}
