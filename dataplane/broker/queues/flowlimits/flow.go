// Package flowlimits gathers the windows, caps and batch sizes of the packages through which a node's messages flow. Users cannot set them.
// The simulation makes a few of them small in each run, so that even light traffic reaches them (docs/testing.md).
package flowlimits

import (
	"warren/dataplane/gm"
	"warren/dataplane/mirror"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
)

// Limits are the limits of all queues on a node. The zero value has the defaults. All nodes of a cluster need the same limits.
type Limits struct {
	Queue  queue.Limits
	Origin origin.Limits
	Mirror mirror.Limits
	Ring   gm.Config // without Self
}
