package amqp

import (
	"time"

	"warren/dataplane/amqp/codec"
)

// Most client libraries write each publish and each acknowledgement by itself. A node that keeps up with such a stream is woken for every
// one, and so is every stage behind it, on all nodes of the queue. So the reader lets them gather for a moment, but only while the client
// plainly does not wait for any of them.
const (
	gatherFor = 500 * time.Microsecond
	// gatherDepth is how many publishes or deliveries a channel must have open, and gatherAfter how many publishes and acknowledgements
	// of such channels must have come in a row.
	gatherDepth = 128
	gatherAfter = 64
	// leastGathered is how many a pause must bring to be repeated.
	leastGathered = 4
)

// gatherer is a connection that can let input gather; see socket.Conn.
type gatherer interface {
	Drained() bool
	Gather(time.Duration)
}

// gathering decides when the reader pauses.
type gathering struct {
	streak int  // commands in a row that nobody waits for
	depth  int  // of the channel of the last one
	since  int  // commands since the last pause
	paused bool // there was a pause in this streak
}

// note counts a command of a channel that has depth others open.
func (g *gathering) note(depth int) {
	if depth < gatherDepth {
		*g = gathering{}
		return
	}
	g.streak, g.since, g.depth = g.streak+1, g.since+1, depth
}

// due is asked when all input has been read. A pause that brought little is not worth its timer; one that brought a good part of the
// client's window would leave the client idle.
func (g *gathering) due() bool {
	if g.paused && (g.since < leastGathered || g.since > g.depth/2) {
		*g = gathering{}
	}
	if g.streak < gatherAfter {
		return false
	}
	g.since, g.paused = 0, true
	return true
}

// depth is how many publishes of the channel are unconfirmed, or how many deliveries unacknowledged, if the command is one of that kind.
func (ch *channel) depth(id uint32) int {
	ch.out.mu.Lock()
	defer ch.out.mu.Unlock()
	switch id {
	case codec.IDBasicPublish:
		return ch.out.confirms.open
	case codec.IDBasicAck:
		return ch.out.unacked.Len()
	}
	return 0
}

// gather is called before each read from the client.
func (c *conn) gather() {
	if g, ok := c.nc.Data().(gatherer); ok && g.Drained() && c.gathering.due() {
		g.Gather(gatherFor)
	}
}
