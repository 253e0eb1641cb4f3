package simulation

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/monitor/why"
	"warren/dataplane/base/files/vfs"
	"warren/dataplane/base/info"
)

// store publishes persistent messages to the queue q and waits for their confirms.
func (n *Node) store(bodies ...string) {
	ch := n.channel()
	for _, body := range bodies {
		d, err := ch.PublishWithDeferredConfirm("", "q", false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: []byte(body)})
		if err != nil || !d.Wait() {
			n.c.t.Fatalf("%q is not confirmed: %v", body, err)
		}
	}
}

// spoil flips a bit of a stored message.
func (n *Node) spoil(body string) {
	for _, p := range below(n.disk.mem, dataDir+"/queues") {
		b, _ := vfs.ReadFile(n.disk.mem, p)
		if at := bytes.Index(b, []byte(body)); at >= 0 {
			must(n.c.t, n.disk.mem.FlipBit(p, int64(at), 0))
			return
		}
	}
	n.c.t.Fatalf("%s does not have %q", n.Name(), body)
}

// delivers checks that the queue q has these messages and no others, and takes them.
func (n *Node) delivers(want ...string) {
	n.c.t.Helper()
	var got []string
	for ch := n.channel(); ; {
		d, ok, err := ch.Get("q", true)
		must(n.c.t, err)
		if !ok {
			break
		}
		got = append(got, string(d.Body))
	}
	if !slices.Equal(got, want) {
		n.c.t.Errorf("the queue has %q, want %q", got, want)
	}
}

// why is what operators are told about the queue q.
func (n *Node) why() (text string) {
	q := admin.ObjectName{VHost: "/", Name: "q"}
	_ = n.Ask(func(ctx context.Context, a admin.Node) error { // no answer, no text
		ring, err := admin.Ring.Ask(ctx, a, q)
		if err == nil {
			text = fmt.Sprint(why.Explain(q, ring))
		}
		return err
	})
	return text
}

// promote does to the queue q what `warren ctl promote --yes` does.
func (n *Node) promote() error {
	return n.Ask(func(ctx context.Context, a admin.Node) error {
		plan, err := admin.PlanPromotion.Ask(ctx, a, admin.QueueOnNode{VHost: "/", Name: "q"})
		if err != nil {
			return err
		}
		return admin.PromoteQueue.Do(ctx, a, plan)
	})
}

// snapshotOf remembers the files in a directory of the store.
func (n *Node) snapshotOf(dir string) (setBack func()) {
	files := map[string][]byte{}
	for _, path := range below(n.disk.mem, dataDir+"/queues/"+dir) {
		files[path], _ = vfs.ReadFile(n.disk.mem, path)
	}
	return func() {
		for path, content := range files {
			must(n.c.t, vfs.ReplaceFile(n.disk.mem, path, content))
		}
	}
}

// crashAll kills all processes, and starts them again.
func (c *Cluster) crashAll(meanwhile func()) {
	for _, n := range c.Nodes {
		n.Kill()
	}
	meanwhile()
	for _, n := range c.Nodes {
		n.Start()
	}
}

// A mirror that knows its damage exactly still cannot know what it has missed.
func TestStagedDamagedMirrorThatFellBehindContinues(t *testing.T) {
	stageOn(t, 3, func(t *testing.T, c *Cluster) {
		leader, master, mirror := c.roles()
		must(t, setPolicy(leader, placed(master, mirror)))
		c.fill(master, "q", 0)
		master.seesInSync(1)
		master.store("early, damaged", "early, whole")
		must(t, mirror.Stop())
		mirror.spoil("early, damaged")
		master.store("late")
		master.Kill()
		mirror.Start()
		must(t, mirror.Connect().Close())
		leader.sees("q", "is down", func(q info.Queue) bool { return q.State == "down" })
		must(t, leader.promote())
		leader.delivers("early, whole")
		if q := (&damaged{}).queue(leader, "q"); !q.LostMore {
			t.Errorf("%d messages count as lost, and no others", q.Lost)
		}
	})
}
