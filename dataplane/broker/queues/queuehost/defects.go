package queuehost

import (
	"fmt"
	"time"

	"warren/dataplane/base/logs/logcategory"
)

// defectLogPause is the shortest time between two lines in which one copy logs defects.
const defectLogPause = time.Minute

// defects counts the violations of the protocols' invariants that a copy of a queue has seen. Each one shows a bug, on this node or on
// another. The queue process and the ring recover from them by themselves, so only the log and a metric reveal them.
type defects struct {
	ofProcess, ofRing uint64 // the counts of the queue process and of the ring that were already reported
	unlogged          uint64
	loggedAt          time.Time
}

// reportNewDefects reports what the queue process and the ring have counted since the last call.
func (c *queueCopy) reportNewDefects() {
	d := &c.defects
	if c.process != nil && c.process.Defects() > d.ofProcess {
		count := c.process.Defects()
		c.reportDefects(count-d.ofProcess, "a node has sent the master something that the queue protocol excludes")
		d.ofProcess = count
	}
	if c.ring != nil && c.ring.Group().Defects() > d.ofRing {
		ring := c.ring.Group()
		c.reportDefects(ring.Defects()-d.ofRing, fmt.Sprintf("the ring has counted %+v", ring.Stats().Defects))
		d.ofRing = ring.Defects()
	}
}

// reportDefects counts defects, and logs them unless the copy has done so a moment ago.
func (c *queueCopy) reportDefects(count uint64, detail string) {
	if total := c.host.cfg.Defects; total != nil {
		total.Add(count)
	}
	d := &c.defects
	d.unlogged += count
	if !d.loggedAt.IsZero() && time.Since(d.loggedAt) < defectLogPause {
		return
	}
	c.log.Error("protocol invariant violated", "detail", detail, "times", d.unlogged, "epoch", c.q.Epoch, logcategory.Mirroring.Attr())
	d.unlogged, d.loggedAt = 0, time.Now()
}
