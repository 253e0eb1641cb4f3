package bridge

import (
	"context"
	"sync/atomic"
	"time"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/base/retry"
)

// redialEvery is how often a run that has lost its source tries to reach it again.
const redialEvery = 2 * time.Second

// queueKeeper keeps a source queue from expiring (x-expires) while a run waits without a consumer: before the consumer starts, or after it was
// lost to a consumer timeout or with the connection. Starting a new consumer instead would redeliver the same messages, and use up their
// delivery limit.
type queueKeeper struct {
	flow *Flow
	// consuming is the run's memory window while the run believes that it has a consumer, and nil otherwise.
	consuming atomic.Pointer[amqpclient.Window]
	spareConn *Connection
	dialled   time.Time
}

// renewQueue declares the source queue passively if the run has no working consumer, which restarts the queue's x-expires.
// Failures are ignored: the next run reports them.
func (k *queueKeeper) renewQueue(ctx context.Context) {
	if _, declares := k.flow.Source.(*amqpclient.Channel); !declares {
		return
	}
	window := k.consuming.Load()
	deaf := window != nil && window.IsBlockedByAlarm() // the connection is not being read, so the end of the channel would go unnoticed
	if window != nil && !deaf && k.flow.Source.Err() == nil {
		return
	}
	conn := k.flow.Source.Connection()
	if deaf || conn.Err() != nil {
		if !k.redial(ctx) {
			return
		}
		conn = k.spareConn.Conn
	}
	if ch, err := conn.Channel(); err == nil {
		defer ch.Close()
		_, _ = ch.QueueDeclare(door.QueueDeclare{Name: k.flow.Queue, Passive: true})
	}
}

// redial opens a spare connection to the source unless it has tried recently, and reports whether there is one.
func (k *queueKeeper) redial(ctx context.Context) bool {
	if k.spareConn != nil && k.spareConn.Err() != nil {
		k.close()
	}
	if k.spareConn == nil && k.flow.Redial != nil && time.Since(k.dialled) >= redialEvery {
		k.dialled = time.Now()
		k.spareConn, _ = k.flow.Redial(ctx)
	}
	return k.spareConn != nil
}

func (k *queueKeeper) close() {
	if k.spareConn != nil {
		k.spareConn.Close()
		k.spareConn = nil
	}
}

// start calls renewQueue every second, until stop is called.
func (k *queueKeeper) start(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx)) // a cancelled run may still be blocked in a write
	done := make(chan struct{})
	go func() {
		defer close(done)

		defer k.close()
		for retry.Sleep(ctx, alarmEvery) {
			k.renewQueue(ctx)
		}
	}()
	return func() {
		cancel()
		<-done
	}
}
