package detector

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// This file detects a crashed node at once, without waiting for its heartbeats to time out. When a link is closed, the leader has the
// voters dial that node. If a majority is refused and no voter gets another result, the node is declared down. A refusal does not prove
// that the process has ended, because a firewall can refuse too. So the detector also waits briefly for a proof (ProcessEnded), with which
// the new masters need not wait for the old masters' leases.

// DialResult is the outcome of a dial to a node's inter-node listener.
type DialResult uint8

const (
	// NoAnswer: neither accepted nor refused, in time.
	NoAnswer DialResult = iota
	// Accepted: something listens, so the process may live, even if it is paused.
	Accepted
	// Refused: nothing listens there, or a firewall refuses the connection. It is a reason to declare a node down, but no proof that its
	// process has ended.
	Refused
)

// String is the word used in logs.
func (v DialResult) String() string {
	switch v {
	case Accepted:
		return "accepted"
	case Refused:
		return "refused"
	}
	return "no answer"
}

// crashPauses are the waits between the attempts of a crash check. Several attempts are needed because a killed process may close its
// connections before its listener.
var crashPauses = [...]time.Duration{0, 10 * time.Millisecond, 40 * time.Millisecond, 150 * time.Millisecond, 400 * time.Millisecond}

// refusal is the result of having the voters dial a node. voters counts the voters whose connections were refused. It is 0 if any voter
// that was asked got a connection or no answer.
type refusal struct {
	of     state.NodeIncarnation
	at     time.Duration // when they began to dial
	voters int
}

// LinkEnded tells the detector that this node's connection to another node has ended by a FIN or RST, and not by a local timeout. The
// detector has the leader check whether that node has crashed, or checks that itself if the node is the leader.
func (d *Detector) LinkEnded(node string, incarnation uint64) {
	of := state.NodeIncarnation{Node: node, Incarnation: incarnation}
	leader, _ := d.cfg.Raft.Leader()
	switch {
	case d.cfg.Raft.IsLeader():
		d.HandleReport(of)
	case leader == node:
		d.startOnce("check the leader", func(ctx context.Context) {
			if d.crashed(d.awaitRefusal(ctx, of)) {
				d.cfg.Raft.ElectNow(node)
			}
		})
	case leader != "":
		d.cfg.Network.Report(leader, of)
	}
}

// HandleReport handles another node's Network.Report of a closed link. If this node leads, it checks whether the reported node has crashed,
// and if so declares it down.
func (d *Detector) HandleReport(of state.NodeIncarnation) {
	of.Incarnation = d.upIncarnation(of.Node)
	if of.Incarnation == 0 || of.Node == d.cfg.Self || !d.cfg.Raft.IsLeader() {
		return
	}
	d.startOnce("check "+of.Node, func(ctx context.Context) {
		if r := d.checkCrash(ctx, of); d.crashed(r) {
			d.noteRefusals(append(d.dialOthers(ctx, of.Node), r)...)
			d.declare(d.absentVerdicts())
		}
	})
}

// HandleAskDial answers another node's AskDial.
func (d *Detector) HandleAskDial(ctx context.Context, node string) DialResult {
	ctx, cancel := context.WithTimeout(ctx, d.cfg.Timing.Dial+2*d.cfg.RoundTrip(node))
	defer cancel()
	return d.cfg.Network.Dial(ctx, node)
}

// crashed says whether the evidence of a crash is enough for a verdict.
func (d *Detector) crashed(r refusal) bool {
	return evidence{ended: d.knownEnded(r.of), refusedBy: r.voters}.verdict(d.group().majority()) != causeNone
}

// awaitRefusal has the voters dial a node, again after each of crashPauses, until the evidence of a crash is enough. It returns the last result. No
// voter is asked if the incarnation is known to have ended.
func (d *Detector) awaitRefusal(ctx context.Context, of state.NodeIncarnation) refusal {
	r := refusal{of: of}
	for _, pause := range crashPauses {
		if d.crashed(r) || !retry.Sleep(ctx, pause) || d.knownEnded(of) {
			break
		}
		r = d.dialFromAll(ctx, of)
	}
	return r
}

