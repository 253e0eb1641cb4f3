// Package liveness connects the failure detector (metadata/detector) with the other nodes. It carries heartbeats, reports of links that
// have ended, and questions whether a node can be reached or has ended. It also keeps the connections whose closing proves the end of a
// process (dataplane/link/exitwatch).
package liveness

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"net"

	"warren/dataplane/link"
	"warren/dataplane/link/exitwatch"
	"warren/metadata/detector"
	"warren/metadata/state"
)

// Kinds of frames on the links between nodes. Numbers are never reused.
const (
	FrameHeartbeat link.FrameKind = 32 // the detector's payload
	FrameReport    link.FrameKind = 33 // a state.NodeIncarnation (node and incarnation) to which the sender's link has ended
)

const (
	callDial  = "detector.dial"
	callEnded = "detector.ended"
)

// Detector receives the other nodes' messages; see detector.Detector.
type Detector interface {
	HandleHeartbeat(from string, payload []byte)
	HandleReport(of state.NodeIncarnation)
	HandleAskDial(ctx context.Context, node string) detector.DialResult
	HandleAskEnded(ctx context.Context, of state.NodeIncarnation) bool
	LinkEnded(node string, incarnation uint64)
	ProcessEnded(node string, incarnation uint64)
}

// Config configures Peers.
type Config struct {
	Self        string
	Incarnation func() uint64 // returns the number of the node's current incarnation
	Log         *slog.Logger
	Links       *link.Transport
	// Leaving, if not nil, says whether an incarnation has announced that it stops.
	Leaving func(node string, incarnation uint64) bool
	// Address returns the address of a node's inter-node listener, or "" if it is unknown.
	Address func(node string) string
}

// Peers implements detector.Network, the failure detector's access to the other nodes. Its methods may be called from any goroutine.
type Peers struct {
	cfg       Config
	detector  Detector
	exitWatch *exitwatch.Keeper
}

var _ detector.Network = (*Peers)(nil)

// New makes the Peers with which a detector is then made. The caller must call Serve afterwards.
func New(cfg Config) *Peers { return &Peers{cfg: cfg} }

// Serve passes the other nodes' messages to the detector. The links must not have been started yet.
func (p *Peers) Serve(d Detector) {
	p.detector = d
	p.exitWatch = exitwatch.New(exitwatch.Config{
		Self: p.cfg.Self, Incarnation: p.cfg.Incarnation, Log: p.cfg.Log,
		Dial: func(ctx context.Context, node, addr string) (net.Conn, error) {
			return p.cfg.Links.DialNode(ctx, node, addr, link.ProtoLifeline)
		},
		Ended: func(node string, incarnation uint64) {
			level := slog.LevelWarn // Without a majority, no other log line reports this death.
			if p.cfg.Leaving != nil && p.cfg.Leaving(node, incarnation) {
				level = slog.LevelInfo
			}
			p.cfg.Log.Log(context.Background(), level, "peer process has ended", "peer", node, "incarnation", incarnation)
			d.ProcessEnded(node, incarnation)
		},
	})
	links := p.cfg.Links
	links.Handle(link.ProtoLifeline, p.exitWatch.Serve)
	links.HandleFrame(FrameHeartbeat, func(from link.PeerID, body []byte) {
		d.HandleHeartbeat(from.Node, body)
	})
	links.HandleFrame(FrameReport, func(from link.PeerID, body []byte) {
		of, err := readPlace(body)
		if err != nil {
			p.cfg.Log.Warn("cannot read a report of a broken link", "peer", from.Node, "error", err)
			return
		}
		d.HandleReport(of)
	})
	links.HandleCall(callDial, func(ctx context.Context, _ link.PeerID, body []byte) ([]byte, error) {
		return []byte{byte(d.HandleAskDial(ctx, string(body)))}, nil
	})
	links.HandleCall(callEnded, func(ctx context.Context, _ link.PeerID, body []byte) ([]byte, error) {
		of, err := readPlace(body)
		if err == nil && d.HandleAskEnded(ctx, of) {
			return []byte{1}, nil
		}
		return []byte{0}, err
	})
}

