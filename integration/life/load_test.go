//go:build soak

package life

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/bench/load/ledger"
)

const (
	// safePolicy has no further key, because the defaults must keep every confirmed message.
	safePolicy = `{"ha-mode":"all"}`

	oldMessages  = 3 // in each old queue
	deepBacklog  = 300_000
	smallBacklog = 10_000
	backlogBody  = 1024 // bytes of a message in either backlog
	bound        = 50   // the length of a bounded queue
)

// load is what the cluster holds and carries.
type load struct {
	flows           []*flow
	latest          *flow // drops its oldest messages, and turns the journal over
	full            *flow // refuses new ones
	kept, purged    *flow // fill the disks together, and are empty otherwise
	reshaped        *flow // is altered
	undeleted       *flow // is deleted and brought back
	visits, tenants atomic.Int64
}

func (l *life) startLoad() {
	l.load = &load{}
	l.c.Ctl(1, "set_policy", "safe", `^(?!amq\.)`, safePolicy, "--apply-to", "classic_queues")

	old := &flow{name: "old", size: 200, args: amqp.Table{"x-message-ttl": timeToLive.Milliseconds()}}
	for i := range l.oldQueues {
		old.queues = append(old.queues, fmt.Sprint("old", i))
	}
	l.fill(l.declare(old), oldMessages*l.oldQueues, 1000)

	backlog := l.declare(&flow{name: "backlog", size: backlogBody})
	l.fill(backlog, deepBacklog, 4000) // below the rate limit
	l.feed(backlog, 1, 1)              // leaves a few survivors in every journal file

	l.load.undeleted = l.declare(&flow{name: "undeleted", size: backlogBody})
	l.fill(l.load.undeleted, smallBacklog, 4000)

	l.load.reshaped = l.declare(&flow{name: "reshaped", size: backlogBody})
	l.fill(l.load.reshaped, smallBacklog, 4000)
	l.feed(l.load.reshaped, 1, 10)
	l.clients.stay("the consumer of reshaped", 2, l.load.reshaped.consumer(3, time.Second/8)) // slower, so that the backlog stays

	l.load.latest = l.declare(&flow{name: "latest", size: 256 << 10, args: amqp.Table{"x-max-length": bound}})
	l.feed(l.load.latest, 2, 2)

	l.load.full = l.declare(&flow{name: "full", size: 2000, args: amqp.Table{"x-max-length": bound, "x-overflow": "reject-publish"}})
	l.feed(l.load.full, 3, 3)
	l.clients.stay("the consumer of full", 1, l.load.full.consumer(3, time.Second/2))

	for i, kind := range []string{"classic", "classic", "quorum"} {
		f := l.declare(&flow{name: fmt.Sprint(kind, nodes[i]), size: 2000, args: amqp.Table{"x-queue-type": kind}})
		l.feed(f, nodes[i], 5)
		l.clients.stay("the consumer of "+f.name, next(nodes[i]), f.consumer(3, 0))
		l.clients.stay("the consumer without a prefetch of "+f.name, next(next(nodes[i])), f.consumer(noPrefetch, 0))
	}
	l.load.kept = l.declare(&flow{name: "kept", size: 4 << 10})
	l.load.purged = l.declare(&flow{name: "purged", size: 16 << 10})
	l.clients.comeAndGo("a visitor", time.Second, &l.load.visits, l.clients.visit)
	l.clients.comeAndGo("a tenant", 4*time.Second, &l.load.tenants, l.clients.rent)
}

// startBusyWorker adds a consumer without a prefetch that is behind with reading most of the time. The previous release closes such a
// consumer when its queue's master moves, so it begins after the upgrade.
func (l *life) startBusyWorker() {
	f := l.declare(&flow{name: "jobs", size: 8 << 10})
	l.feed(f, 1, 20)
	l.clients.stayBusy("the busy worker of jobs", 3, f.consumer(noPrefetch, 0))
}

// declare opens a flow's ledger, and declares its queues. By default it has one, of its own name.
func (l *life) declare(f *flow) *flow {
	if f.queues == nil {
		f.queues = []string{f.name}
	}
	f.w, f.book = l.clients, ledger.New(uint32(len(l.load.flows)))
	l.load.flows = append(l.load.flows, f)
	l.eachQueue(f, "the declaration of ", func(ch *amqp.Channel, queue string) error {
		_, err := ch.QueueDeclare(queue, true, false, false, false, f.args)
		return err
	})
	return f
}

// eachQueue works on a flow's queues over several connections to all nodes.
func (l *life) eachQueue(f *flow, job string, do func(ch *amqp.Channel, queue string) error) {
	const connections = 12
	ctx, cancel := context.WithTimeout(l.ctx, patience)
	defer cancel()
	var all sync.WaitGroup
	for first := range min(connections, len(f.queues)) {
		all.Go(func() {
			l.clients.session(ctx, job+f.name, next(first+int(f.book.ID)), "", func(ch *amqp.Channel) (err error) {
				for i := first; i < len(f.queues) && err == nil; i += connections {
					err = do(ch, f.queues[i])
				}
				return err
			})
		})
	}
	all.Wait()
}

func (l *life) fill(f *flow, count int, rate int64) {
	l.settle()
	ctx, cancel := context.WithTimeout(l.ctx, patience)
	defer cancel()
	f.rate.Store(rate)
	l.clients.session(ctx, "the publisher of "+f.name, 2, "", func(ch *amqp.Channel) error { return f.publishSome(ch, count, func() {}) })
	if confirmed := f.book.Counts().Confirmed; confirmed != uint64(count) {
		l.t.Fatalf("%s: only %d of %d messages were confirmed", f.name, confirmed, count)
	}
	l.t.Logf("%s: %d messages wait", f.name, count)
}

func (l *life) feed(f *flow, node int, rate int64) {
	f.rate.Store(rate)
	l.clients.stay("the publisher of "+f.name, node, f.publish)
}
