package broker

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"warren/dataplane/broker/cluster/floor"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// This file makes a starting node wait until its cluster has been upgraded far enough for this release. This release lacks the behaviour of
// older releases, so it cannot serve until the feature flags of state.FloorRelease, the previous release, are enabled. If the operator has
// stopped all nodes and started them with this release, the leader enables those flags itself. Otherwise the node logs which step of the
// upgrade is missing.

const (
	// A cluster's metadata are below the floor until the floor's feature flags are enabled, which is called converting the cluster.
	// floorPoll is how often a node checks its cluster until then.
	floorPoll = 250 * time.Millisecond
	// conversionDelay is how long the leader must have heard from no older member before it converts the cluster. Links to a running member
	// are tried at least once a second.
	conversionDelay = 2 * time.Second
	// conversionTimeout bounds one attempt, in which the leader may have to match all queues against the policies.
	conversionTimeout = time.Minute
)

// floorWait is the state of a node while it waits for its cluster to reach the floor.
type floorWait struct {
	below  atomic.Bool // the node has caught up, and the metadata are below the floor
	logged string      // the missing step that was logged last; only the starting incarnation uses it
}

// reachFloor catches up with the metadata, and waits until they have reached the floor (upgrades.md, The floor). Meanwhile the node takes part in
// Raft, but runs no queue, has no clients, and changes the format of no file.
func (inc *incarnation) reachFloor(ctx context.Context) error {
	n := inc.node
	blocked := time.Now() // when something last stood in the way of the conversion
	for {
		if err := inc.catchUp(ctx); err != nil {
			return err
		}
		var reached bool
		n.meta.View(func(s *state.State) { reached = s.AtFloor() })
		wasBelow := n.floorWait.below.Swap(!reached)
		if reached {
			if wasBelow {
				inc.log.Info("the feature flags of release " + state.FloorRelease + " are enabled; releases before it can no longer open this node's data")
			}
			return nil
		}
		n.logUpgradeStep()
		switch members := n.memberReleases(); {
		case !n.meta.IsLeader() || !members.MayConvert():
			blocked = time.Now()
			n.yieldLeadership(ctx, members.Running(floor.Previous))
		case time.Since(blocked) >= n.links.Timeout(conversionDelay):
			n.enableFloorFlags(ctx)
		}
		if !retry.Sleep(ctx, floorPoll) {
			return ctx.Err()
		}
	}
}

// yieldLeadership hands the Raft leadership to one of the given members. They run the previous release, and still serve by the rules below
// the floor, which this node does not follow.
func (n *Node) yieldLeadership(ctx context.Context, to []string) {
	if len(to) == 0 {
		return
	}
	if err := n.meta.StepDown(ctx, to); err != nil {
		n.log.Debug("could not hand the leadership to a member of the previous release", "error", err)
	}
}

// enableFloorFlags converts the cluster by enabling the flags of the floor. If every member has run the previous release, it uses the
// command which that release knows too, so that the operator can still roll back. After a failure, reachFloor tries again.
func (n *Node) enableFloorFlags(ctx context.Context) {
	var older bool // a member's last release lacks a flag of the floor
	n.meta.View(func(s *state.State) {
		older = slices.ContainsFunc(state.FloorFeatures(), func(name string) bool {
			_, unsupported := s.NodeLackingFeature(name)
			return unsupported
		})
	})
	var command state.Command = &state.EnableFeature{Names: state.FloorFeatures()}
	if older {
		command = &state.RaiseFloor{Names: state.FloorFeatures()}
		n.log.Warn("converting the stopped cluster of an older release; there is no way back, and every member must run this release from now on")
	} else {
		n.log.Warn("enabling the feature flags of release " + state.FloorRelease + ", which this release needs; a rollback to that release stays possible")
	}
	ctx, cancel := context.WithTimeout(ctx, conversionTimeout)
	defer cancel()
	r, err := n.meta.Propose(ctx, command)
	if err == nil {
		err = r.Refusal()
	}
	if err != nil {
		n.log.Warn("could not convert the cluster, trying again", "error", err)
	}
}

// memberReleases returns which release each member runs, as far as this node's links show.
func (n *Node) memberReleases() (all floor.Members) {
	members, _ := n.meta.Members() // without members, nothing is converted
	for _, m := range members {
		one := floor.Member{Name: m.Name, Voter: m.Voter}
		peer, linked := n.links.Peer(m.Name)
		switch {
		case m.Name == n.cfg.Node:
			one.Release = releaseWith(n.cfg.features())
		case linked:
			one.Release = releaseWith(peer.Hello.Features)
		case n.links.IsPeerTooOld(m.Name):
			one.Release = floor.TooOld
		}
		n.meta.View(func(s *state.State) {
			record, known := s.Node(m.Name)
			one.BlocksFlags = known && !state.SupportsFloor(record.Versions.Features) // the member was last up with a release before the floor
		})
		all = append(all, one)
	}
	return all
}

// releaseWith derives the release of a node from the flags that it supports. The node must not be too old to link.
func releaseWith(features []string) floor.Release {
	if slices.Contains(features, state.FeatureRelease9) {
		return floor.Current
	}
	return floor.Previous
}

// UpgradeStep returns the step of an upgrade that this node is waiting for, or "" if there is none.
func (n *Node) UpgradeStep() string {
	if n.caughtUp.Load() {
		return ""
	}
	return n.memberReleases().MissingStep(n.floorWait.below.Load())
}

// logUpgradeStep logs UpgradeStep when it changes.
func (n *Node) logUpgradeStep() {
	step := n.UpgradeStep()
	if step != "" && step != n.floorWait.logged {
		n.log.Warn("node serves no clients yet", "reason", step)
	}
	n.floorWait.logged = step
}

// enableStoreFormats lets the store of messages use the formats that the enabled flags allow. Below the floor, the store writes what every
// release reads. From the floor on it may keep old messages in packs, files that all queues share. The packs' indexes then hold
// the messages' priorities. With the flag of release 0.9, the store also keeps removed messages.
func (n *Node) enableStoreFormats(s *state.State) {
	if !s.AtFloor() {
		return
	}
	n.storage.Store().IndexPriorities()
	n.storage.Store().UsePacks()
	if s.FeatureEnabled(state.FeatureRelease9) {
		n.storage.Store().KeepRemoved(n.shelfSettings(), n.Time())
	}
}
