package doctor

import (
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/monitor/why"
)

// checkFillingDisks finds the disks that will soon raise the alarm.
func (e *examination) checkFillingDisks() {
	for _, n := range e.Cluster.Nodes {
		status := e.Reports[n.Name].Status
		filling := status.DiskFilling
		if filling == nil || slices.Contains(status.AlarmResources, "disk") {
			continue
		}
		f := admin.Finding{
			Kind: "disk_filling", Severity: admin.SeverityWarning, Node: n.Name,
			Summary: fmt.Sprintf("The disk of %s will be full in about %s, filled by %s", n.Name, admin.FormatDuration(filling.Left), filling.FilledBy()),
			Cause: fmt.Sprintf("It has %d MiB free, and all publishers are blocked at %d MiB. In the last %s it has lost %s",
				status.DiskUsable()>>20, status.DiskFreeLimit>>20, admin.FormatDuration(filling.Period), formatRate(filling.Rate)),
			Remedy: "Let consumers catch up, purge or limit the largest queues, or enlarge the disk.",
		}
		if filling.OwnKnown {
			f.Cause += fmt.Sprintf(", %.0f%% of that to the files of this node", 100*filling.OwnRate/filling.Rate)
		}
		f.Cause += "."
		if filling.FilledBy() != admin.FilledByOthers {
			e.nameLargestQueues(&f, footprintColumn, withCopyOn(n.Name))
		}
		if by := filling.FilledBy(); by == admin.FilledByOthers {
			f.Remedy = "On the node's host, find the program that writes to that file system, or enlarge the disk."
			f.Command = "df -h"
			if !e.Limited {
				f.Command = `du -xh -d 2 "$(df --output=target ` + why.Quote(status.DataDir) + ` | tail -n 1)" | sort -h | tail`
			}
		} else if by != admin.FilledByWarren {
			f.Remedy += " Also look at what else writes to that file system, such as another node."
		}
		e.add(f)
	}
}

// checkSpoolFaults finds the nodes on which slow clients delay the deliveries to other clients, because their unread messages cannot be moved from
// memory to disk.
func (e *examination) checkSpoolFaults() {
	for _, n := range e.Cluster.Nodes {
		status := e.Reports[n.Name].Status
		if status.MemoryPlan == nil || status.MemoryPlan.SpoolFault == "" {
			continue
		}
		e.add(admin.Finding{
			Kind: "deliveries_waiting", Severity: admin.SeverityWarning, Node: n.Name,
			Summary: "Deliveries on " + n.Name + " wait for slow clients",
			Cause: fmt.Sprintf("What those clients have not read fills a pool of memory, and cannot be moved to disk: %s. "+
				"The disk has %d MiB free.", status.MemoryPlan.SpoolFault, status.DiskFree>>20),
			Remedy:  "Free space on the node's disk or enlarge it, or close the connections that do not read.",
			Command: e.ctl("list_connections", "pid", "name", "user", "send_pend"),
		})
	}
}

// formatRate formats a rate in bytes per second as MiB per minute or hour.
func formatRate(rate float64) string {
	if rate*60 >= 10<<20 {
		return fmt.Sprintf("%.0f MiB a minute", rate*60/(1<<20))
	}
	return fmt.Sprintf("%.1f MiB an hour", rate*3600/(1<<20))
}
