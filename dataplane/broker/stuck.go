package broker

import (
	"errors"
	"fmt"
	"time"

	"warren/dataplane/broker/host/diskwatch"
	"warren/metadata/detector"
)

// This file tells when a node hangs so that it cannot serve, or cannot stop in good order.

// StopTimeout is how long a hang may hold up a node that was told to stop. The node then ends as in a crash.
const StopTimeout = 30 * time.Second

// ErrStuck is wrapped by the error of a node that has given up its orderly stop. Parts of the node are still blocked then, so the process
// must end without waiting for anything that uses the node.
var ErrStuck = errors.New("exiting without closing its files")

// Hangs reports whether the node's state machine stands still while a majority has applied later commands. Any call that reads the
// metadata may block meanwhile.
func (n *Node) Hangs() bool { return n.meta.Hangs() }

// WasUp reports whether the node has completed its start, even if it is down again.
func (n *Node) WasUp() bool { return n.wasUp.Load() }

// whyStuck returns an error if the node, which was told to stop the given time ago, has to give up its orderly stop.
func (n *Node) whyStuck(waited time.Duration) error {
	switch {
	case waited < StopTimeout:
		return nil
	case n.files.Stalled() >= StopTimeout:
		return fmt.Errorf("%s: %w", diskwatch.HangsText, ErrStuck)
	case n.meta.Standstill() >= StopTimeout, n.Hangs():
		return fmt.Errorf("the node cannot stop in good order, because %s: %w", detector.Hangs, ErrStuck)
	}
	return nil
}
