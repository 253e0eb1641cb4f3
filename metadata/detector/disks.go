package detector

import (
	"context"
	"slices"
	"time"

	"warren/metadata/base/retry"
)

// Shared storage stalls for all nodes at once, and nobody gains if they all give up. So a node reports a stall, its peers prove their own
// disks by test writes, and the stall counts against the node only while a majority's test writes succeed (docs/design/verdicts.md, Stalled
// disks).

// Disk is the node's disk.
type Disk interface {
	// Failure says why the disk has failed; "" if it has not.
	Failure() string
	// Stalled returns how long the oldest unanswered call to the disk has been waiting.
	Stalled() time.Duration
	// ProbeWrite makes a test write, and reports whether it succeeded.
	ProbeWrite(context.Context) bool
}

// DiskStalls is the reason that a node gives for pausing when its disk leaves a call unanswered.
const DiskStalls = "its disk does not respond"

const (
	diskCure = "repair or replace this node's disk"
	// stallNotice is how long a call to the disk must wait before the node reports a stall.
	stallNotice = 500 * time.Millisecond
)

// diskState is this node's disk as of the last tick.
type diskState struct {
	failure           string
	stalledAloneFor   time.Duration // for how long it has stalled while a majority proved its disks
	noMajorityProofAt time.Duration // the last time at which no majority proved its disks
	lastTestWrite     time.Duration // when this node's last test write ended; 0 if none has
}

// stallLimit is for how long this node's disk may stall while a majority proves its disks, before the node pauses. It leaves room for shared stalls
// that begin and end 3 s apart on different nodes.
func (c *core) stallLimit() time.Duration { return max(5*time.Second, 10*c.t.Interval) }

// proofValidity is how long a test write counts as proof. The first proofs arrive within that time after a stall is reported.
func (c *core) proofValidity() time.Duration { return 750*time.Millisecond + 2*c.t.Interval }

// noteDisk updates, at a tick, for how long this node's disk has stalled alone. The count begins anew while no majority proves its disks.
// Once the node is mute (has stopped its heartbeats), the whole stall counts, so that the node stays mute until its disk answers.
func (c *core) noteDisk(now time.Duration, g group, o observation) {
	d := &c.disk
	d.failure = o.diskFailure
	switch {
	case d.failure != "", d.stalledAloneFor > c.stallLimit(): // the node is mute, so its peers make no more test writes for it
		d.stalledAloneFor = o.stalled
	case g.count(func(voter string) bool { return c.hasRecentTestWrite(now, voter) }) < g.majority():
		d.stalledAloneFor, d.noMajorityProofAt = 0, now
	default:
		// The stall counts at most from the last tick without a majority's proofs. proofValidity is added, because the first proofs may
		// take that long to arrive after a stall is reported.
		d.stalledAloneFor = min(o.stalled, now-d.noMajorityProofAt-c.t.Interval+c.proofValidity())
	}
}

// hasRecentTestWrite reports whether a peer has made a test write lately. A peer whose heartbeats carry no report counts as proved, because it
// would stop its heartbeats if its disk stalled.
func (c *core) hasRecentTestWrite(now time.Duration, node string) bool {
	p := c.peers[node]
	if p == nil || !c.heardRecently(now, node) {
		return false
	}
	r := p.last.Report
	// ProofAge is the test write's age when the report was sent; 0 means none.
	return r == nil || r.ProofAge > 0 && now-p.lastAt+r.ProofAge < c.proofValidity()
}

// anyStalls reports whether this node or a fresh peer reports a stalled disk.
func (c *core) anyStalls(now time.Duration) bool {
	return c.anyReports(now, func(r report) bool { return r.Stalled })
}

// stallIsShared says whether stalled disks leave no majority that could go on.
func (c *core) stallIsShared(now time.Duration, g group) bool {
	works := func(voter string) bool { return c.heardRecently(now, voter) && !c.reportOf(voter).Stalled }
	return c.anyStalls(now) && g.count(works) < g.majority()
}

// StalledAlone is for how long this node's disk has stalled while a majority has proved its own, as of the last tick.
func (d *Detector) StalledAlone() time.Duration { return time.Duration(d.stalledAlone.Load()) }

// Stalls returns the timer that counts the time in which the cluster has waited for its disks. That time does not count against the
// timeouts of clients' requests.
func (d *Detector) Stalls() *retry.StallTimer { return &d.diskStalls }

// startTestWrite starts a test write, unless one is under way.
func (d *Detector) startTestWrite() {
	d.startOnce("prove the disk", func(ctx context.Context) {
		if d.cfg.Disk.ProbeWrite(ctx) {
			d.mu.Lock()
			defer d.mu.Unlock()
			d.core.disk.lastTestWrite = d.cfg.Clock()
		}
	})
}

// waitLogAfter is how long the cluster waits for its disks before that is logged, so that disks that are merely slow stay out of the log.
const waitLogAfter = 3 * time.Second

// noteDiskWait is called at each tick with the nodes for whose disks the whole cluster waits. It adds the tick to the time for which the
// timeouts of clients' requests are suspended, and logs the beginning and the end of a long wait.
func (d *Detector) noteDiskWait(stalled []string) {
	logged := d.diskWait >= waitLogAfter
	if len(stalled) == 0 {
		if logged {
			d.log.Info("the wait for the disks is over", "waited", d.diskWait)
		}
		d.diskWait = 0
		return
	}
	d.diskStalls.Add(d.cfg.Timing.Interval)
	d.diskWait += d.cfg.Timing.Interval
	if !logged && d.diskWait >= waitLogAfter {
		d.log.Warn("disks do not respond, and no majority could go on without them; clients stay connected and wait", "nodes", stalled)
	}
}

// awaitedDisks are the nodes that take part in a shared stall.
func (c *core) awaitedDisks(now time.Duration, g group) []string {
	if !c.stallIsShared(now, g) {
		return nil
	}
	return slices.DeleteFunc(append([]string{c.self}, c.sortedPeers...), func(name string) bool {
		return !c.heardRecently(now, name) || !c.reportOf(name).Stalled
	})
}
