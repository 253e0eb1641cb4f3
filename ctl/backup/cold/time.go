package cold

import (
	"math"

	"warren/ctl/backup/archive"
	"warren/metadata/base/clock"
)

// clocksOf returns the clocks for a backup from data directories, which relate the cluster's time to real time. It uses the calendar of the
// newest metadata. If they have none, it uses the median of the offsets that the nodes have stored.
func clocksOf(nodes []*dataDir) *archive.Clocks {
	if calendar := nodes[0].metadata.Calendar(); len(calendar) > 0 {
		return &archive.Clocks{Calendar: calendar}
	}
	var offsets []int64
	for _, n := range nodes {
		offsets = append(offsets, -n.identity.TimeAhead)
	}
	return &archive.Clocks{Calendar: clock.Calendar{{Offset: clock.Median(offsets, math.MaxInt64)}}}
}
