package server

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"warren/dataplane/broker"
)

// stopGuard decides when the process of a node that was told to stop ends without waiting any longer, as in a crash. A node that has been
// up may take its time, since it has masters to hand over, and decides itself when it is stuck. A node that is still starting has nothing
// to hand over, so it gets broker.StopTimeout, whatever holds it up.
type stopGuard struct {
	stop  context.CancelFunc          // tells the process to stop
	node  atomic.Pointer[broker.Node] // nil until the node has opened its files
	stuck atomic.Pointer[error]       // the error with which the node has given up its orderly stop
}

// noteEnd takes the result of the node's Run.
func (w *stopGuard) noteEnd(err error) {
	if errors.Is(err, broker.ErrStuck) {
		w.stuck.Store(&err)
		w.stop()
	}
}

// whyStuck returns an error if the process, which was told to stop the given time ago, has to end now.
func (w *stopGuard) whyStuck(waited time.Duration) error {
	if err := w.stuck.Load(); err != nil {
		return *err
	}
	n := w.node.Load()
	starting := n == nil || !n.WasUp()
	if starting && waited >= broker.StopTimeout {
		return fmt.Errorf("the node is still starting %s after it was told to stop: %w", broker.StopTimeout, broker.ErrStuck)
	}
	return nil
}
