package liveness

import (
	"errors"
	"io"
	"sync"
	"time"

	"warren/dataplane/link"
	"warren/metadata/state"
)

const (
	callHere     = "detector.here" // is answered at once, which shows that the link works
	callHeardAll = "detector.heard-all"
)

// heardWait is how long heardAll waits for the signs of a process's end, which arrive one after the other.
const heardWait = 250 * time.Millisecond

// heartbeatSlack is how late a heartbeat may be before it counts as missed.
const heartbeatSlack = 100 * time.Millisecond

// pulse is when a peer's heartbeats have come.
type pulse struct {
	last    time.Time
	resumed time.Time // the newest that came after one was missed
}

// kindOf takes a reset after a missed heartbeat for a timeout. The peer was cut off, and died before the network healed: what it sent
// meanwhile is gone. An orderly end of the stream comes after all that the peer's socket had taken. But if the peer died just as the network
// healed, more may have waited in its process. So it may if its heartbeats came but have not answered this node's for as long as quiet: a
// link whose bytes are not acknowledged lets nothing else pass.
func (e *endings) kindOf(node string, c link.Cause, quiet time.Duration) link.CauseKind {
	e.mu.Lock()
	defer e.mu.Unlock()
	cutOff := c.Silence >= e.missed && !errors.Is(c.Err, io.EOF)
	catchingUp := time.Since(e.pulses[node].resumed) < e.missed
	deaf := quiet >= e.missed && c.Silence < e.missed
	delete(e.pulses, node)
	if c.Kind == link.CauseLost && (cutOff || catchingUp || deaf) {
		return link.CauseTimeout
	}
	return c.Kind
}

// heartbeat notes that one has come on the present link to a node.
func (e *endings) heartbeat(node string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	p, known := e.pulses[node]
	now := time.Now()
	if known && now.Sub(p.last) >= e.missed {
		p.resumed = now
	}
	p.last = now
	e.pulses[node] = p
}

// endings is how this node's links to others ended.
type endings struct {
	missed time.Duration // after such a silence a heartbeat was missed

	mu     sync.Mutex
	pulses map[string]pulse
	links  map[string]ending // the newest of each node
	dead   map[string]uint64 // incarnations of each node up to this one were seen to end with their process
	// mute are the incarnations that have linked again and sent no heartbeat since. If their disks have failed, nothing
	// repeats what was lost with the link before.
	mute map[string]uint64
	news chan struct{} // closed by the next change
}

type ending struct {
	incarnation uint64
	cause       link.CauseKind
}

func newEndings(heartbeat time.Duration) *endings {
	return &endings{
		missed: heartbeat + heartbeatSlack, pulses: map[string]pulse{}, links: map[string]ending{}, dead: map[string]uint64{},
		mute: map[string]uint64{}, news: make(chan struct{}),
	}
}

func (e *endings) note(change func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	change()
	close(e.news)
	e.news = make(chan struct{})
}

func (e *endings) linkUp(peer link.PeerID) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if last, had := e.links[peer.Node]; had && last.incarnation == peer.Incarnation && last.cause != link.CauseGoodbye {
		e.mute[peer.Node] = peer.Incarnation
	}
}

// serves notes that an incarnation sends heartbeats.
func (e *endings) serves(peer link.PeerID) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.mute[peer.Node] == peer.Incarnation {
		delete(e.mute, peer.Node)
	}
}

func (e *endings) linkDown(peer link.PeerID, cause link.CauseKind) {
	e.note(func() { e.links[peer.Node] = ending{peer.Incarnation, cause} })
}

func (e *endings) processEnded(node string, incarnation uint64) {
	e.note(func() { e.dead[node] = max(e.dead[node], incarnation) })
}

// look says whether everything from an incarnation has arrived; known is false if that may still turn out.
func (e *endings) look(of state.Place) (all, known bool, news <-chan struct{}) {
	e.mu.Lock()
	defer e.mu.Unlock()
	last := e.links[of.Node]
	switch mute, is := e.mute[of.Node]; {
	case is && mute == of.Incarnation:
		return false, true, e.news
	case last.incarnation < of.Incarnation:
		return false, false, e.news // the link stands
	case last.incarnation > of.Incarnation:
		return false, true, e.news // nobody remembers
	case last.cause == link.CauseGoodbye:
		return true, true, e.news
	case last.cause == link.CauseLost:
		ended := e.dead[of.Node] >= of.Incarnation
		return ended, ended, e.news
	}
	return false, true, e.news
}
