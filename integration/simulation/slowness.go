package simulation

import (
	"math/rand/v2"
	"time"
)

// suspend is SIGSTOP as the other nodes see it: connections stay open and are accepted, and nothing is lost, but the node says and writes
// nothing. Its timers run on, since goroutines cannot be stopped.
func (n *Node) suspend() (resume func()) {
	release := n.c.paths(n.touches, func(p *Path, on bool) { p.Held = on })
	answer := n.disk.hang()
	return func() {
		answer()
		release()
	}
}

// hiccups suspends a node again and again, for about as long as its masters' silence limit.
func hiccups(n *Node, rng *rand.Rand) (mend func()) {
	own, stop, done := fork(rng), make(chan struct{}), make(chan struct{})
	wait := func(most time.Duration) {
		select {
		case <-time.After(upTo(own, most)):
		case <-stop:
		}
	}
	n.c.all.Go(func() {
		defer close(done)
		for !isDone(stop) && n.c.client.alive() {
			resume := n.suspend()
			wait(600 * time.Millisecond)
			resume()
			wait(3 * time.Second)
		}
	})
	return func() { close(stop); <-done }
}

// slower is how many times slower than the others a slow node is.
const slower = 10

func (n *Node) slowDisk() (mend func()) {
	usual := n.c.o.Disk
	n.disk.setSpeed(Speed{Sync: slower * usual.Sync, MiB: slower * usual.MiB})
	return func() { n.disk.setSpeed(usual) }
}

func (n *Node) slowLinks() (mend func()) {
	usual := n.c.o.Path
	return n.c.paths(n.touches, func(p *Path, on bool) {
		p.Latency, p.Bandwidth = usual.Latency, usual.Bandwidth
		if on {
			p.Latency, p.Bandwidth = slower*usual.Latency, usual.Bandwidth/slower
		}
	})
}