// appendPlace encodes one incarnation of a node: the incarnation's number (uvarint), followed by the node's name. readPlace decodes it.
func appendPlace(of state.NodeIncarnation) []byte {
	return append(binary.AppendUvarint(nil, of.Incarnation), of.Node...)
}

func readPlace(body []byte) (state.NodeIncarnation, error) {
	incarnation, size := binary.Uvarint(body)
	if size <= 0 {
		return state.NodeIncarnation{}, errors.New("the incarnation is missing")
	}
	return state.NodeIncarnation{Node: string(body[size:]), Incarnation: incarnation}, nil
}

// LinkUp opens the connection that will prove the end of the peer's process; see link.Watcher.
func (p *Peers) LinkUp(peer link.PeerID) {
	addr := p.cfg.Address(peer.Node)
	if info, ok := p.cfg.Links.Peer(peer.Node); ok && info.Hello.Addr != "" {
		addr = info.Hello.Addr // prefer the address that the peer itself has announced
	}
	p.exitWatch.Connect(peer.Node, addr, peer.Incarnation)
}

// LinkDown tells the detector that a link has ended, if the cause may be the peer's death or stop; see link.Watcher.
func (p *Peers) LinkDown(peer link.PeerID, cause link.Cause) {
	p.exitWatch.Disconnect(peer.Node)
	if cause.Kind == link.CauseLost || cause.Kind == link.CauseGoodbye {
		p.detector.LinkEnded(peer.Node, peer.Incarnation)
	}
}

// Renew tells the peers that this node has a new incarnation.
func (p *Peers) Renew() { p.exitWatch.Renew() }

// Close closes the connections that the peers watch, which tells them that this process has ended.
func (p *Peers) Close() { p.exitWatch.Close() }

// SendHeartbeat implements detector.Network. It ignores errors, because without a link the other node is meant to notice the silence.
func (p *Peers) SendHeartbeat(node string, payload []byte) {
	_ = p.cfg.Links.Send(node, FrameHeartbeat, payload)
	p.cfg.Links.Measure(node)
}

// Report implements detector.Network. It ignores errors, because without the report the leader still notices the node's silence.
func (p *Peers) Report(to string, of state.NodeIncarnation) {
	_ = p.cfg.Links.Send(to, FrameReport, appendPlace(of))
}

// Dial implements detector.Network.
func (p *Peers) Dial(ctx context.Context, node string) detector.DialResult {
	addr := p.cfg.Address(node)
	if addr == "" {
		return detector.NoAnswer
	}
	r, _ := p.cfg.Links.Probe(ctx, addr)
	switch r {
	case link.Alive:
		return detector.Accepted
	case link.Refused:
		return detector.Refused
	}
	return detector.NoAnswer
}

// TryHandshake implements detector.Network. It connects to the node's Raft listener, which logs nothing for a connection that ends before its
// first message.
func (p *Peers) TryHandshake(ctx context.Context, node string) bool {
	conn, err := p.cfg.Links.DialNode(ctx, node, p.cfg.Address(node), link.ProtoRaft)
	if err != nil {
		return false
	}
	_ = conn.Close() // the handshake is all that counts
	return true
}

// AskDial implements detector.Network.
func (p *Peers) AskDial(ctx context.Context, via, node string) (detector.DialResult, error) {
	b, err := p.cfg.Links.Call(ctx, via, callDial, []byte(node))
	if err != nil {
		return detector.NoAnswer, err
	}
	if len(b) != 1 {
		return detector.NoAnswer, fmt.Errorf("verdict of %s on %s has %d bytes", via, node, len(b))
	}
	return detector.DialResult(b[0]), nil
}

// AskEnded implements detector.Network.
func (p *Peers) AskEnded(ctx context.Context, via string, of state.NodeIncarnation) (bool, error) {
	b, err := p.cfg.Links.Call(ctx, via, callEnded, appendPlace(of))
	return len(b) == 1 && b[0] == 1, err
}
