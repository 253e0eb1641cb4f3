package why

import (
	"fmt"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info/vitals"
	"warren/dataplane/broker/queues/mastership"
)

// This file judges whether a node's disk, its processor or a link between nodes is slow, for the doctor and for the explanation of slow
// confirms. A reading's Took is the measured time, and Periods counts the recent 5-second periods that have measurements. A reading is
// sustained if it has enough periods to justify a warning.

// The thresholds of docs/reference/rules/vitals.md. The packaged alerts use the same values.
const (
	slowLink        = 20 * time.Millisecond
	unusualFactor   = 4
	hopelessLink    = 1200 * time.Millisecond // a cluster may have round trips of up to one second
	leastCongestion = 2 * time.Millisecond
	throttledShare  = 0.25
	waitingShare    = 0.5
	busyShare       = 0.9
	// limitPeriod is how often Linux renews a processor limit, unless it is told otherwise. timeSlice is how long Go
	// lets a goroutine run while others wait.
	limitPeriod = 100 * time.Millisecond
	timeSlice   = 10 * time.Millisecond
)

// Vitals holds, by node, the measurements of disk, link and processor times from the nodes that have reported them.
type Vitals map[string]vitals.Readings

// VitalsOf extracts the Vitals from the nodes' reports.
func VitalsOf(reports map[string]admin.NodeReport) Vitals {
	v := Vitals{}
	for node, r := range reports {
		if r.HasResult(admin.ReportVitals) {
			v[node] = r.Vitals
		}
	}
	return v
}

// processorLag estimates by how much a node's lack of processor time inflates the times that it measures, and delays its answers. It adds
// how long a thread waits to be scheduled (Turn), the throttled share of a limit's period, and a time slice if the processors are busy.
func (v Vitals) processorLag(node string) time.Duration {
	p := v[node].Processor
	processorLag := p.Turn.Took + time.Duration(p.Throttled*float64(limitPeriod))
	if p.Busy >= busyShare {
		processorLag += timeSlice
	}
	return processorLag
}

// IsThrottled says whether the processor limit of its container or service keeps stopping a node.
func (v Vitals) IsThrottled(node string) bool {
	p := v[node].Processor
	return p.Turn.IsSustained() && p.Throttled >= throttledShare
}

// ThrottledFor says in words for what share of the time the processor limit stops a node. The share is an upper bound, since the node may
// also have been idle in those periods.
func (v Vitals) ThrottledFor(node string) string {
	if share := v[node].Processor.Throttled; share < busyShare {
		return fmt.Sprintf("for up to %.0f%% of the time", 100*share)
	}
	return "most of the time"
}

// CPUShortage says in a clause why a node lacks processor time; "" if it does not.
func (v Vitals) CPUShortage(node string) string {
	switch p := v[node].Processor; {
	case p.Throttled >= throttledShare:
		return "its processor limit stops the node " + v.ThrottledFor(node)
	case p.Busy >= busyShare:
		return fmt.Sprintf("the node keeps its processors %.0f%% busy", 100*p.Busy)
	case p.Waiting >= waitingShare:
		return "the machine has more work than processors"
	}
	return ""
}

// SlowDisk says whether a node's disk keeps being slow, and not just busy.
func (v Vitals) SlowDisk(node string) bool {
	latency := v[node].DiskLatency
	return latency.IsSustained() && latency.Took-v.processorLag(node) >= vitals.SlowDisk
}

// Link returns the measurements of the link between two nodes. Both ends measure it, and the lower reading is used. Usual is the best
// lasting reading of the last day, or 0 if there was none.
func (v Vitals) Link(a, b string) vitals.Link {
	there, back := v[a].Links[b], v[b].Links[a]
	if there.Periods == 0 || back.Periods > 0 && back.Took < there.Took {
		there, back = back, there
	}
	if back.Usual > 0 && (there.Usual == 0 || back.Usual < there.Usual) { // one of the two may have just started
		there.Usual = back.Usual
	}
	return there
}

// roundTrip returns a link's round-trip time without the part that a lack of processor time at its ends explains.
func (v Vitals) roundTrip(a, b string) time.Duration {
	return max(v.Link(a, b).Took-v.processorLag(a)-v.processorLag(b), 0)
}

// SlowLink says whether a link keeps being slow. faulty means that distance is unlikely to be the reason.
func (v Vitals) SlowLink(a, b string) (slow, faulty bool) {
	l, trip := v.Link(a, b), v.roundTrip(a, b)
	slow = l.IsSustained() && trip >= slowLink
	return slow, slow && (trip >= unusualFactor*l.Usual || trip >= hopelessLink)
}

// congested says whether pings wait behind other bytes on a link, or for lost packets.
func (v Vitals) congested(a, b string) bool {
	usual := v.Link(a, b).Usual
	return usual > 0 && v.roundTrip(a, b) >= max(unusualFactor*usual, usual+leastCongestion)
}

// ExplainExclusion takes the reason for which a master has left the mirror on node out of its ring, and adds that node's current measurements.
func (v Vitals) ExplainExclusion(reason, node, master string) string {
	slow, _ := v.SlowLink(master, node)
	disk, link := reason == string(mastership.CauseDisk), reason == string(mastership.CauseLink)
	switch {
	case reason == "":
		return ""
	case v.SlowDisk(node) && !link:
		return fmt.Sprintf("%s (a commit of its disk takes %s)", reason, FormatLatency(v[node].Disk.Took))
	case v.IsThrottled(node): // to the master, that looks like a slow disk or link
		return fmt.Sprintf("it is slow (%s)", v.CPUShortage(node))
	case slow && !disk:
		return fmt.Sprintf("%s (a round trip to it takes %s)", reason, FormatLatency(v.Link(master, node).Took))
	case disk && v[node].Disk.Took > 0:
		return fmt.Sprintf("its disk was slow (a commit of its disk now takes %s)", FormatLatency(v[node].Disk.Took))
	}
	return reason
}

// FormatLatency formats a short duration for display.
func FormatLatency(d time.Duration) string {
	switch {
	case d < time.Millisecond:
		return "under 1 ms"
	case d < time.Second:
		return fmt.Sprintf("%d ms", d.Round(time.Millisecond).Milliseconds())
	}
	return fmt.Sprintf("%.1f s", d.Seconds())
}

// JoinNames joins names as a sentence does.
func JoinNames(names []string) string {
	if last := len(names) - 1; last > 0 {
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return strings.Join(names, "")
}
