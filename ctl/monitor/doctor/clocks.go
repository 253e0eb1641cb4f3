package doctor

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/metadata/base/clock"
)

// clockTolerance is the deviation from the cluster's time, the median of the nodes' clocks, at which a node's clock is reported. It is far
// more than the error that NTP leaves, and more than the error of the comparison itself.
const clockTolerance = 2 * time.Second

// checkClocks warns of each node whose clock deviates from the cluster's time by clockTolerance or more.
func (e *examination) checkClocks() {
	for _, node := range slices.Sorted(maps.Keys(e.Reports)) {
		ahead := e.Reports[node].Vitals.ClockAhead
		if ahead == nil || ahead.Abs() < clockTolerance {
			continue
		}
		direction := "ahead of"
		if *ahead < 0 {
			direction = "behind"
		}
		e.add(admin.Finding{
			Kind: "clock_wrong", Severity: admin.SeverityWarning,
			Summary: fmt.Sprintf("The clock of %s is %s %s the cluster's", node, clock.Words(ahead.Round(time.Second)), direction),
			Cause:   "The cluster goes by the median of its nodes' clocks. This node still dates its log, and judges certificates and tokens, by its own.",
			Remedy:  "Run NTP on all hosts. Set a clock while its node runs: then no message expires for it.",
			Command: "timedatectl status",
		})
	}
}
