package mqtt

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/outgoing"
)

// farDevice has a retained message under way at another node. The message is stored before the question for it arrives there.
type farDevice struct {
	door.Device
	stored, read atomic.Bool
}

func (d *farDevice) AwaitRetained(context.Context) {
	time.Sleep(time.Millisecond)
	d.stored.Store(true)
}

func (d *farDevice) Retained(context.Context, string, string, bool) ([]*outgoing.ParkedMessage, string, error) {
	d.read.Store(d.stored.Load())
	return nil, "", nil
}

func TestNewSubscriptionReadsTheTableAfterAllNodesHaveAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &farDevice{}
		c := &conn{ctx: t.Context(), device: d}
		c.readRetained([]*subscription{{}}, true)
		if !d.read.Load() {
			t.Error("the subscription misses a message that was stored during the question")
		}
	})
}
