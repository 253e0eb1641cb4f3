package queuehost

import (
	"context"
	"time"

	"warren/dataplane/broker/queues/copyaccess"
	"warren/dataplane/broker/queues/mastership"
	"warren/dataplane/broker/queues/queuehost/internal/peers"
	"warren/dataplane/link"
)

// This file connects the host to package peers, which finds the mirrors that are silent or slow.

// The kinds of the frames with which masters probe their mirrors.
const (
	FrameProbe = peers.FrameProbe
	FrameEcho  = peers.FrameEcho
)

func (h *Host) initPeers() {
	node := &peers.Node{
		Name: h.cfg.Self.Name, Log: h.cfg.Log, Links: h.cfg.Peers, Uptime: h.uptime, Record: h.node, NodesUp: h.currentlyUp,
		Go:            func(f func(context.Context)) { h.tasks.Go(func() { f(h.ctx) }) },
		Prioritise:    h.prioritise,
		HasLossyLinks: func(node string) bool { return h.cfg.HasLossyLinks != nil && h.cfg.HasLossyLinks(node) },
		DiskWork: func() (w mastership.DiskStats) {
			w.Commits, w.Bytes, w.Time = h.cfg.Store.Commits()
			return w
		},
	}
	h.probes, h.suspects = peers.NewProbes(node), peers.NewSuspects(node)
}

// probe probes the mirrors of the masters that clients use, and has the silent ones left out. late is the delay of this call.
func (h *Host) probe(now, late time.Duration, used []*queueCopy) {
	rings := make([]peers.Ring, len(used))
	for i, c := range used {
		rings[i] = peers.Ring{Queue: c.record.Load(), Since: time.Duration(c.stall.since.Load())}
	}
	silent := h.probes.Tick(now, late, rings)
	if !h.mayDropSlowMirrors() {
		return
	}
	for _, s := range silent {
		if c := used[s.Ring]; !c.stall.leaving.Load() { // no proposal to drop a mirror is in flight yet
			c.do(func() error { return c.stall.leaveOut(s.Member, mastership.CauseSilent) })
		}
		if s.AskElection {
			h.tasks.Go(func() { h.cfg.ReplaceLeader(s.Member.Node) })
		}
	}
}

// mayDropSlowMirrors reports whether masters on this node may drop silent and slow mirrors from their rings.
func (h *Host) mayDropSlowMirrors() bool { return h.cfg.ReplaceLeader != nil }

// registerPeers installs the handlers that answer other nodes' measurements.
func (s Server) registerPeers() {
	for _, kind := range []link.FrameKind{FrameProbe, FrameEcho} {
		s.Links.HandleFrame(kind, func(from link.PeerID, body []byte) {
			if h := s.Host(); h != nil {
				if err := h.probes.HandleFrame(from.Node, kind, body); err != nil {
					s.Log.Warn("cannot read a probe", "peer", from.Node, "error", err)
				}
			}
		})
	}
	s.Links.HandleCall(peers.CallRates, func(ctx context.Context, _ link.PeerID, _ []byte) ([]byte, error) {
		h := s.Host()
		if h == nil {
			return nil, copyaccess.ErrNoCopy
		}
		return h.suspects.AnswerRates(ctx)
	})
}
