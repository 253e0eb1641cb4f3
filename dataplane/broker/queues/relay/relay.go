// Package relay carries messages between nodes for their clients: those of the queue protocol, between a queue's master and the proxies of
// the queue on all nodes, and replies to a client of another node (direct reply-to).
//
// A proxy represents a queue on a client's node. A link between two nodes carries many flows, each with its own flow control, and a queue
// has one flow for each lane (kind of traffic).
package relay

import (
	"context"
	"encoding/binary"
	"errors"
	"log/slog"
	"math"
	"time"

	"warren/dataplane/base/memory"
	"warren/dataplane/broker/queues/queuehost"
	"warren/dataplane/link"
	"warren/dataplane/message"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
)

// Kinds of frames on the links between nodes. Numbers are never reused.
const (
	FrameToMaster link.FrameKind = 34 // queue id (uvarint), protocol message of a proxy
	FrameToProxy  link.FrameKind = 35 // queue id (uvarint), protocol message of a queue's master
	FrameReply    link.FrameKind = 39 // message of package message, whose routing key is a reply name of the receiver
)

// Lanes of a queue on a link, besides driver.Lane (0) and queuehost.LaneSync (3).
const (
	laneToMaster = 1
	laneToProxy  = 2
)

const (
	callReplies    = "channel.awaits-replies"
	repliesTimeout = 2 * time.Second
)

// Masters is this node's copies of queues; see queuehost.Host.
type Masters interface {
	Deliver(from protocol.NodeID, queue backingqueue.ID, m protocol.Message)
	LinkRoom(to protocol.NodeID, queue backingqueue.ID, room int64)
	SyncRoom(to protocol.NodeID, queue backingqueue.ID)
}

// Proxies is the clients' side of queues on this node; see queueproxy.Table.
type Proxies interface {
	Receive(from protocol.NodeID, queue backingqueue.ID, m protocol.Message)
	LinkRoom(to protocol.NodeID, queue backingqueue.ID, room int64)
}

// Replies are the clients of this node that await replies; see session.Service.
type Replies interface {
	TakeReply(*message.Message) bool
	AwaitsReplies(name string) bool
}

// Endpoint is the relay's endpoint for one incarnation of this node. It sends that incarnation's messages, and holds the receivers of
// incoming ones. Its methods may be called from any goroutine.
type Endpoint struct {
	Self    protocol.NodeID
	Masters Masters
	Proxies Proxies
	Replies Replies
	Relay   *Relay

	// Pools are the node's memory pools.
	Pools memory.Pools
	// Resume wakes a queue whose deliveries may have been held back; see queuehost.Host.Resume.
	Resume func(backingqueue.ID)
}

// ToMaster sends a message from a proxy on this node to a queue's master. room is how many more bytes may be sent before the sender must
// wait for LinkRoom. more says that another message to that node follows at once, and takes this one along.
func (l *Endpoint) ToMaster(to protocol.NodeID, queue backingqueue.ID, m protocol.Message, more bool) (room int64) {
	if to == l.Self {
		l.Masters.Deliver(l.Self, queue, m)
		return math.MaxInt64
	}
	return l.Relay.send(FrameToMaster, laneToMaster, to, queue, m, more)
}

// ToProxy sends a message from a master on this node to the queue's proxy on a node. room is how many more bytes may be sent before the
// sender must wait for LinkRoom.
func (l *Endpoint) ToProxy(to protocol.NodeID, queue backingqueue.ID, m protocol.Message) (room int64) {
	if to == l.Self {
		l.Proxies.Receive(l.Self, queue, m)
		return math.MaxInt64
	}
	return l.Relay.send(FrameToProxy, laneToProxy, to, queue, m, false)
}

// Relay sends and receives the messages over the links of a node. Its methods may be called from any goroutine.
type Relay struct {
	log          *slog.Logger
	links        *link.Transport
	currentLocal func() *Endpoint
	replies      replies // sends replies to the clients of other nodes
	holds        holds   // back-pressure on deliveries between nodes
}

// New makes a relay, and registers its handlers with the links, which must not have been started yet. currentLocal returns the node's
// current incarnation, or nil while the node takes no part in its cluster. Messages that arrive then are dropped, because both ends begin
// anew with the next incarnation.
func New(log *slog.Logger, links *link.Transport, currentLocal func() *Endpoint) *Relay {
	r := &Relay{log: log, links: links, currentLocal: currentLocal, replies: replies{links: links}}
	r.holds = holds{links: links, currentLocal: currentLocal, holdsRequested: map[link.PeerID]memory.Shortage{}, by: map[string]*holder{}}
	links.HandleFrame(FrameHold, func(from link.PeerID, body []byte) {
		if len(body) > 0 {
			r.holds.take(from.Node, memory.Shortage(body[0]))
		}
	})
	links.HandleFrame(FrameToMaster, func(from link.PeerID, body []byte) {
		r.take(from, body, func(l *Endpoint, from protocol.NodeID, queue backingqueue.ID, m protocol.Message) {
			l.Masters.Deliver(from, queue, m)
		})
	})
	links.HandleFrame(FrameToProxy, func(from link.PeerID, body []byte) {
		r.take(from, body, func(l *Endpoint, node protocol.NodeID, queue backingqueue.ID, m protocol.Message) {
			l.Proxies.Receive(node, queue, m)
			// A delivery, or the answer to a basic.get, takes memory on this node. If that memory is used up, the sender is asked to hold
			// further deliveries back.
			if reply, ok := m.(*protocol.Reply); ok && reply.Get != nil || m.Kind() == protocol.KindDeliver {
				r.holds.holdIfFull(from, l)
			}
		})
	})
	links.HandleFrame(FrameReply, r.takeReply)
	links.HandleCall(callReplies, func(_ context.Context, _ link.PeerID, name []byte) ([]byte, error) {
		if l := currentLocal(); l != nil && l.Replies.AwaitsReplies(string(name)) {
			return []byte{1}, nil
		}
		return []byte{0}, nil
	})
	return r
}

