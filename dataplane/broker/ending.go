package broker

import (
	"context"
	"errors"
	"time"

	"warren/dataplane/broker/host/diskwatch"
	"warren/metadata/state"
)

const (
	handOverDeadline = 10 * time.Second // for all masters of a node that stops
	shutDeadline     = 30 * time.Second // for closing all copies, while the disk answers
	announceTimeout  = 5 * time.Second  // for telling the cluster
	stepDownTimeout  = 3 * time.Second
)

// end ends the incarnation; running ends when the node is to stop, and reason is nil when it stops in good order. After an error the whole
// node has to stop. That copies could not be closed because the disk has failed is no error: the node recovers it next.
func (inc *incarnation) end(running context.Context, reason error) error {
	failed := diskwatch.IsDisk(reason)
	text := "broker forced connection closure with reason 'shutdown'"
	if reason != nil {
		text = "the node left the cluster temporarily: " + reason.Error()
	}
	if reason == nil && inc.ctx.Err() == nil {
		inc.logCostOfStop()
	}
	if reason == nil && inc.ctx.Err() == nil || failed {
		inc.stepDown()
	}
	if reason == nil && inc.ctx.Err() == nil {
		inc.jobs.Close() // while clients are served, so that what is under way is finished
	}
	inc.clients.Stop(text)
	inc.jobs.Close()
	if reason == nil && inc.ctx.Err() == nil {
		inc.handOverMasters(context.Background(), inc.queues.HandOverMasters)
	}
	inc.leaveMetadata()
	ctx, cancel := diskwatch.While(running, shutDeadline, inc.node.meta.Stalled)
	defer cancel()
	err := inc.queues.Close(ctx)
	inc.cancel(ErrStopped)
	if reason == nil && err == nil {
		inc.announceEnd()
	}
	if failed {
		inc.sayFailed()
	}
	inc.tasks.Wait()
	inc.queues.Wait()
	if diskwatch.IsDisk(err) {
		inc.log.Debug("closing copies after a failure of the disk", "error", err)
		return nil
	}
	return err
}

// sayFailed tells the cluster that this incarnation is over, so that nobody waits until its silence is noticed.
func (inc *incarnation) sayFailed() {
	ctx, cancel := context.WithTimeout(context.Background(), inc.node.links.Timeout(announceTimeout))
	defer cancel()
	if err := inc.sayOver(ctx, state.ReasonFailure); err != nil {
		inc.log.Warn("could not tell the cluster that this node's disk failed; it will notice", "error", err)
	}
}

// sayOver closes this incarnation, whose copies do nothing any more.
func (inc *incarnation) sayOver(ctx context.Context, reason state.Reason) error {
	return inc.node.meta.NodesDown(ctx, []state.DownNode{{
		Node: inc.self.Name, Incarnation: inc.self.Incarnation, Reason: reason, Fenced: true,
	}})
}

// stepDown tells the others that this node stops, and transfers Raft leadership to one of them.
func (inc *incarnation) stepDown() {
	inc.node.members.TellLeaving()
	staying := inc.node.members.Staying()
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

// leaveMetadata ends following the metadata.
func (inc *incarnation) leaveMetadata() {
	n := inc.node
	n.applyMu.Lock()
	defer n.applyMu.Unlock()
	if n.following == inc {
		n.following = nil
		n.current.Store(nil)
	}
}

// announceEnd tells the cluster that this incarnation is over, as long as a majority is there to hear it; its copies are
// closed, so nobody has to wait for leases. Then the node gives up its vote where the others would lose their majority by its end.
func (inc *incarnation) announceEnd() {
	ctx, cancel := context.WithTimeout(context.Background(), inc.node.links.Timeout(announceTimeout))
	defer cancel()
	staying := inc.node.members.Staying()
	err := inc.node.members.WhileMajority(ctx, func(ctx context.Context) error {
		err := inc.sayOver(ctx, state.ReasonShutdown)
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

// ErrStopped: the node is stopping.
var ErrStopped = errors.New("node is stopping")
