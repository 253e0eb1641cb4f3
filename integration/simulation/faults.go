package simulation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"warren/dataplane/base/files/vfs"
)

// Fault breaks something at a node and returns what mends it.
type Fault struct {
	Name   string
	Traits Traits
	Do     func(n *Node, rng *rand.Rand) (mend func())
}

// Traits say when a fault may come, and what is expected while it lasts.
type Traits uint8

const (
	// Bearable faults do not keep mirrored queues from serving, if nothing else is broken.
	Bearable Traits = 1 << iota
	// Destructive faults take data from a node. They come only when other nodes have the same.
	Destructive
	// Operated faults are mended by an operator, who needs a cluster that works.
	Operated
	// Corrupting faults alter what a disk holds.
	Corrupting
	// Alarming faults block all publishers, if nothing else is broken.
	Alarming
	// Planned faults begin only when nothing else is broken.
	Planned
)

const fullDisk = "full disk"

// Faults are those that histories consist of.
var Faults = []Fault{
	{"kill", Bearable, ending((*Node).Kill)},
	{"stop", Bearable, ending(func(n *Node) { _ = n.Stop() })}, // a node that is cut off may have to give up
	{"power failure", Bearable, ending((*Node).PowerOff)},
	{"power failure of all", 0, blackout},
	{"cut off", Bearable, func(n *Node, _ *rand.Rand) func() { return n.c.cut(n.touches) }},
	{"mute", Bearable, func(n *Node, _ *rand.Rand) func() {
		return n.c.cut(func(from, _ string) bool { return from == n.Machine.Name })
	}},
	{"deaf", Bearable, func(n *Node, _ *rand.Rand) func() {
		return n.c.cut(func(_, to string) bool { return to == n.Machine.Name })
	}},
	{"cut between two", 0, func(n *Node, rng *rand.Rand) func() {
		o := n.other(rng)
		return n.c.cut(func(from, to string) bool { return n.touches(from, to) && o.touches(from, to) })
	}},
	{"two are split off", 0, func(n *Node, rng *rand.Rand) func() {
		o := n.other(rng)
		return n.c.cut(func(from, to string) bool { return n.touches(from, to) != o.touches(from, to) })
	}},
	{"firewall", Bearable, func(n *Node, _ *rand.Rand) func() { return n.c.paths(n.touches, refusing) }},
	{"flapping", 0, flap},
	{"bad line", 0, func(n *Node, rng *rand.Rand) func() {
		bad := Path{Latency: upTo(rng, 200*time.Millisecond), Loss: rng.Float64() / 5, Bandwidth: 1e5 + 1e6*rng.Float64()}
		return n.c.paths(n.touches, func(p *Path, on bool) {
			to := n.c.o.Path
			if on {
				to = bad
			}
			p.Latency, p.Loss, p.Bandwidth = to.Latency, to.Loss, to.Bandwidth
		})
	}},
	{"distant", Bearable, distant},
	{"slow disk", Bearable, func(n *Node, rng *rand.Rand) func() {
		n.disk.setSpeed(Speed{Sync: 50*time.Millisecond + upTo(rng, time.Second/2)})
		return func() { n.disk.setSpeed(n.c.o.Disk) }
	}},
	{"suspended", Bearable, func(n *Node, _ *rand.Rand) func() { return n.suspend() }},
	{"hiccups", 0, hiccups},
	{"ten times slower", Bearable, func(n *Node, rng *rand.Rand) func() { return oneOf(rng, (*Node).slowDisk, (*Node).slowLinks)(n) }},
	{"disk hangs", Bearable, func(n *Node, _ *rand.Rand) func() { return n.disk.hang() }},
	{"disk fails", Bearable, func(n *Node, _ *rand.Rand) func() { return n.disk.fail(unix.EIO) }},
	{fullDisk, Alarming, func(n *Node, rng *rand.Rand) func() { return n.disk.occupy(1 + rng.Int64N(4096)) }},
	{"memory pressure", Alarming, func(n *Node, _ *rand.Rand) func() {
		n.ballast.Store(memoryLimit)
		return func() { n.ballast.Store(0) }
	}},
	{"bit rot", Bearable | Destructive | Corrupting, rot},
	{"misdirected write", Bearable | Destructive | Corrupting, misdirect},
	{"clock jump", Bearable | Planned, setClock},
	{"lost disk", Bearable | Destructive, ending((*Node).wipe)},
	{"drain", Bearable | Operated, drain},
	{"forget", Bearable | Destructive, forget},
	{"leave", Bearable | Destructive | Operated, leave},
	{"power failure of all with a bad end", Destructive | Corrupting, badBlackout},
	{"wrong MTU", 0, func(n *Node, _ *rand.Rand) func() { return n.c.paths(n.touches, droppingFullPackets) }},
	{"uneven routes", 0, func(n *Node, rng *rand.Rand) func() {
		delay := upTo(rng, 2*time.Second)
		return n.c.paths(n.touches, func(p *Path, on bool) { p.Uneven = map[bool]time.Duration{true: delay}[on] })
	}},
}

