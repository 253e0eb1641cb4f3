package link

import (
	"fmt"
	"time"
)

// Send sends an urgent frame to a node, ahead of all queued frames. It is for small frames that must not be late, such as heartbeats,
// because nothing limits how many may wait. The frame's body is the concatenation of parts, whose bytes must not be changed afterwards.
// kind must be at least FirstUserKind. Urgent frames for one node keep their order, and those that have not left when the link breaks are
// lost. The errors are ErrNotConnected and ErrTooLarge.
func (t *Transport) Send(node string, kind FrameKind, parts ...[]byte) error {
	s, err := t.sessionForKind(node, kind)
	if err == nil {
		if err = s.send(kind, parts...); err == nil {
			t.countProbe(kind, parts...) // keeps the bytes of probes out of PayloadBytes
			s.wakeWriter()
		}
	}
	return err
}

// SendTo is Send on one particular link. It returns ErrNotConnected if that is no longer the node's present link.
func (t *Transport) SendTo(to PeerID, kind FrameKind, parts ...[]byte) error {
	s, err := t.sessionByID(to, kind)
	if err == nil {
		if err = s.send(kind, parts...); err == nil {
			s.wakeWriter()
		}
	}
	return err
}

// Queue adds a frame to a flow of one established link, and returns without waiting for the network. Call Flush when the batch is complete.
// The frames of a flow keep their order. The link gives every queue an equal share, and sends large frames in pieces. A frame that has not
// left when the link breaks is lost.
//
// A full flow never causes a refusal. room is how many more bytes the flow may add. If it is not positive, the flow is full, and its owner
// should add nothing until Watcher.LinkRoom names the flow. The errors are those of Send.
func (t *Transport) Queue(to PeerID, f Flow, kind FrameKind, parts ...[]byte) (room int, err error) {
	s, err := t.sessionByID(to, kind)
	if err != nil {
		return 0, err
	}
	return s.queue(f, kind, parts...)
}

// Sending says whether frames of the flow wait for their turn.
func (t *Transport) Sending(to PeerID, f Flow) bool {
	s, err := t.sessionByID(to, FirstUserKind)
	if err != nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.waiting.HasFrames(f)
}

// Flush wakes the link's writer to send the queued frames.
func (t *Transport) Flush(to PeerID) {
	if s, err := t.sessionByID(to, FirstUserKind); err == nil {
		s.wakeWriter()
	}
}

// FlushNow is Flush for a caller that has no more frames for the link. On a quiet link it writes them itself, which spares waking the
// writer. It does not wait either.
func (t *Transport) FlushNow(to PeerID) {
	if s, err := t.sessionByID(to, FirstUserKind); err == nil && !s.writeNow() {
		s.wakeWriter()
	}
}

// MaxFlushDelay is the longest time that a frame which is not urgent waits to leave together with another one. A frame that leaves alone costs
// its receiver an extra wake-up.
const MaxFlushDelay = 20 * time.Millisecond

// FlushSoon is Flush for frames that are not urgent: they leave with the next write, or after MaxFlushDelay.
func (t *Transport) FlushSoon(to PeerID) {
	if s, err := t.sessionByID(to, FirstUserKind); err == nil {
		s.wakeWriterSoon()
	}
}

// Peer describes the link to a node, if there is one.
func (t *Transport) Peer(node string) (PeerInfo, bool) {
	s, err := t.currentSession(node)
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
		if p.currentLink != nil {
			list = append(list, p.currentLink.info)
		}
		p.mu.Unlock()
	}
	return list
}

// Traffic is the number of bytes that all peer links together have sent and received since New, frame headers and
// keepalives included, handshakes not.
func (t *Transport) Traffic() (sent, received uint64) { return t.sent.Load(), t.received.Load() }

// sessionForKind returns the session on which a caller's frame for a node is sent. It refuses the kinds of frames that belong to this package.
func (t *Transport) sessionForKind(node string, kind FrameKind) (*session, error) {
	if kind < FirstUserKind {
		return nil, fmt.Errorf("%w: kind %d belongs to the link itself", ErrFrame, kind)
	}
	return t.currentSession(node)
}

// sessionByID returns the session that id names, as sessionForKind does, and fails if another session has replaced it.
func (t *Transport) sessionByID(id PeerID, kind FrameKind) (*session, error) {
	s, err := t.sessionForKind(id.Node, kind)
	if err == nil && s.id != id {
		return nil, fmt.Errorf("%w: %s has a newer link", ErrNotConnected, id.Node)
	}
	return s, err
}
