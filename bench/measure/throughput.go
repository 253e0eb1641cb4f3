package measure

import (
	"context"
	"errors"
	"fmt"
	"time"

	"warren/bench/load"
	"warren/bench/load/ledger"
	"warren/bench/proc"
)

// settleLimit is how long the last confirms may take after the publishers were stopped.
const settleLimit = 60 * time.Second

// Throughput runs the load of p, and measures confirms and deliveries per second, latencies, CPU time and memory. With a Rate, it measures
// the latency at that rate. It fails if the cluster fails, if a message was lost (load.ErrLost) or refused (load.ErrRefused), or if the
// recorded messages do not support the figures (load.ErrClaim).
func Throughput(ctx context.Context, t Target, p Params) (_ *Result, err error) {
	what := "throughput"
	if p.Rate > 0 || p.Window == 1 {
		what = "latency"
	}
	queues, err := prepare(ctx, t, what, p.Queues)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, cleanUp(t, queues)) }()
	r := &Result{
		Measurement: what, Peer: t.Cluster.Name(), Version: t.Cluster.Version(), Queue: t.Kind, Start: time.Now(), Params: p,
	}
	proc.Settle(t.Dir)
	g := load.Start(ctx, plan(t, queues, p))
	defer g.Close()
	if err := g.AwaitStart(ctx, readyLimit); err != nil {
		return nil, err
	}
	if err := g.Run(ctx, p.Warmup); err != nil {
		return nil, err
	}
	watch, err := t.watch()
	if err != nil {
		return nil, err
	}
	endActivity := r.countActivity(t)
	s, client, endDisk := begin(g), proc.Self(), r.countDisk(t.Dir, len(t.Cluster.Nodes()))
	runErr := g.Run(ctx, p.Duration)
	after := s.end(r)
	client = proc.Self() - client
	confirmed := after.Confirmed - s.before.Confirmed
	endDisk(confirmed)
	endActivity(confirmed)
	usage, err := watch.Stop()
	if err := errors.Join(runErr, err); err != nil {
		return nil, err
	}
	r.use(usage, client, confirmed)
	if confirmed == 0 {
		return nil, fmt.Errorf("nothing was confirmed in %.3f s", r.Seconds)
	}
	if behind := int(after.Confirmed) - int(after.Delivered); p.Consumers > 0 && behind > drainPrefetch*len(queues) {
		for _, q := range queues {
			consumer := drainer(t, q, ConnectMaster)
			if p.TLS { // the benchmark's own client has no TLS
				consumer.Library = p.Library
			}
			g.Consume(consumer)
		}
	}
	if err := finish(ctx, g, p); err != nil {
		return nil, err
	}
	r.Counts = g.Counts()
	for _, p := range g.Publishers {
		r.GeneratorLate = max(r.GeneratorLate, ms(p.Late()))
	}
	return r, errors.Join(g.Refused(), g.Verify(after.Confirmed))
}

const drainPrefetch = 2000

// drainer is a consumer that empties a queue as fast as possible, after the measurement.
func drainer(t Target, q queue, connect string) load.ConsumerConfig {
	return load.ConsumerConfig{
		URIs: uris(t, q, connect), Queue: q.name, Prefetch: drainPrefetch, AckEvery: drainPrefetch / 4, Reconnect: true,
	}
}

// span is the measured period of a running load.
type span struct {
	g      *load.Group
	began  time.Time
	before ledger.Counts
}

// begin starts a span, and discards the latencies that were recorded before.
func begin(g *load.Group) span {
	g.Cut()
	return span{g, time.Now(), g.Counts()}
}

// end writes into r how long the span was and what the clients saw in it.
func (s span) end(r *Result) (after ledger.Counts) {
	after, r.Seconds = s.g.Counts(), time.Since(s.began).Seconds()
	confirms, endToEnd, _ := s.g.Cut()
	r.ConfirmedPerSec = float64(after.Confirmed-s.before.Confirmed) / r.Seconds
	r.DeliveredPerSec = float64(after.Delivered-s.before.Delivered) / r.Seconds
	r.Confirm, r.EndToEnd = latency(confirms), latency(endToEnd)
	return after
}

// finish stops the publishers, and waits until all confirmed messages have been delivered.
func finish(ctx context.Context, g *load.Group, p Params) error {
	if err := g.StopPublishers(ctx, settleLimit); err != nil {
		return err
	}
	if len(g.Consumers) == 0 {
		return nil
	}
	return g.Drain(ctx, p.Idle)
}
