package relay

import (
	"hash/fnv"
	"sync"

	"warren/dataplane/link"
	"warren/dataplane/message"
)

// replies sends direct replies (direct reply-to) to clients of other nodes, and makes their publishers wait while a link is full.
type replies struct {
	links *link.Transport

	mu   sync.Mutex
	full map[replyFlow]chan struct{} // closed when there is room, or the link has ended
}

type replyFlow struct {
	to   link.PeerID
	flow link.Flow
}

// replyBit distinguishes the link's flows of replies from those of queues. Each receiving client has a flow of its own.
const replyBit = 1 << 63

// send hands a reply to the link. ok is false if there is no link to the node. If wait is not nil, the reply's publisher should publish
// nothing before wait is closed.
func (r *replies) send(node string, m *message.Message) (ok bool, wait <-chan struct{}) {
	info, ok := r.links.Peer(node)
	if !ok {
		return false, nil
	}
	receiver := fnv.New64a()
	_, _ = receiver.Write([]byte(m.RoutingKey)) // the routing key identifies the receiving client
	f := replyFlow{info.ID, link.Flow{Queue: replyBit | receiver.Sum64()}}
	body := message.Append(make([]byte, 0, message.Size(m)), m)
	r.mu.Lock() // Held until the flow is recorded as full, so that a call of room cannot be missed.
	defer r.mu.Unlock()
	room, err := r.links.Queue(f.to, f.flow, FrameReply, body)
	if err != nil {
		return false, nil
	}
	r.links.Flush(f.to)
	if room > 0 {
		return true, nil
	}
	if r.full[f] == nil {
		if r.full == nil {
			r.full = map[replyFlow]chan struct{}{}
		}
		r.full[f] = make(chan struct{})
	}
	return true, r.full[f]
}

// room releases the publishers that are waiting for a flow.
func (r *replies) room(to link.PeerID, flow link.Flow) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f := replyFlow{to, flow}
	if wait := r.full[f]; wait != nil {
		close(wait)
		delete(r.full, f)
	}
}

// down releases the publishers that are waiting for a link that has ended.
func (r *replies) down(to link.PeerID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for f, wait := range r.full {
		if f.to == to {
			close(wait)
			delete(r.full, f)
		}
	}
}
