package doctor

import "warren/ctl/admin"

// addReclaimable adds to the finding about a disk alarm how much space of removed messages the node has yet to reclaim, and whether that is
// enough to end the alarm. A file keeps the space of removed messages until the node has copied its remaining messages elsewhere, so a
// purge may not free the space at once.
func addReclaimable(f *admin.Finding, status admin.NodeStatus) {
	if status.DiskReclaimable == 0 {
		return
	}
	f.Cause += " " + formatSize(status.DiskReclaimable) + " of removed messages are still to come back. The node copies their files if that ends the alarm."
	// The disk alarm ends when the free space is back at DiskFreeLimit. If the reclaimable space gets it there, the operator need only
	// wait.
	belowLimit := status.DiskFree < status.DiskFreeLimit
	if belowLimit && status.DiskFree+status.DiskReclaimable >= status.DiskFreeLimit {
		f.Remedy = "Wait, because that space is enough to reach the limit. If the figure does not fall: " + f.Remedy
	}
}
