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

// kindOf takes a reset after a missed heartbeat for a timeout. The peer was cut off, and died before the network healed: what it sent
// meanwhile is gone. An orderly end of the stream comes after all of it.
func kindOf(c link.Cause, heartbeat time.Duration) link.CauseKind {
	if c.Kind == link.CauseLost && c.Silence >= heartbeat+heartbeatSlack && !errors.Is(c.Err, io.EOF) {
		return link.CauseTimeout
	}
	return c.Kind
}

// endings is how this node's links to others ended.
type endings struct {
	mu    sync.Mutex
	links map[string]ending // the newest of each node
	dead  map[string]uint64 // incarnations of each node up to this one were seen to end with their process
	news  chan struct{}     // closed by the next change
}

type ending struct {
	incarnation uint64
	cause       link.CauseKind
}

func newEndings() *endings {
	return &endings{links: map[string]ending{}, dead: map[string]uint64{}, news: make(chan struct{})}
}

func (e *endings) note(change func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	change()
	close(e.news)
	e.news = make(chan struct{})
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
	switch {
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
