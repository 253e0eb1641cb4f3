package simulation

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// farthest is the longest round trip to one node with which a cluster is promised to work.
const farthest = time.Second

// distant moves a node away. It stays healthy, and loses no packet.
func distant(n *Node, rng *rand.Rand) (mend func()) {
	trip := farthest/10 + upTo(rng, farthest*9/10)
	n.c.Note(fmt.Sprint("a round trip takes ", trip))
	return n.c.delay(n.touches, trip)
}

// delay gives some paths between nodes a round trip.
func (c *Cluster) delay(concerns func(from, to string) bool, trip time.Duration) (mend func()) {
	return c.paths(concerns, func(p *Path, on bool) {
		p.Latency = c.o.Path.Latency
		if on {
			p.Latency = trip / 2
		}
	})
}

// PeerClosed is for socket.PeerClosed.
func (c *conn) PeerClosed() bool {
	p := c.in
	p.net.mu.Lock()
	defer p.net.mu.Unlock()
	if len(p.packets) == 0 || p.path.Held || p.path.Cut {
		return false
	}
	last := p.packets[len(p.packets)-1]
	return last.end != nil && !last.at.After(time.Now())
}
