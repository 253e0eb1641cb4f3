package archive

import (
	"slices"
	"time"

	"warren/metadata/base/clock"
)

// Clocks say what the times in a backup's messages mean: those are even times of its cluster (docs/design/time.md).
type Clocks struct {
	Calendar clock.Calendar `json:"calendar"`
	// Even was the cluster's time when the tool's clock showed Tool. A backup from data directories has neither.
	Even clock.Even `json:"even,omitempty"`
	Tool time.Time  `json:"tool,omitzero"`
}

// agree reports whether nothing but time has passed between two backups. Either may have no clocks.
func (c *Clocks) agree(other *Clocks) bool {
	if c == nil || other == nil {
		return c == other
	}
	const slowestAnswer = 10 * time.Second
	passed := time.Duration(c.Even.Sub(other.Even)) * time.Millisecond
	return slices.Equal(c.Calendar, other.Calendar) && (c.Tool.Sub(other.Tool)-passed).Abs() < slowestAnswer
}

// Began is when the backup began, by its ID.
func (b *Backup) Began() time.Time {
	began, err := time.Parse(idLayout, b.ID)
	if err != nil || began.After(b.Finished) { // an ID is above all earlier ones, whatever the clock shows
		return b.Finished
	}
	return began
}
