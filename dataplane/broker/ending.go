package broker

import (
	"context"
	"errors"
	"time"

	"warren/dataplane/broker/host/diskwatch"
	"warren/metadata/state"
)

// This file ends an incarnation. In an orderly stop, the node first gives away its Raft leadership and its masters, and then tells the
// cluster that it is down, so that the other nodes need not wait for a failure to be detected.

const (
	handOverDeadline = 10 * time.Second // for handing over all masters of a node that stops
	shutDeadline     = 30 * time.Second // for closing all copies, as long as the disk responds
	announceTimeout  = 5 * time.Second  // for telling the cluster that the node stops
	stepDownTimeout  = 3 * time.Second
)

// end ends the incarnation. The context running ends when the node is to stop, and reason is nil for an orderly stop. After an error the
// whole node has to stop. It is not an error if copies could not be closed because the disk has failed, since the node recovers the disk
// next.
func (inc *incarnation) end(running context.Context, reason error) error {
	failed := diskwatch.IsDiskError(reason)
	text := "broker forced connection closure with reason 'shutdown'"
	if reason != nil {
		text = "the node left the cluster temporarily: " + reason.Error()
	}
	// The steps of an orderly stop are skipped once inc.ctx has ended, which can happen during any of them, so the test is repeated. A node
	// whose disk has failed steps down too.
	if reason == nil && inc.ctx.Err() == nil {
		inc.logCostOfStop()
		inc.forgetCrashesOfJobs()
	}
	if reason == nil && inc.ctx.Err() == nil || failed {
		inc.stepDown()
	}
	if reason == nil && inc.ctx.Err() == nil {
		inc.jobs.Close() // Jobs stop while clients are still served, so that their messages in flight are finished.
	}
	inc.clients.Stop(text)
	inc.jobs.Close()
	if reason == nil && inc.ctx.Err() == nil {
		inc.handOverMasters(context.Background(), inc.queues.HandOverMasters)
	}
	inc.stopFollowingMetadata()
	// The copies get shutDeadline to close. The time in which the disk hangs does not count, unless the node is to stop.
	ctx, cancel := diskwatch.WithDiskTimeout(running, shutDeadline, inc.node.meta.Stalled)
	defer cancel()
	err := inc.queues.Close(ctx)
	inc.cancel(ErrStopped)
	if reason == nil && err == nil {
		inc.recordOrderlyStop()
	}
	if failed {
		inc.recordDiskFailure()
	}
	inc.tasks.Wait()
	inc.queues.Wait()
	if diskwatch.IsDiskError(err) {
		inc.log.Debug("closing copies after a failure of the disk", "error", err)
		return nil
	}
	return err
}

// recordDiskFailure tells the cluster that this incarnation is over because its disk has failed, so that nobody has to wait until its silence is
// noticed.
func (inc *incarnation) recordDiskFailure() {
	ctx, cancel := context.WithTimeout(context.Background(), inc.node.links.Timeout(announceTimeout))
	defer cancel()
	if err := inc.recordDown(ctx, state.ReasonFailure); err != nil {
		inc.log.Warn("could not tell the cluster that this node's disk failed; it will notice", "error", err)
	}
}

// recordDown records in the metadata that this incarnation is down. Its copies must have stopped, because the node is recorded as fenced
// (certainly dead).
func (inc *incarnation) recordDown(ctx context.Context, reason state.Reason) error {
	return inc.node.meta.NodesDown(ctx, []state.DownNode{{
		Node: inc.self.Name, Incarnation: inc.self.Incarnation, Reason: reason, Fenced: true,
	}})
}

// forgetCrashesOfJobs tells the cluster that this node's jobs have not crashed it. This comes first in an orderly stop, while a majority is
// most likely to be there.
func (inc *incarnation) forgetCrashesOfJobs() {
	ctx, cancel := context.WithTimeout(inc.ctx, inc.node.links.Timeout(announceTimeout))
	defer cancel()
	if err := inc.node.members.WhileMajority(ctx, inc.jobs.ForgetCrashes); err != nil {
		inc.log.Debug("could not note that the jobs have run until an orderly stop", "error", err)
	}
}

// stepDown tells the other nodes that this node stops, and transfers Raft leadership to one of them.
func (inc *incarnation) stepDown() {
	inc.node.members.AnnounceStop()
	staying := inc.node.members.StayingNodes()
	if len(staying) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), inc.node.links.Timeout(stepDownTimeout))
	defer cancel()
	if err := inc.node.meta.StepDown(ctx, staying); err != nil {
		inc.log.Warn("could not transfer Raft leadership before shutdown", "error", err)
	}
}

// handOverMasters moves every master that has a synchronised mirror elsewhere, within one deadline.
func (inc *incarnation) handOverMasters(ctx context.Context, move func(context.Context) (left int)) {
	ctx, cancel := context.WithTimeout(ctx, inc.node.links.Timeout(handOverDeadline))
	defer cancel()
	stop := context.AfterFunc(inc.ctx, cancel)
	defer stop()
	if left := move(ctx); left > 0 && inc.ctx.Err() == nil {
		inc.log.Warn("could not hand over all masters in time", "queues", left)
	}
}

// stopFollowingMetadata stops applying changes of the metadata to this incarnation.
func (inc *incarnation) stopFollowingMetadata() {
	n := inc.node
	n.applyMu.Lock()
	defer n.applyMu.Unlock()
	if n.metadataFollower == inc {
		n.metadataFollower = nil
		n.current.Store(nil)
	}
}

// recordOrderlyStop tells the cluster that this incarnation is over, as long as a majority is there to hear it. Its copies are closed, so
// the other nodes may take over its queues without waiting for the leases that they have granted to this node. The node then gives up its
// vote if the other nodes would otherwise lose their majority.
func (inc *incarnation) recordOrderlyStop() {
	ctx, cancel := context.WithTimeout(context.Background(), inc.node.links.Timeout(announceTimeout))
	defer cancel()
	staying := inc.node.members.StayingNodes()
	err := inc.node.members.WhileMajority(ctx, func(ctx context.Context) error {
		err := inc.recordDown(ctx, state.ReasonShutdown)
		if err == nil && len(staying) > 0 {
			err = inc.node.meta.Yield(ctx, staying)
		}
		return err
	})
	switch {
	case errors.Is(err, context.Canceled):
		inc.log.Info("shutting down without telling the cluster: cannot reach a majority")
	case err != nil:
		inc.log.Warn("could not tell the cluster that this node stops; it will notice", "error", err)
	}
}

// ErrStopped means that the node is stopping.
var ErrStopped = errors.New("node is stopping")
