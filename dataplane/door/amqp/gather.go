package amqp

import (
	"time"

	"warren/dataplane/door/amqp/codec"
)

// This file batches the reads from busy clients. Most client libraries write each publish and each acknowledgement separately. A node that
// keeps up with such a stream is woken for every one, and so is every later stage, on all nodes of the queue. So the reader pauses for
// gatherPause to let input accumulate, but only while the client is clearly not waiting for any answer. A message is "open" while it is
// unconfirmed or unacknowledged.
const (
	gatherPause = 500 * time.Microsecond
	// The reader pauses only after gatherAfter consecutive publishes and acknowledgements on channels that have at least gatherDepth open
	// messages.
	gatherDepth = 128
	gatherAfter = 64
	// minGathered is how many commands must arrive during a pause for the next pause to be worthwhile.
	minGathered = 4
)

// readCoalescer decides when the reader pauses.
type readCoalescer struct {
	streak int  // consecutive commands whose channels had at least gatherDepth messages open
	depth  int  // how many messages the channel of the last command had open
	since  int  // commands since the last pause
	paused bool // there was a pause in this streak
}

// countCommand counts a command whose channel has depth publishes or deliveries open. A small depth suggests that the client waits for
// answers, and ends the streak.
func (g *readCoalescer) countCommand(depth int) {
	if depth < gatherDepth {
		*g = readCoalescer{}
		return
	}
	g.streak, g.since, g.depth = g.streak+1, g.since+1, depth
}

// shouldPause reports whether the reader should pause now that it has read all input. The streak ends if the last pause brought too few
// commands to be worth a timer, or more than half of what the client has open, because a further pause would leave the client
// idle.
func (g *readCoalescer) shouldPause() bool {
	if g.paused && (g.since < minGathered || g.since > g.depth/2) {
		*g = readCoalescer{}
	}
	if g.streak < gatherAfter {
		return false
	}
	g.since, g.paused = 0, true
	return true
}

// depth returns the number of unconfirmed publishes if id is basic.publish, that of unacknowledged deliveries if id is basic.ack,
// and 0 for any other method.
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

// pause returns how long the socket waits before its next read, now that all input has been read.
func (g *readCoalescer) pause() time.Duration {
	if g.shouldPause() {
		return gatherPause
	}
	return 0
}
