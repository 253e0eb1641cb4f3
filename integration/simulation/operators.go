package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"warren/ctl/admin"
	"warren/metadata/state"
)

// order gives a node an operator's command and notes the answer.
func order[A any](n *Node, action admin.Action[A], args A) error {
	err := n.Ask(func(ctx context.Context, to admin.Node) error { return action.Do(ctx, to, args) })
	result := "done"
	if err != nil {
		result = err.Error()
	}
	n.c.Note(fmt.Sprintf("an operator asks %s for %s %v: %s", n.Name(), action, args, result))
	return err
}

// insist repeats a command until it succeeds. The test fails if it does not within a minute.
func insist[A any](n *Node, action admin.Action[A], args A) {
	n.c.t.Helper()
	n.c.Eventually(time.Minute, fmt.Sprintf("%s succeeds on %s", action, n.Name()), func() bool { return order(n, action, args) == nil })
}

// drain begins maintenance. The next fault need not wait until the masters have moved.
func drain(n *Node, _ *rand.Rand) (mend func()) {
	done := make(chan struct{})
	n.c.all.Go(func() {
		defer close(done)
		_ = order(n, admin.Drain, admin.None{})
	})
	return func() {
		<-done
		insist(n, admin.Revive, admin.None{})
	}
}

// forget removes a node that is lost. A new machine takes its name, and finds the cluster by its list of peers.
func forget(n *Node, rng *rand.Rand) (mend func()) {
	n.wipe()
	insist(n.other(rng), admin.ForgetNode, admin.Removal{Force: true, Name: n.Name()})
	return n.ensure
}

// leave takes a node out of the cluster in good order, and has it join again.
func leave(n *Node, rng *rand.Rand) (mend func()) {
	insist(n, admin.StopApp, admin.None{})
	insist(n, admin.Reset, admin.ResetQuery{})
	left := n.run
	return func() {
		if n.run == left { // a process that was started since has joined by its list of peers
			insist(n, admin.JoinCluster, admin.ObjectName{Name: n.other(rng).Name()})
			insist(n, admin.StartApp, admin.None{})
		}
	}
}

// olderFeatures are those of the previous release, which some clusters begin with.
var olderFeatures = state.FloorFeatures()

// upgrade restarts a node with the present version. Before that, the new feature flags cannot be enabled.
func (n *Node) upgrade() {
	n.c.Note("upgrade " + n.Name())
	if enableFeatures(n) == nil {
		n.c.t.Errorf("feature flags are enabled that %s does not support", n.Name())
	}
	_ = n.Stop() // a node that is cut off may have to give up
	n.features = nil
	n.Start()
}

// operate changes the policy or moves masters; it does not matter whether that succeeds.
func (c *Cluster) operate(t *Topology, policies []string, rng *rand.Rand) {
	via := oneOf(rng, c.Nodes...)
	if rng.IntN(2) == 0 {
		_ = setPolicy(via, oneOf(rng, policies...))
		return
	}
	for range 3 {
		_ = order(via, admin.TransferQueue, admin.QueueOnNode{VHost: "/", Name: oneOf(rng, t.Queues...).Name, Node: oneOf(rng, c.Nodes...).Name()})
	}
}

func enableFeatures(via *Node) error {
	return order(via, admin.EnableFeature, admin.ObjectName{Name: "all"})
}