// send queues a message of the queue protocol on the link to a node, and returns how many more bytes the link takes. The link is flushed at
// once, except for a lazy confirm, for which no publisher waits, and for a message after which more follow.
func (r *Relay) send(kind link.FrameKind, lane uint8, to protocol.NodeID, queue backingqueue.ID, m protocol.Message, more bool) (room int64) {
	head := binary.AppendUvarint(make([]byte, 0, binary.MaxVarintLen64), uint64(queue))
	info, _ := r.links.Peer(to.Name)
	left, err := r.links.Queue(info.ID, link.Flow{Queue: uint64(queue), Lane: lane}, kind, protocol.Parts(head, m)...)
	if err != nil && !errors.Is(err, link.ErrNotConnected) { // A lost link is no error here: both ends are told of it, and resume later.
		r.log.Error("queue frame not sent", "queue", queue, "peer", to.Name, "error", err)
	}
	if confirm, ok := m.(*protocol.Confirm); ok && confirm.CanBeDelayed() {
		r.links.FlushSoon(info.ID)
	} else if !more {
		r.links.FlushNow(info.ID)
	}
	return int64(left)
}

// take decodes a message of the queue protocol, and hands it to the current incarnation. A malformed frame resets the link.
func (r *Relay) take(from link.PeerID, body []byte, to func(*Endpoint, protocol.NodeID, backingqueue.ID, protocol.Message)) {
	queue, size := binary.Uvarint(body)
	if size <= 0 {
		r.log.Error("queue frame without queue ID, closing peer link", "peer", from.Node)
		r.links.Reset(from.Node)
		return
	}
	m, err := protocol.Decode(body[size:])
	if err != nil {
		r.log.Error("unreadable queue frame, closing peer link", "peer", from.Node, "queue", queue, "error", err)
		r.links.Reset(from.Node)
		return
	}
	if l := r.currentLocal(); l != nil {
		to(l, protocol.NodeID{Name: from.Node, Incarnation: from.Incarnation}, backingqueue.ID(queue), m)
	}
}

// LinkRoom tells the sender that has filled a flow of a link that the flow has room again; see link.Watcher.
func (r *Relay) LinkRoom(p link.PeerID, f link.Flow, room int) {
	// A flow whose number has replyBit carries the replies to one client, and belongs to no queue.
	if f.Queue >= replyBit {
		r.replies.room(p, f)
		return
	}
	l := r.currentLocal()
	if l == nil {
		return
	}
	to, queue := protocol.NodeID{Name: p.Node, Incarnation: p.Incarnation}, backingqueue.ID(f.Queue)
	switch f.Lane {
	case laneToMaster:
		l.Proxies.LinkRoom(to, queue, int64(room))
	case laneToProxy:
		l.Masters.LinkRoom(to, queue, int64(room))
	case queuehost.LaneSync:
		l.Masters.SyncRoom(to, queue)
	}
}

// LinkDown releases all senders that are waiting for a link that has ended; see link.Watcher.
func (r *Relay) LinkDown(p link.PeerID) {
	r.replies.down(p)
	r.holds.linkDown(p)
}

// SendReply sends a reply to a client of another node. If wait is not nil, its publisher should publish nothing before wait is closed.
func (r *Relay) SendReply(node string, m *message.Message) (ok bool, wait <-chan struct{}) {
	return r.replies.send(node, m)
}

// takeReply handles a reply that was published on another node.
func (r *Relay) takeReply(from link.PeerID, body []byte) {
	m, err := message.Parse(body)
	if err != nil {
		r.log.Error("reply from another node is unreadable", "peer", from.Node, "error", err)
		return
	}
	if l := r.currentLocal(); l != nil {
		l.Replies.TakeReply(&m)
	}
}

// AwaitsReplies reports whether a client of another node awaits replies under that name. It returns true if the node does not answer.
func (r *Relay) AwaitsReplies(ctx context.Context, node, name string) bool {
	ctx, cancel := context.WithTimeout(ctx, repliesTimeout)
	defer cancel()
	b, err := r.links.Call(ctx, node, callReplies, []byte(name))
	return err != nil || len(b) != 1 || b[0] == 1
}
