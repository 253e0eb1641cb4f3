package simulation

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
)

// damageSize makes a queue of the test span several files of the small disks.
const (
	damageSize     = 20_000
	damageMessages = 300
	damageDisk     = 64 << 20
)

// damaged is a cluster with a mirrored queue, all, and one that has a single copy, alone.
type damaged struct {
	t     *testing.T
	c     *Cluster
	rng   *rand.Rand
	older []map[string][]byte // of each node: what its files held at an earlier time
	harms []string
	ends  []string // of each node: its newest journal file. If that is gone, "perhaps more" is lost: the digests may lack its last moments
	ended bool     // one of them was harmed
}

// stored are the files that hold messages, or say what there should be.
func (d *damaged) stored(n int) []string {
	return slices.DeleteFunc(below(d.c.Nodes[n].disk.mem, dataDir+"/queues"), func(p string) bool {
		return !holdsMessages(p) && !strings.Contains(p, ".index") && !strings.Contains(p, ".digest") && !strings.HasSuffix(p, "/FORMAT")
	})
}

func (d *damaged) remember() {
	for i, n := range d.c.Nodes {
		for _, p := range d.stored(i) {
			b, err := vfs.ReadFile(n.disk.mem, p)
			must(d.t, err)
			d.older[i][p] = b
		}
	}
}

// harm does something to one file of a node that does not run.
func (d *damaged) harm(n int) {
	mem, all := d.c.Nodes[n].disk.mem, d.stored(n)
	p := all[d.rng.IntN(len(all))]
	b, err := vfs.ReadFile(mem, p)
	must(d.t, err)
	what := ""
	replace := func(content []byte) error { return errors.Join(mem.Remove(p), vfs.WriteFile(mem, p, content)) }
	switch kind := d.rng.IntN(5); {
	case len(b) == 0 || kind == 0:
		what, err = "removed", mem.Remove(p)
	case kind == 1:
		what, err = "cut short", replace(b[:d.rng.IntN(len(b))])
	case kind == 2 && d.older[n][p] != nil:
		what, err = "replaced by an older version", replace(d.older[n][p])
	case kind == 3:
		other, readErr := vfs.ReadFile(d.c.Nodes[(n+1)%len(d.c.Nodes)].disk.mem, p)
		if readErr != nil {
			other = []byte("something else")
		}
		what, err = "replaced by that of another node", replace(other)
	default:
		at := d.rng.IntN(len(b))
		what, err = fmt.Sprintf("damaged at %d", at), mem.FlipBit(p, int64(at), uint(d.rng.IntN(8)))
	}
	must(d.t, err)
	d.ended = d.ended || p == d.ends[n]
	d.harms = append(d.harms, fmt.Sprintf("n%d: %s was %s", n+1, p, what))
}

// rot harms a file with messages of a node that runs.
func (d *damaged) rot(n int) {
	all := slices.DeleteFunc(d.stored(n), func(p string) bool { return !holdsMessages(p) })
	p := all[d.rng.IntN(len(all))]
	b, err := vfs.ReadFile(d.c.Nodes[n].disk.mem, p)
	must(d.t, err)
	if len(b) == 0 {
		return
	}
	mem, at, what := d.c.Nodes[n].disk.mem, d.rng.IntN(len(b)), "damaged"
	switch d.rng.IntN(4) {
	case 0:
		what, err = "removed", mem.Remove(p)
	case 1:
		what = "cut"
		var f vfs.File
		if f, err = mem.Open(p); err == nil {
			err = errors.Join(f.Truncate(int64(at)), f.Close())
		}
	default:
		err = mem.FlipBit(p, int64(at), uint(d.rng.IntN(8)))
	}
	must(d.t, err)
	d.harms = append(d.harms, fmt.Sprintf("n%d: %s was %s at %d while the node ran", n+1, p, what, at))
}

// drain takes what a queue holds and returns the numbers of the messages.
func (d *damaged) drain(n *Node, queue string) (got []int) {
	d.t.Helper()
	return d.take(n, queue, math.MaxInt)
}

// take is drain for so many messages at most.
func (d *damaged) take(n *Node, queue string, most int) (got []int) {
	d.t.Helper()
	conn := n.Connect()
	defer conn.Close()
	defer time.AfterFunc(2*time.Minute, func() { _ = conn.CloseDeadline(time.Now()) }).Stop() // a get waits for its queue without a limit
	ch, err := conn.Channel()
	must(d.t, err)
	for len(got) < most {
		m, ok, err := ch.Get(queue, true)
		if err != nil {
			d.t.Fatalf("get from %s: %v; harms: %v", queue, err, d.harms)
		}
		if !ok {
			return got
		}
		i := 0
		if _, err := fmt.Sscan(string(m.Body[:8]), &i); err != nil || len(m.Body) != damageSize {
			d.t.Fatalf("a message of %d bytes begins with %q: %v", len(m.Body), m.Body[:8], err)
		}
		got = append(got, i)
	}
	return got
}