// dialFromAll dials a node, and if the connection is refused, has all other voters dial it too. It counts the refusals, unless a voter reports
// another outcome.
func (d *Detector) dialFromAll(ctx context.Context, of state.NodeIncarnation) refusal {
	r := refusal{of: of, at: d.cfg.Clock()}
	ctx, cancel := context.WithTimeout(ctx, d.cfg.Timing.Dial+2*d.cfg.RoundTrip(of.Node))
	defer cancel()
	if d.cfg.Network.Dial(ctx, of.Node) != Refused {
		return r
	}
	var asking sync.WaitGroup
	var refused atomic.Int64
	var doubted atomic.Bool
	for _, voter := range d.cfg.Raft.Voters() {
		switch voter {
		case of.Node:
		case d.cfg.Self:
			refused.Add(1)
		default:
			asking.Go(func() {
				switch result, err := d.cfg.Network.AskDial(ctx, voter, of.Node); {
				case err != nil: // a voter that cannot be asked counts for neither side
				case result == Refused:
					refused.Add(1)
				default:
					doubted.Store(true)
				}
			})
		}
	}
	asking.Wait()
	if !doubted.Load() {
		r.voters = int(refused.Load())
	}
	return r
}

// dialOthers checks whether the other nodes that are up, except the one named not, have crashed too. Nodes that died together are then declared down
// together.
func (d *Detector) dialOthers(ctx context.Context, not string) []refusal {
	names := d.peerNames()
	refusals := make([]refusal, len(names))
	var dialing sync.WaitGroup
	for i, name := range names {
		of := state.NodeIncarnation{Node: name, Incarnation: d.upIncarnation(name)}
		if of.Incarnation == 0 || name == not {
			continue
		}
		dialing.Go(func() {
			refusals[i] = d.dialFromAll(ctx, of)
			if d.crashed(refusals[i]) {
				d.awaitProofOfEnd(ctx, of)
			}
		})
	}
	dialing.Wait()
	return refusals
}

// noteRefusals stores the refusals as evidence for the next verdict, and wakes the goroutines that wait for evidence.
func (d *Detector) noteRefusals(refusals ...refusal) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, r := range refusals {
		if r.voters > 0 {
			d.core.peer(r.at, r.of.Node).refusal = r
		}
	}
	d.wake()
}

// proofWait is how long the detector waits for proof that a node which seems to have crashed has ended. The connections of a dying process
// close one after the other.
const proofWait = 250 * time.Millisecond

// checkCrash is awaitRefusal, and looks for a proof of the end of an incarnation that seems to have crashed.
func (d *Detector) checkCrash(ctx context.Context, of state.NodeIncarnation) refusal {
	r := d.awaitRefusal(ctx, of)
	if d.crashed(r) {
		d.awaitProofOfEnd(ctx, of)
	}
	return r
}

// awaitProofOfEnd waits a moment until this node or another one knows for certain that an incarnation has ended.
func (d *Detector) awaitProofOfEnd(ctx context.Context, of state.NodeIncarnation) {
	if d.knownEnded(of) {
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

// knownEnded reports whether this node knows for certain that an incarnation has ended.
func (d *Detector) knownEnded(of state.NodeIncarnation) bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.core.ended(of)
}

// noteEnd records that an incarnation has ended for certain, and wakes the goroutines that wait for evidence.
func (d *Detector) noteEnd(of state.NodeIncarnation) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.core.end(of.Node, of.Incarnation)
	d.wake()
}

// awaitEnd returns true as soon as this node knows that an incarnation has ended, false when ctx ends before.
func (d *Detector) awaitEnd(ctx context.Context, of state.NodeIncarnation) bool {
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
func (d *Detector) HandleAskEnded(ctx context.Context, of state.NodeIncarnation) bool {
	return d.awaitEnd(ctx, of)
}

// ProcessEnded tells the detector that another node's process has ended for certain, and with it that incarnation and all earlier ones.
func (d *Detector) ProcessEnded(node string, incarnation uint64) {
	of := state.NodeIncarnation{Node: node, Incarnation: incarnation}
	d.noteEnd(of)
	d.LinkEnded(node, incarnation)
}
