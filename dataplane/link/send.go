package link

import (
	"fmt"
	"time"
)

// Send sends an urgent frame to a node: it leaves before everything that waits. It is for what is small and must not be late,
// such as heartbeats: nothing limits how many may wait. The frame's body is the parts, one after the other; their bytes must not
// be changed afterwards. Urgent frames for one node keep their order; those that have not left when the link breaks are lost. kind
// is FirstUserKind or more. Errors: ErrNotConnected, ErrTooLarge.
func (t *Transport) Send(node string, kind FrameKind, parts ...[]byte) error {
	s, err := t.user(node, kind)
	if err == nil {
		if err = s.send(kind, parts...); err == nil {
			t.countProbe(kind, parts...)
			s.signal()
		}
	}
	return err
}

// SendTo is Send on one established link: ErrNotConnected if it is not that node's present one.
func (t *Transport) SendTo(to PeerID, kind FrameKind, parts ...[]byte) error {
	s, err := t.exact(to, kind)
	if err == nil {
		if err = s.send(kind, parts...); err == nil {
			s.signal()
		}
	}
	return err
}

// Queue adds a frame to a flow of one established link, and returns without waiting for the network. Call Flush when the batch
// is complete. Frames of a flow keep their order. The link sends as much of each queue as of every other, in pieces where a frame
// is large; a frame that has not left when the link breaks is lost.
//
// The frame is always taken. room is how many bytes the flow may add; if it is not positive, the flow is full: its owner should
// add nothing before Watcher.LinkRoom names it. Errors as Send.
func (t *Transport) Queue(to PeerID, f Flow, kind FrameKind, parts ...[]byte) (room int, err error) {
	s, err := t.exact(to, kind)
	if err != nil {
		return 0, err
	}
	return s.queue(f, kind, parts...)
}

// Sending says whether frames of the flow wait for their turn.
func (t *Transport) Sending(to PeerID, f Flow) bool {
	s, err := t.exact(to, FirstUserKind)
	if err != nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.waiting.Holds(f)
}

// Flush has the frames leave that were queued for a link.
func (t *Transport) Flush(to PeerID) {
	if s, err := t.exact(to, FirstUserKind); err == nil {
		s.signal()
	}
}

// FlushNow is Flush for a caller that has no more frames for the link. On a quiet link it writes them itself, which spares waking the
// writer. It does not wait either.
func (t *Transport) FlushNow(to PeerID) {
	if s, err := t.exact(to, FirstUserKind); err == nil && !s.writeNow() {
		s.signal()
	}
}

// Lateness bounds how long a frame that nobody waits for stays for another one to leave with. One that leaves alone wakes its
// receiver once more.
const Lateness = 20 * time.Millisecond

// FlushSoon is Flush for frames that nobody waits for: they leave with the next write, or after Lateness.
func (t *Transport) FlushSoon(to PeerID) {
	if s, err := t.exact(to, FirstUserKind); err == nil {
		s.signalSoon()
	}
}

// Peer describes the link to a node, if there is one.
func (t *Transport) Peer(node string) (PeerInfo, bool) {
	s, err := t.live(node)
	if err != nil {
		return PeerInfo{}, false
	}
	return s.info, true
}

// Connected lists the established links, by node name.
func (t *Transport) Connected() []PeerInfo {
	var list []PeerInfo
	for _, p := range t.peerList() {
		p.mu.Lock()
		if p.cur != nil {
			list = append(list, p.cur.info)
		}
		p.mu.Unlock()
	}
	return list
}

// Traffic is the number of bytes that all peer links together have sent and received since New, frame headers and
// keepalives included, handshakes not.
func (t *Transport) Traffic() (sent, received uint64) { return t.sent.Load(), t.received.Load() }

// user returns the session on which a caller's frame for a node is sent. It refuses the kinds of frames that belong to this package.
func (t *Transport) user(node string, kind FrameKind) (*session, error) {
	if kind < FirstUserKind {
		return nil, fmt.Errorf("%w: kind %d belongs to the link itself", ErrFrame, kind)
	}
	return t.live(node)
}

// exact returns the session that id names, as user does, and fails if another session has replaced it.
func (t *Transport) exact(id PeerID, kind FrameKind) (*session, error) {
	s, err := t.user(id.Node, kind)
	if err == nil && s.id != id {
		return nil, fmt.Errorf("%w: %s has a newer link", ErrNotConnected, id.Node)
	}
	return s, err
}
