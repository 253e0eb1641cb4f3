package measure

import (
	"context"
	"errors"
	"fmt"
	"time"

	"warren/bench/load"
	"warren/bench/peer"
)

// The failures that a failover measurement can inject (Params.Failure).
const (
	FailKill = "kill" // SIGKILL
	FailStop = "stop" // a clean shutdown
	// FailPartition makes the master's node fall silent without closing its connections. Its process is stopped with SIGSTOP, which looks
	// to the others like a cut cable, and is resumed after the measurement.
	FailPartition = "partition"
	// FailSilentMirror suspends the node of a mirror, which no client uses, for the duration of the measurement.
	FailSilentMirror = "silent-mirror"
	// FailOnlyMirror kills the node of the only mirror of a queue with two copies. No client uses that node.
	FailOnlyMirror = "only-mirror"
	// FailLink drops all packets between the master's node and that of the clients, for the duration of the measurement.
	FailLink = "broken-link"
)

// The values of Params.Victim, which say whether the failing node must be the leader of the metadata's Raft group or a follower.
const (
	VictimAny      = ""
	VictimLeader   = "leader"
	VictimFollower = "follower"
)

// leading is implemented by a cluster whose metadata are managed by one Raft group, as Warren's are.
type leading interface {
	Leader(ctx context.Context) (node int, err error)
}

// Leads reports whether the cluster can name its Raft leader, so that a victim can be chosen by its role.
func (t Target) Leads() bool {
	_, ok := t.Cluster.(leading)
	return ok
}

const recoverLimit = 150 * time.Second // for a confirm and a delivery after the failure

// FailoverRun measures a failover. It runs a paced load whose clients use the surviving nodes, injects p.Failure, and measures how long it
// takes until confirms and deliveries resume. Then it checks that no confirmed message is lost, and restores the node. It fails with
// load.ErrLost or load.ErrClaim, or if the queue does not resume.
func FailoverRun(ctx context.Context, t Target, p Params) (_ *Result, err error) {
	if t.Kind == Plain {
		return nil, fmt.Errorf("failover needs a replicated queue")
	}
	home, err := victim(ctx, t, p.Victim)
	if err != nil {
		return nil, err
	}
	nodes, silent := len(t.Cluster.Nodes()), p.Failure == FailSilentMirror
	ofMirror := silent || p.Failure == FailOnlyMirror
	if ofMirror {
		if nodes < 3 {
			return nil, fmt.Errorf("the failure of a mirror needs three nodes")
		}
		home = (home + 1) % nodes
	}
	var queues []queue
	if p.Failure == FailOnlyMirror {
		queues, err = preparePair(ctx, t, home, (home+nodes-1)%nodes)
	} else {
		queues, err = prepareFrom(ctx, t, "failover", 1, home)
	}
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, cleanUp(t, queues)) }()
	master, err := masterOf(ctx, t, queues[0])
	if err != nil {
		return nil, err
	}
	queues[0].node = master
	failing := master
	p.Connect = ConnectOther
	if ofMirror {
		failing, p.Connect = (master+nodes-1)%nodes, ConnectSplit
	}
	r := &Result{
		Measurement: "failover", Peer: t.Cluster.Name(), Version: t.Cluster.Version(), Queue: t.Kind, Start: time.Now(), Params: p,
	}
	f, restore := &Failover{Failure: p.Failure}, func() error { return nil }
	defer func() { err = errors.Join(err, restore()) }()
	err = interrupted(ctx, t, queues, p, r, f, func(g *load.Group) (err error) {
		if f.Led, err = leads(ctx, t, p.Victim, failing); err != nil {
			return err
		}
		if silent {
			return suspend(ctx, t, g, p, failing)
		}
		if p.Failure == FailLink {
			restore = func() error { return forgetDetour(ctx, t, master) }
			return breakLink(ctx, t, g, p, master)
		}
		if restore, err = fail(ctx, t, g, f, failing); err != nil {
			return err
		}
		return g.Run(ctx, p.Duration)
	})
	if err != nil {
		return nil, err
	}
	return r, nil
}