// ending is a fault that ends a node's process.
func ending(end func(*Node)) func(*Node, *rand.Rand) func() {
	return func(n *Node, _ *rand.Rand) func() {
		if n.run == nil {
			return func() {}
		}
		end(n)
		return n.ensure
	}
}

func blackout(n *Node, rng *rand.Rand) (mend func()) {
	var mends []func()
	for _, i := range rng.Perm(len(n.c.Nodes)) {
		mends = append(mends, ending((*Node).PowerOff)(n.c.Nodes[i], rng))
	}
	return func() {
		for _, mend := range mends {
			mend()
			time.Sleep(upTo(rng, 2*time.Second))
		}
	}
}

// flap has a node's links come and go: they fall silent, or are reset.
func flap(n *Node, rng *rand.Rand) (mend func()) {
	how, longest := oneOf(rng, cutting, refusing), oneOf(rng, 20*time.Millisecond, time.Second, 5*time.Second)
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
			mend := n.c.paths(n.touches, how)
			wait(longest)
			mend()
			wait(2 * time.Second)
		}
	})
	return func() { close(stop); <-done }
}

// rot flips bits in files with messages. The mend is a restart, after which the node checks its files.
func rot(n *Node, rng *rand.Rand) (mend func()) {
	for _, p := range below(n.disk.mem, dataDir+"/queues") {
		b, _ := vfs.ReadFile(n.disk.mem, p)
		written := len(strings.TrimRight(string(b), "\x00"))
		if written > 0 && holdsMessages(p) {
			at := rng.IntN(written)
			n.c.Note(fmt.Sprintf("flip a bit at %d of %d in %s: %v", at, written, p, n.disk.mem.FlipBit(p, int64(at), rng.UintN(8))))
		}
	}
	return func() { ending((*Node).killBeforeScrub)(n, rng)() }
}

// misdirect has one write of messages land on earlier sectors of its file, and be reported as done. The mend is that of rot.
func misdirect(n *Node, rng *rand.Rand) (mend func()) {
	const sector = 512
	own := fork(rng)
	astray := func(path string, off int64, size int) int64 {
		to := off - own.Int64N(off/sector+1)*sector
		n.c.Note(fmt.Sprintf("write %d bytes at %d instead of %d in %s", size, to, off, path))
		return to
	}
	n.disk.astray.Store(&astray)
	time.Sleep(2 * time.Second)
	n.disk.astray.Store(nil) // after the next fault, this may be the only copy
	return func() { ending((*Node).killBeforeScrub)(n, rng)() }
}

// wipe ends the node and empties its disk.
func (n *Node) wipe() {
	n.PowerOff()
	n.empty()
}

// empty empties the disk of a node that has ended.
func (n *Node) empty() {
	if err := errors.Join(n.disk.mem.RemoveAll(dataDir), n.disk.mem.SyncDir("/")); err != nil {
		n.c.t.Fatalf("empty the disk of %s: %v", n.Name(), err)
	}
}

// touches says whether a path begins or ends at the node.
func (n *Node) touches(from, to string) bool { return from == n.Machine.Name || to == n.Machine.Name }

// other picks another node, and notes which.
func (n *Node) other(rng *rand.Rand) *Node {
	o := oneOf(rng, slices.DeleteFunc(slices.Clone(n.c.Nodes), func(o *Node) bool { return o == n })...)
	n.c.Note("with " + o.Name())
	return o
}

func cutting(p *Path, on bool)  { p.Cut = on }
func refusing(p *Path, on bool) { p.Refuse = on }

func droppingFullPackets(p *Path, on bool) { p.SmallOnly = on }

// cut blocks paths between nodes.
func (c *Cluster) cut(concerns func(from, to string) bool) (mend func()) {
	return c.paths(concerns, cutting)
}

// paths changes some paths between nodes.
func (c *Cluster) paths(concerns func(from, to string) bool, change func(p *Path, on bool)) (mend func()) {
	set := func(on bool) {
		for _, a := range c.Nodes {
			for _, b := range c.Nodes {
				if a != b && concerns(a.Machine.Name, b.Machine.Name) {
					c.net.set(a.Machine.Name, b.Machine.Name, func(p *Path) { change(p, on) })
				}
			}
		}
	}
	set(true)
	return func() { set(false) }
}

// ensure has the node run.
func (n *Node) ensure() {
	if n.run == nil || isDone(n.run.done) {
		n.run = nil
		n.powerOn()
		n.Start()
	}
}