func (d *damaged) queue(n *Node, name string) (found info.Queue) {
	_ = n.Ask(func(ctx context.Context, a admin.Node) error {
		queues, err := admin.ListQueues.All(ctx, a, admin.QueueQuery{VHost: "/", Figures: true})
		for _, q := range queues {
			if q.Name == name {
				found = q
			}
		}
		return err
	})
	return found
}

// fill publishes to both queues and waits for the confirms.
func (d *damaged) fill(ch *rabbit.Channel, from, to int) {
	d.t.Helper()
	var last []*rabbit.DeferredConfirmation
	for i := from; i < to; i++ {
		body := append(fmt.Appendf(nil, "%8d", i), make([]byte, damageSize-8)...)
		for _, queue := range []string{"all", "alone"} {
			c, err := ch.PublishWithDeferredConfirm("", queue, false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: body})
			must(d.t, err)
			last = append(last, c)
		}
	}
	for _, c := range last {
		if !c.Wait() {
			d.t.Fatal("a message was nacked")
		}
	}
}

func damage(t *testing.T, seed uint64) {
	c := New(t, Options{
		Seed: seed, Nodes: 3, Path: Path{Latency: 100 * time.Microsecond}, Disk: Speed{Sync: time.Millisecond},
		// Under the default limit these small disks are so close to their alarm that lost messages would wait for room.
		Configure: func(c *config.Config) { c.DiskFree = config.Limit{Absolute: damageDisk / 8} },
	})
	d := &damaged{t: t, c: c, rng: rand.New(rand.NewPCG(seed, 15))}
	for _, n := range c.Nodes {
		n.disk.mem.Limit(damageDisk)
		d.older = append(d.older, map[string][]byte{})
		n.Start()
	}
	a := c.Nodes[0]
	c.Eventually(10*time.Second, "the policy is set", func() bool {
		return a.Ask(func(ctx context.Context, n admin.Node) error {
			return admin.SetPolicy.Do(ctx, n, info.Policy{VHost: "/", Name: "ha", Pattern: "^all$", ApplyTo: "queues", Definition: info.JSON(`{"ha-mode":"all","ha-sync-mode":"automatic"}`)})
		}) == nil
	})
	conn := a.Connect()
	ch, err := conn.Channel()
	must(t, err)
	must(t, ch.Confirm(false))
	for _, queue := range []string{"all", "alone"} {
		_, err = ch.QueueDeclare(queue, true, false, false, false, nil)
		must(t, err)
	}
	c.Eventually(10*time.Second, "the mirrors are synchronised", func() bool { return len(d.queue(a, "all").InSync) == 2 })
	half := d.rng.IntN(damageMessages)
	d.fill(ch, 0, half)
	d.remember()
	d.fill(ch, half, damageMessages)
	time.Sleep(100 * time.Millisecond)
	for _, n := range c.Nodes {
		n.Kill()
	}
	for i := range c.Nodes {
		journals := slices.DeleteFunc(d.stored(i), func(p string) bool { return !strings.HasSuffix(p, ".journal") })
		d.ends = append(d.ends, slices.Max(journals))
	}
	first, nodes := d.rng.IntN(3), 1+d.rng.IntN(2)
	for i := range nodes {
		for range 1 + d.rng.IntN(3) {
			d.harm((first + i) % 3)
		}
	}
	for _, n := range c.Nodes {
		n.Start()
	}
	for _, queue := range []string{"all", "alone"} {
		c.Eventually(2*time.Minute, queue+" is back; harms: "+fmt.Sprint(d.harms), func() bool { return d.queue(a, queue).State == "running" })
	}
	for i := range nodes {
		for range d.rng.IntN(3) {
			d.rot((first + i) % 3)
		}
	}
	var all []int
	c.Eventually(time.Minute, fmt.Sprint("all messages of the mirrored queue arrive; harms: ", d.harms), func() bool {
		all = append(all, d.drain(c.Nodes[1], "all")...) // what a disk has lost follows when another copy is back
		return len(all) >= damageMessages
	})
	slices.Sort(all)
	if len(slices.Compact(all)) != damageMessages {
		t.Errorf("the mirrored queue delivered messages twice; harms: %v", d.harms)
	}
	got, q := d.drain(c.Nodes[1], "alone"), d.queue(a, "alone")
	if q.LostMore && !d.ended || len(got)+int(q.Lost) != damageMessages {
		t.Errorf("the single copy has %d messages of %d, and counts %d as lost, perhaps more: %v; harms: %v",
			len(got), damageMessages, q.Lost, q.LostMore, d.harms)
	}
	for _, n := range c.Nodes {
		must(t, n.Stop())
	}
}
