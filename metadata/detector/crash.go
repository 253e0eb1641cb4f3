package detector

import (
	"context"
	"sync"
	"time"

	"warren/metadata/state"
	"warren/retry"
)

// Verdict is what a dial to a node's inter-node listener came to.
type Verdict uint8

const (
	// NoAnswer: neither accepted nor refused, in time.
	NoAnswer Verdict = iota
	// Accepted: something listens, so the process may live, even if it is paused.
	Accepted
	// Refused: nothing listens there, or a firewall says so. It is a reason to give a node up, not a proof that it has ended.
	Refused
)

// String is the word used in logs.
func (v Verdict) String() string {
	switch v {
	case Accepted:
		return "accepted"
	case Refused:
		return "refused"
	}
	return "no answer"
}

// crashPauses are the waits between the attempts of a check: while a killed process is being taken down, its connections may end
// before its listener.
var crashPauses = [...]time.Duration{0, 10 * time.Millisecond, 40 * time.Millisecond, 150 * time.Millisecond, 400 * time.Millisecond}

// crashed says whether a node's process seems to be gone: this node, and every voter that can be asked, are refused a connection.
// Nobody is asked if the incarnation is known to have ended.
func (d *Detector) crashed(ctx context.Context, of state.Place) bool {
	for _, pause := range crashPauses {
		if !retry.Sleep(ctx, pause) {
			return false
		}
		if d.knowsEnd(of) || d.refusedByAll(ctx, of.Node) {
			return true
		}
	}
	return false
}

func (d *Detector) refusedByAll(ctx context.Context, node string) bool {
	ctx, cancel := context.WithTimeout(ctx, d.cfg.Timing.Dial+2*d.cfg.RoundTrip(node))
	defer cancel()
	if d.cfg.Network.Dial(ctx, node) != Refused {
		return false
	}
	var wg sync.WaitGroup
	var mu sync.Mutex
	refused := true
	for _, v := range d.cfg.Raft.Voters() {
		if v == node || v == d.cfg.Self {
			continue
		}
		wg.Go(func() {
			verdict, err := d.cfg.Network.AskDial(ctx, v, node)
			if err != nil {
				return // it cannot be asked
			}
			mu.Lock()
			defer mu.Unlock()
			refused = refused && verdict == Refused
		})
	}
	wg.Wait()
	return refused
}

// proofWait is how long a node that seems to be gone is waited for to be proved dead: its connections end one after the other.
const proofWait = 250 * time.Millisecond

// seemsGone says whether an incarnation is to be given up at once. If so it has looked for a proof of its end, which down finds.
func (d *Detector) seemsGone(ctx context.Context, of state.Place) bool {
	if !d.crashed(ctx, of) {
		return false
	}
	d.seekProof(ctx, of)
	return true
}

// seekProof waits a moment until this node or another one knows for certain that an incarnation has ended.
func (d *Detector) seekProof(ctx context.Context, of state.Place) {
	if d.knowsEnd(of) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, proofWait+d.cfg.RoundTrip(of.Node))
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	for _, v := range d.cfg.Raft.Voters() {
		if v == of.Node || v == d.cfg.Self {
			continue
		}
		wg.Go(func() {
			if ended, err := d.cfg.Network.AskEnded(ctx, v, of); err == nil && ended {
				d.noteEnd(of)
			}
		})
	}
	d.awaitEnd(ctx, of)
}

func (d *Detector) knowsEnd(of state.Place) bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.core.ended(of)
}

func (d *Detector) noteEnd(of state.Place) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.core.end(of.Node, of.Incarnation)
	d.wake()
}

// awaitEnd returns true as soon as this node knows that an incarnation has ended, false when ctx ends before.
func (d *Detector) awaitEnd(ctx context.Context, of state.Place) bool {
	for {
		d.mu.RLock()
		ended, news := d.core.ended(of), d.heard
		d.mu.RUnlock()
		if ended {
			return true
		}
		select {
		case <-news:
		case <-ctx.Done():
			return false
		}
	}
}

// HandleAskEnded answers another node's AskEnded; it waits for the end until ctx ends.
func (d *Detector) HandleAskEnded(ctx context.Context, of state.Place) bool {
	return d.awaitEnd(ctx, of)
}

// ProcessEnded is the node's report that another node's process has ended for certain, and with it that incarnation and all before.
func (d *Detector) ProcessEnded(node string, incarnation uint64) {
	of := state.Place{Node: node, Incarnation: incarnation}
	d.noteEnd(of)
	d.LinkEnded(node, incarnation)
}