// suspend keeps a node silent for p.Duration, and lets the load go on for a moment after its return.
func suspend(ctx context.Context, t Target, g *load.Group, p Params, node int) error {
	if _, err := t.Cluster.Pause(ctx, node); err != nil {
		return err
	}
	err := g.Run(ctx, p.Duration)
	if err := errors.Join(err, t.Cluster.Resume(context.WithoutCancel(ctx), node)); err != nil {
		return err
	}
	return g.Run(ctx, p.tail())
}

// breakLink cuts the link between a node and the next one for p.Duration, and lets the load go on for a moment afterwards.
func breakLink(ctx context.Context, t Target, g *load.Group, p Params, node int) error {
	pids, err := t.Cluster.PIDs()
	if err != nil || len(pids) < 3 {
		return errors.Join(err, errors.New("a broken link needs three nodes whose processes are known"))
	}
	mend, err := peer.Sever(ctx, [2]int{pids[node], pids[(node+1)%len(pids)]})
	if err == nil {
		err = g.Run(ctx, p.Duration)
	}
	if err := errors.Join(err, mend()); err != nil {
		return err
	}
	return g.Run(ctx, p.tail())
}

// forgetDetour restarts Warren's nodes at both ends of a repaired link. Warren routes a broken link through a third node, and the next run
// would otherwise find that detour already in place.
func forgetDetour(ctx context.Context, t Target, node int) error {
	if !t.Leads() {
		return nil
	}
	for _, end := range []int{node, (node + 1) % len(t.Cluster.Nodes())} {
		_, err := t.Cluster.StopNode(ctx, end)
		if err = errors.Join(err, t.Cluster.StartNode(ctx, end)); err != nil {
			return err
		}
	}
	return nil
}

// interrupted runs a load whose clients reconnect to other nodes, and calls disturb to take nodes away meanwhile. It records the effects on
// the clients and their messages in r and f. f.Lost is always 0, because a lost message fails the measurement with load.ErrLost.
func interrupted(ctx context.Context, t Target, queues []queue, p Params, r *Result, f *Failover, disturb func(*load.Group) error) error {
	pl := plan(t, queues, p)
	for i := range pl.Publishers {
		pl.Publishers[i].Reconnect = true
	}
	for i := range pl.Consumers {
		pl.Consumers[i].Reconnect = true
	}
	g := load.Start(ctx, pl)
	defer g.Close()
	if err := g.AwaitStart(ctx, readyLimit); err != nil {
		return err
	}
	if err := g.Run(ctx, p.Warmup); err != nil {
		return err
	}
	s := begin(g)
	if err := disturb(g); err != nil {
		return err
	}
	after := s.end(r)
	if err := finish(ctx, g, p); err != nil {
		return err
	}
	late, _, _ := g.Cut() // confirms that were outstanding at the end have waited longest
	r.Confirm.Max = max(r.Confirm.Max, ms(late.Max()))
	r.Counts, r.Failover = g.Counts(), f
	f.Doubled, f.Unmarked = r.Counts.Doubled, r.Counts.Doubled-r.Counts.Redelivered
	for _, p := range g.Publishers {
		f.Reconnects += p.Reconnects()
	}
	r.ConfirmSeries, r.DeliverSeries = points(g.Publishers[0].Series()), points(g.Consumers[0].Series())
	return g.Verify(after.Confirmed)
}

// masterOf returns the index of the node with a queue's master. If the broker does not say, it assumes the node on which the queue was
// declared.
func masterOf(ctx context.Context, t Target, q queue) (int, error) {
	info, err := t.Cluster.Queue(ctx, q.name)
	if err != nil {
		return 0, err
	}
	for i, n := range t.Cluster.Nodes() {
		if n.Name != "" && n.Name == info.Master {
			return i, nil
		}
	}
	if info.Master != "" && t.Cluster.Nodes()[0].Name != "" {
		return 0, fmt.Errorf("the master of %q is on %q, which is not a node of the cluster", q.name, info.Master)
	}
	return q.node, nil
}

