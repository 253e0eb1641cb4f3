package firehose

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"warren/dataplane/base/memory"
	"warren/dataplane/broker/queues/queueproxy"
	"warren/dataplane/broker/queues/routing"
	"warren/dataplane/exchange"
	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// bufferMessages is how many messages may wait to be published.
const bufferMessages = 16384

// tidyInterval is how often drops are logged, and the channel of an idle Publisher is closed.
const tidyInterval = time.Minute

// Config configures a Publisher. Every field is required unless its comment allows nil.
type Config struct {
	Node    string
	Log     *slog.Logger
	Routes  *routing.Table
	Proxies *queueproxy.Table
	// Pool limits the bytes that wait to be published. If it is nil, there is no limit.
	Pool *memory.Pool
	// IsLeader says whether this node leads the metadata group. The leader publishes the events that all nodes see.
	IsLeader func() bool
	// Backpressure returns a channel that is closed when the node's store can take more messages, or nil if it can now.
	Backpressure func() <-chan struct{}
}

// Publisher publishes traced messages and events during one incarnation of the node. Its methods may be called from any goroutine,
// and only Run waits.
type Publisher struct {
	cfg     Config
	buffer  chan pending
	ended   atomic.Bool
	dropped atomic.Uint64

	// Only the goroutine of Run uses these fields.
	channel *queueproxy.Channel
	scratch exchange.Scratch
}

// pending is a message that waits to be published. It is built on Run's goroutine, because callers hold locks.
type pending struct {
	vhost string
	size  int64
	build func() (message.Message, error)
}

// New makes a Publisher; Run does the work.
func New(cfg Config) *Publisher {
	return &Publisher{cfg: cfg, buffer: make(chan pending, bufferMessages)}
}

// enqueue buffers a message without waiting. If the buffer or the pool is full, the message is dropped and counted.
func (p *Publisher) enqueue(m pending) {
	if p.cfg.Pool.TryTake(m.size) {
		select {
		case p.buffer <- m:
			if p.ended.Load() { // Run has ended, so nobody else would free the message's bytes
				p.discardBuffered()
			}
			return
		default:
			p.cfg.Pool.Release(m.size)
		}
	}
	if p.dropped.Add(1) == 1 {
		p.cfg.Log.Warn("traced messages and events are being dropped: their queues do not keep up", "vhost", m.vhost)
	}
}

// discardBuffered empties the buffer for good and returns its bytes to the pool, which outlives the Publisher.
func (p *Publisher) discardBuffered() {
	for p.ended.Store(true); ; {
		select {
		case m := <-p.buffer:
			p.cfg.Pool.Release(m.size)
		default:
			return
		}
	}
}

// Run publishes until ctx ends.
func (p *Publisher) Run(ctx context.Context) {
	tick := time.NewTicker(tidyInterval)
	defer tick.Stop()
	defer p.discardBuffered()
	defer p.closeChannel(ctx)
	for idle := true; ; {
		select {
		case m := <-p.buffer:
			p.publish(ctx, m)
			p.cfg.Pool.Release(m.size)
			idle = false
		case <-tick.C:
			if n := p.dropped.Swap(0); n > 0 {
				p.cfg.Log.Warn("traced messages and events were dropped", "count", n)
			}
			if idle {
				p.closeChannel(ctx) // the channel keeps state for every queue that it has published to
			}
			idle = true
		case <-ctx.Done():
			return
		}
	}
}

// publish builds, routes and publishes one message without a confirm. It waits while a queue or the node's store has no room.
func (p *Publisher) publish(ctx context.Context, next pending) {
	var targets []*queueproxy.Proxy
	m, err := next.build()
	if err == nil {
		p.scratch.Pick = rand.Uint64()
		err = p.cfg.Routes.Route(next.vhost, &m, &p.scratch, func(q *state.Queue) {
			targets = append(targets, p.cfg.Proxies.Proxy(backingqueue.ID(q.ID)))
		})
	}
	if err != nil {
		p.cfg.Log.Debug("traced message or event cannot be routed", "vhost", next.vhost, "error", err)
	}
	if p.channel == nil {
		p.channel = p.cfg.Proxies.NewInternalChannel(noReceiver{})
	}
	wait := p.channel.Publish(targets, 0, m)
	if wait == nil {
		wait = p.cfg.Backpressure()
	}
	// Publishes go out in batches: before a wait, when the buffer is empty, and about every 64 messages of a backlog.
	if wait != nil || len(p.buffer) == 0 || len(p.buffer)%64 == 0 {
		p.channel.Flush()
	}
	if wait != nil {
		select {
		case <-wait:
		case <-ctx.Done():
		}
	}
}

func (p *Publisher) closeChannel(ctx context.Context) {
	if p.channel != nil {
		p.channel.Close(ctx)
		p.channel = nil
	}
}

// noReceiver is the queueproxy.Receiver of a channel that neither asks for confirms nor consumes.
type noReceiver struct{}

func (noReceiver) Confirm([]uint64, bool)                       {}
func (noReceiver) Deliver(*queueproxy.Proxy, []origin.Delivery) {}
func (noReceiver) ConsumerCancelled(string, bool)               {}
