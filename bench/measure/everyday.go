package measure

import (
	"context"
	"errors"
	"sync"
	"time"

	"warren/bench/load"
	"warren/bench/proc"
)

// stepLimit is the timeout for preparing an everyday load, and for finishing its last operations.
const stepLimit = 90 * time.Second

// Everyday is the result of running an everyday load, which imitates a typical application.
type Everyday struct {
	PerSec float64 `json:"per_s"` // units of work per second
}

// Mirror sets the policy that a target's kind of queues needs.
func Mirror(ctx context.Context, t Target) error {
	if !t.Kind.hasMirrors() {
		return nil
	}
	if t.Kind == MirroredConsumed {
		return t.Cluster.SetPolicy(ctx, policyName+"-consumed", consumedQueues, consumedMirrors)
	}
	return t.Cluster.SetPolicy(ctx, policyName, mirroredQueues, automaticMirrors)
}

// Prepared is a load whose queues and clients stand ready on a target, for any number of runs.
type Prepared struct {
	name       string
	stage      *stage
	operations []operation
}

// Prepare creates the load's queues and clients. Mirror must have been called for the target.
func (l Load) Prepare(ctx context.Context, t Target) (*Prepared, error) {
	p := &Prepared{name: l.Name, stage: newStage(ctx, t, l.Name)}
	if err := p.stage.within(stepLimit, func() { p.operations = l.prepare(p.stage) }); err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return p, nil
}

// Close ends the clients and deletes the queues.
func (p *Prepared) Close() error { return p.stage.close() }

// Run warms up, and then measures the load for duration. After an error, the caller may only call Close.
func (p *Prepared) Run(warmup, duration time.Duration) (*Result, error) {
	t := p.stage.target
	r := &Result{
		Measurement: "everyday", Peer: t.Cluster.Name(), Version: t.Cluster.Version(), Queue: t.Kind, Start: time.Now(),
		Params: Params{Load: p.name, Library: load.AMQP091, Warmup: warmup, Duration: duration},
	}
	if _, err := p.repeat(warmup); err != nil {
		return nil, err
	}
	watch, err := t.watch()
	if err != nil {
		return nil, err
	}
	began, client := time.Now(), proc.Self()
	units, runErr := p.repeat(duration)
	r.Seconds, client = time.Since(began).Seconds(), proc.Self()-client
	usage, err := watch.Stop()
	if err := errors.Join(runErr, err); err != nil {
		return nil, err
	}
	r.use(usage, client, uint64(units))
	r.Everyday = &Everyday{PerSec: float64(units) / r.Seconds}
	return r, nil
}

// repeat runs each operation in a goroutine of its own, at least once and then repeatedly for d. It waits for all of them, and returns the
// units of work done.
func (p *Prepared) repeat(d time.Duration) (units int, err error) {
	var mu sync.Mutex
	var workers sync.WaitGroup
	end := time.Now().Add(d)
	for _, operate := range p.operations {
		workers.Go(func() {
			done := operate()
			for time.Now().Before(end) && p.stage.ctx.Err() == nil {
				done += operate()
			}
			mu.Lock()
			defer mu.Unlock()
			units += done
		})
	}
	err = p.stage.within(d+stepLimit, workers.Wait)
	return units, err
}