// victim returns the index of a node with the Raft role that which asks for. That node is going to fail.
func victim(ctx context.Context, t Target, which string) (int, error) {
	if which == VictimAny {
		return 0, nil
	}
	c, ok := t.Cluster.(leading)
	if !ok {
		return 0, fmt.Errorf("choose a node that is %s: %s has no Raft group beside its queues: %w", which, t.Cluster.Name(), peer.ErrUnsupported)
	}
	leader, err := c.Leader(ctx)
	if err != nil || which == VictimLeader {
		return leader, err
	}
	return (leader + 1) % len(t.Cluster.Nodes()), nil
}

// leads reports whether a node is the Raft leader. It fails with ErrMoved if the node no longer has the role that it was chosen for.
func leads(ctx context.Context, t Target, which string, node int) (bool, error) {
	c, ok := t.Cluster.(leading)
	if !ok {
		return false, nil
	}
	leader, err := c.Leader(ctx)
	if err != nil {
		return false, err
	}
	if led := leader == node; which == VictimAny || led == (which == VictimLeader) {
		return led, nil
	}
	return false, fmt.Errorf("node %d was chosen as the Raft group's %s, and node %d leads now: %w", node+1, which, leader+1, ErrMoved)
}

// ErrMoved means that the Raft leader changed while the measurement was being prepared.
var ErrMoved = errors.New("the leader has changed")

// fail takes a node away as f.Failure says, and waits for a confirm and a delivery after that. restore brings the node back.
func fail(ctx context.Context, t Target, g *load.Group, f *Failover, node int) (restore func() error, err error) {
	restore = func() error { return t.Cluster.StartNode(ctx, node) }
	nothing := func() error { return nil }
	mark := func(at time.Time) {
		for _, p := range g.Publishers {
			p.Mark(at)
		}
		for _, c := range g.Consumers {
			c.Mark(at)
		}
	}
	var at time.Time
	switch f.Failure {
	case FailKill, FailOnlyMirror:
		// Setting the mark just after the kill is safe, because messages that are due after the kill take longer than that to be confirmed.
		if at, err = t.Cluster.Kill(ctx, node); err == nil {
			mark(at)
		}
	case FailStop:
		mark(time.Now()) // the stop takes a while, and the stall happens at some point during it
		_, err = t.Cluster.StopNode(ctx, node)
	case FailPartition:
		if at, err = t.Cluster.Pause(ctx, node); err == nil {
			mark(at)
		}
		restore = func() error { return t.Cluster.Resume(ctx, node) }
	default:
		return nothing, fmt.Errorf("unknown failure %q", f.Failure)
	}
	if err != nil {
		return nothing, err
	}
	limited, cancel := context.WithTimeout(ctx, recoverLimit)
	defer cancel()
	confirm, delivery, err := awaitMark(limited, g)
	f.FirstConfirm, f.FirstDelivery = ms(confirm), ms(delivery)
	return restore, err
}

// awaitMark waits for the first confirm and the first delivery after the clients' mark, and returns how long each took.
func awaitMark(ctx context.Context, g *load.Group) (confirm, delivery time.Duration, err error) {
	for {
		confirm, c := g.Publishers[0].AfterMark()
		delivery, d := g.Consumers[0].AfterMark()
		if c && d {
			return confirm, delivery, nil
		}
		select {
		case <-ctx.Done():
			return 0, 0, fmt.Errorf("after the failure: confirmed %v, delivered %v: %w", c, d, ctx.Err())
		case <-time.After(5 * time.Millisecond):
		}
		if err := g.Failed(); err != nil {
			return 0, 0, err
		}
	}
}
