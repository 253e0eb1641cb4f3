package queueproxy

import (
	"time"

	"warren/dataplane/origin"
)

// Each queue copies a message to each of its nodes, and holds it in memory until it is confirmed. One large message that is routed to
// thousands of queues could thus use up the memory. So the proxies take turns, and such a message is in flight to only a few queues at a
// time. A flood is a period in which messages arrive faster than the node can page them out to disk.

// longestPermit is the time after which a permit's memory is given back anyway, so that queues that do not answer cannot stop the others.
const longestPermit = 10 * time.Second

// fanOutPermits is one proxy's use of the memory pool for messages that go to many queues. A permit allows the proxy to have one such
// message in flight; see origin.FanOutPermits. The proxy's lock guards it.
type fanOutPermits struct {
	proxy   *Proxy
	running map[origin.FanOutPermit]runningPermit
	newest  origin.FanOutPermit
	// inLine is set while the proxy waits in the pool's line.
	inLine bool
	// granted is the bytes that the pool has granted, while resume lets the proxy's core (its origin.Attachment) use them.
	granted int64
}

// runningPermit is a permit that holds size bytes of the pool until its message is answered, or until expiry gives them
// back.
type runningPermit struct {
	size   int64
	expiry *time.Timer
}

// Take implements origin.FanOutPermits. It takes size bytes from the pool, or uses those that resume has brought. If the pool
// has no room or the node is flooded, the proxy joins the pool's line, and Take returns 0.
func (k *fanOutPermits) Take(size int64) origin.FanOutPermit {
	t := k.proxy.table
	pool := t.cfg.Pools.FanOut
	switch {
	case k.granted > 0:
		// The grant may have been for a message of another size, so the pool is charged the real size without waiting, and gets the grant
		// back.
		pool.Add(size)
		pool.Release(k.granted)
		k.granted = 0
	case k.inLine:
		return 0
	case t.floodEnd() == nil && pool.TryTake(size):
	default:
		k.inLine = true
		pool.Enqueue(size, "publishers to many queues", func() { k.resume(size) })
		return 0
	}
	if k.running == nil {
		k.running = map[origin.FanOutPermit]runningPermit{}
	}
	k.newest++
	k.running[k.newest] = runningPermit{size, time.AfterFunc(longestPermit, func() { pool.Release(size) })}
	return k.newest
}

// resume is called when the pool has granted the size bytes that the proxy waited for. On another goroutine it waits for the end of a
// flood, and lets the core send. Bytes that the core does not use go back to the pool.
func (k *fanOutPermits) resume(size int64) {
	t := k.proxy.table
	pool := t.cfg.Pools.FanOut
	if t.ctx.Err() != nil {
		pool.Release(size)
		return
	}
	t.cfg.Go(func() {
		if calm := t.floodEnd(); calm != nil {
			select {
			case <-calm:
			case <-t.ctx.Done():
			}
		}
		k.proxy.do(func(core *origin.Attachment) {
			k.inLine, k.granted = false, size
			core.Resume()
			pool.Release(k.granted)
			k.granted = 0
		})
	})
}

// End implements origin.FanOutPermits. It gives the permit's bytes back, unless longestPermit has passed and done so.
func (k *fanOutPermits) End(permit origin.FanOutPermit) {
	if r, ok := k.running[permit]; ok && r.expiry.Stop() {
		k.proxy.table.cfg.Pools.FanOut.Release(r.size)
	}
	delete(k.running, permit)
}

// floodEnd returns a channel to wait for while messages come faster than the node can page them out (Config.Backpressure), and otherwise
// nil. Permits alone do not prevent such a flood, because transient messages are answered while they are still in memory.
func (t *Table) floodEnd() <-chan struct{} {
	if t.cfg.Backpressure == nil {
		return nil
	}
	return t.cfg.Backpressure()
}
