package server

import (
	"context"
	"errors"

	"warren/ctl/admin"
	"warren/dataplane/broker"
	"warren/dataplane/broker/queues/queueadmin"
	"warren/metadata/state"
)

// replicaAdmin shows and changes where the copies of queues are, and which of them is the master.
type replicaAdmin struct{ *adapter }

func (a replicaAdmin) handlers() []admin.Handler {
	return []admin.Handler{
		admin.HandleAction(admin.SyncQueue, a.syncQueue),
		admin.HandleAction(admin.CancelSyncQueue, a.cancelSyncQueue),
		admin.HandleAction(admin.TransferQueue, a.transferQueue),
		admin.HandleQuery(admin.PlanPromotion, a.planPromotion),
		admin.HandleAction(admin.PromoteQueue, a.promoteQueue),
		admin.HandleChangingList(admin.Rebalance, a.rebalance),
		admin.HandleQuery(admin.Ring, a.ring),
		admin.HandleList(admin.ListSalvage, a.listSalvage),
		admin.HandleChangingQuery(admin.PublishSalvage, a.salvage),
	}
}

// manualActionError translates the error of an operator's manual action on a queue. Anything but a timeout or a node that is not up becomes a refusal.
func manualActionError(err error) error {
	if err == nil || errors.Is(err, broker.ErrNotUp) || errors.Is(err, context.DeadlineExceeded) {
		return refusal(err)
	}
	return admin.Errorf(admin.CodeRefused, "%v", err)
}

func (a replicaAdmin) transferQueue(ctx context.Context, t admin.QueueOnNode) error {
	q, err := a.queue(t.VHost, t.Name)
	if err != nil {
		return err
	}
	return manualActionError(a.n.Masters.Transfer(ctx, q, t.Node))
}

// planPromotion says what it would cost to restart a queue that is down from the copy on a node. The tool passes the plan back to
// promoteQueue.
func (a replicaAdmin) planPromotion(ctx context.Context, t admin.QueueOnNode) (admin.PromotionPlan, error) {
	q, err := a.queue(t.VHost, t.Name)
	if err != nil {
		return admin.PromotionPlan{}, err
	}
	p, err := a.n.Masters.PlanPromotion(ctx, q, t.Node)
	// The plan's Returns promises that messages which only other copies hold will come back to the queue. That needs a queue that can keep
	// holders: a durable classic queue that is not exclusive. Vouched means that the promotion loses no confirmed message.
	return admin.PromotionPlan{
		VHost: t.VHost, Name: t.Name, Node: p.Node, LastMaster: p.LastMaster, Vouched: p.Vouched, Messages: p.Messages,
		ID: p.Queue, Epoch: p.Epoch, Incarnation: p.Incarnation, Returns: q.KeepsHolders(),
	}, manualActionError(err)
}

func (a replicaAdmin) promoteQueue(ctx context.Context, p admin.PromotionPlan) error {
	return manualActionError(a.n.Masters.Promote(ctx, queueadmin.Plan{
		Queue: p.ID, Epoch: p.Epoch, Node: p.Node, Incarnation: p.Incarnation, LastMaster: p.LastMaster, Vouched: p.Vouched,
		Messages: p.Messages,
	}))
}

// rebalance spreads the masters of the chosen queues over the nodes, and returns how many each node has afterwards.
func (a replicaAdmin) rebalance(ctx context.Context, r admin.RebalanceRequest) (out []admin.NodeMasters, _ error) {
	named, err := queuePatterns(r.VHostPattern, r.QueuePattern)
	if err != nil {
		return nil, err
	}
	chosen := func(q *state.Queue) bool {
		return (r.Type == "" || r.Type == "all" || r.Type == q.DeclaredType().String()) && named(q)
	}
	counts, stayed, err := a.n.Masters.Rebalance(ctx, chosen) // stayed says why a node keeps masters that should have moved
	var queues []*state.Queue
	a.n.View(func(s *state.State) { queues = s.Queues() })
	// The masters of quorum queues and streams are also counted separately. This count comes from a later state, so it is capped at the
	// node's total.
	quorum := map[string]int{}
	for _, q := range queues {
		if q.DeclaredType().ByMajority() && q.Status == state.QueueRunning && chosen(q) {
			quorum[q.Master]++
		}
	}
	for _, c := range counts {
		out = append(out, admin.NodeMasters{
			Node: c.Node, Masters: c.Masters, Quorum: min(quorum[c.Node], c.Masters), Stayed: stayed[c.Node],
		})
	}
	return out, manualActionError(err)
}

func (a replicaAdmin) syncQueue(ctx context.Context, t admin.ObjectName) error {
	q, err := a.queue(t.VHost, t.Name)
	if err != nil {
		return err
	}
	return syncRefusal(a.n.Masters.Synchronise(ctx, q))
}

func (a replicaAdmin) cancelSyncQueue(ctx context.Context, t admin.ObjectName) error {
	q, err := a.queue(t.VHost, t.Name)
	if err != nil {
		return err
	}
	return syncRefusal(a.n.Masters.CancelSynchronisation(ctx, q))
}

func syncRefusal(err error) error {
	switch {
	case errors.Is(err, queueadmin.ErrNotMirrored):
		return admin.Errorf(admin.CodeNotMirrored, "%v", err)
	case errors.Is(err, queueadmin.ErrNotSyncing):
		return admin.Errorf(admin.CodeNotSyncing, "%v", err)
	case err != nil:
		return admin.Errorf(admin.CodeUnavailable, "%v", err)
	}
	return nil
}
