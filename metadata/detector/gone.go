package detector

import (
	"context"
	"sync"
	"time"

	"warren/metadata/state"
)

// Gone judges, for a new leader, which of the incarnations that count as up are gone: those whose process is refused by all, those
// that a newer incarnation of their node has replaced, and those that do not answer a heartbeat: until ctx ends, or until they
// were silent for Unreachable and at least two intervals of it since they were asked. It implements metadata/raftstore's Prober.
func (d *Detector) Gone(ctx context.Context, up []state.Place) []state.DownNode {
	then := d.cfg.Clock()
	verdicts := make([]*state.DownNode, len(up))
	var wg sync.WaitGroup
	for i, p := range up {
		wg.Go(func() { verdicts[i] = d.judge(ctx, then, p) })
	}
	wg.Wait()
	var down []state.DownNode
	for _, v := range verdicts {
		if v != nil {
			down = append(down, *v)
		}
	}
	return down
}

// down is the record of an incarnation that is given up.
func (d *Detector) down(of state.Place) state.DownNode {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.core.down(of)
}

func (d *Detector) ownIncarnation() uint64 {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.core.incarnation
}

// judge is nil if the incarnation answers.
func (d *Detector) judge(ctx context.Context, then time.Duration, p state.Place) *state.DownNode {
	gone := func() *state.DownNode {
		down := d.down(p)
		return &down
	}
	if p.Node == d.cfg.Self {
		if d.ownIncarnation() == p.Incarnation {
			return nil
		}
		return gone()
	}
	check, cancel := context.WithCancel(ctx)
	refused := make(chan bool, 1)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { refused <- d.seemsGone(check, p) })
	ask := time.NewTicker(d.cfg.Timing.Interval)
	defer ask.Stop()
	d.mu.Lock()
	probeTimeout := d.core.probeTimeout(then, p.Node)
	d.mu.Unlock()
	silent := time.NewTimer(probeTimeout)
	defer silent.Stop()
	d.send(p.Node, true)
	for {
		d.mu.RLock()
		alive, newer := d.core.heardSince(then, p)
		heard := d.heard
		d.mu.RUnlock()
		switch {
		case alive:
			return nil
		case newer:
			return gone()
		}
		select {
		case <-heard:
		case <-ask.C:
			d.send(p.Node, true)
		case r := <-refused:
			if r {
				return gone()
			}
		case <-silent.C:
			return gone()
		case <-ctx.Done():
			return gone()
		}
	}
}
