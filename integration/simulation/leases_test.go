package simulation

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
)

// Leases alone keep two masters apart until the old master's node pauses, which it does only with a heartbeat. So these leases end between
// two heartbeats, and the cut comes at several phases. That holds for a mirror, and for one that joins while the old master does not hear
// of the new view any more.
func TestLeases(t *testing.T) {
	for _, joining := range []bool{false, true} {
		for _, lease := range []time.Duration{1100 * time.Millisecond, 5100 * time.Millisecond} { // the shorter may end before anybody has to wait for it
			for _, phase := range []time.Duration{0, 150 * time.Millisecond, 300 * time.Millisecond} {
				t.Run(fmt.Sprint("joining=", joining, ",lease=", lease, ",phase=", phase), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { leases(t, joining, lease, phase) })
				})
			}
		}
	}
}

func leases(t *testing.T, joining bool, lease, phase time.Duration) {
	c := New(t, Options{Nodes: 3, Path: Path{Latency: 100 * time.Microsecond}, Configure: func(c *config.Config) {
		c.Timing.Lease, c.Timing.UnreachableAfter = lease, 10*time.Second
	}})
	for _, n := range c.Nodes {
		n.Start()
	}
	next, old, _ := c.roles()
	ch := old.channel()
	// A durable queue would wait for its old master, rather than continue from a mirror that was not following yet.
	_, err := ch.QueueDeclare("q", !joining, false, false, false, nil)
	must(t, err)
	publish(t, ch, "q", 0, 50)
	time.Sleep(time.Until(time.Now().Truncate(time.Second).Add(time.Second + phase)))
	// The old master hears of everything long after the leader has decided it.
	c.net.set(next.Machine.Name, old.Machine.Name, func(p *Path) { p.Latency = 100 * time.Millisecond })
	must(t, setPolicy(next, fmt.Sprintf(`{"ha-mode":"nodes","ha-params":[%q,%q],"ha-sync-mode":"automatic"}`, old.Name(), next.Name())))
	if joining {
		defer old.disk.hang()() // it has the policy, and takes no further entry
	}
	next.awaitMirror()
	if !joining {
		time.Sleep(2 * time.Second)
	}
	defer c.paths(old.touches, refusing)()
	c.logs(`copy (is master|was promoted.*)" node=` + next.Name())
	delivered := make(chan bool, 1)
	c.all.Go(func() {
		_, ok, _ := ch.Get("q", true)
		delivered <- ok
	})
	if <-delivered {
		t.Error("the old master delivers after the next one has begun")
	}
}

// awaitMirror waits until the node's record of its only queue has a mirror. Figures would come from the master, and so too late.
func (n *Node) awaitMirror() {
	for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(5 * time.Millisecond) {
		var queues []info.Queue
		must(n.c.t, n.Ask(func(ctx context.Context, at admin.Node) (err error) {
			queues, err = admin.ListQueues.All(ctx, at, admin.QueueQuery{VHost: "/"})
			return err
		}))
		if len(queues) == 1 && len(queues[0].Mirrors) > 0 {
			return
		}
	}
	n.c.t.Fatalf("%s sees no mirror", n.Name())
}
