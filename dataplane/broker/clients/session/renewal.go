package session

import (
	"context"
	"time"

	"warren/dataplane/broker/declare"
)

// renewalInterval is how long a declaration waits before the node starts to keep its queue from expiring, and the shortest time between two
// renewals. Most declarations are answered sooner.
const renewalInterval = 100 * time.Millisecond

// renewWhileWaiting keeps a queue with x-expires from expiring until stop is called. A declaration should renew a queue as soon as it
// arrives. But it may wait seconds for a new Raft leader or a silent node, and the queue's master would not learn of it until then.
func (c *topology) renewWhileWaiting(ctx context.Context, name string) (stop func()) {
	if _, exists := c.service.cfg.Routes.Queue(c.vhost, name); !exists {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	timer := time.AfterFunc(renewalInterval, func() {
		defer close(ended)
		c.keepFromExpiring(ctx, name)
	})
	return func() {
		cancel()
		if !timer.Stop() {
			<-ended
		}
	}
}

// keepFromExpiring keeps a queue with x-expires alive by asking for its depth four times per expiry, which counts as a use. It returns when
// ctx ends or the queue does not answer, and at once for a queue that cannot expire.
func (c *topology) keepFromExpiring(ctx context.Context, name string) {
	q, err := c.sess.queue(name)
	if err != nil {
		return
	}
	args, _ := declare.Arguments(q.Arguments) // arguments that cannot be read have no effect
	expires := declare.SettingsOf(q, args).Expires
	if !expires.Set {
		return
	}
	channel := c.service.cfg.Queues.NewInternalChannel(nil) // the client's channel belongs to the waiting goroutine
	defer channel.Close(ctx)
	ticker := time.NewTicker(max(renewalInterval, time.Duration(expires.Value)*time.Millisecond/4))
	defer ticker.Stop()
	for {
		if _, _, err := channel.Depth(ctx, c.service.proxy(q)); err != nil {
			return
		}
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}
