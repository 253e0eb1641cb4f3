package server

import (
	"context"
	"errors"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/broker/queues/queueadmin"
	"warren/metadata/forecast"
	"warren/metadata/state"
)

// This file answers the tools' requests for a forecast: a prediction, made by package forecast, of what would happen to the queues and the
// majority if some nodes stopped, failed or were removed.

// forecaster says what the stop or removal of nodes would cost.
type forecaster struct{ *adapter }

func (a forecaster) handlers() []admin.Handler {
	return []admin.Handler{
		admin.HandleQuery(admin.Forecast, a.forecast),
		admin.HandleQuery(admin.ClaimRemoval, a.claimRemoval),
		admin.HandleQuery(admin.TryZone, a.tryZone),
		admin.HandleQuery(admin.CriticalQueues, func(ctx context.Context, _ admin.None) (admin.CriticalReport, error) {
			return answerUnlessTimedOut(ctx, a.critical(ctx, a.n.Masters.StopRisks))
		}),
		admin.HandleQuery(admin.QuorumCritical, func(ctx context.Context, _ admin.None) (admin.CriticalReport, error) {
			return answerUnlessTimedOut(ctx, a.critical(ctx, a.n.Masters.QuorumStopRisks))
		}),
		admin.HandleAction(admin.Vacate, func(ctx context.Context, v admin.VacateRequest) error {
			return vacateError(a.n.Masters.Vacate(ctx, v.Node, v.Leaving))
		}),
	}
}

// vacateError translates the error of moving copies off a node. It reports a timeout as such, and not as a refusal, because the new copies are
// still being filled.
func vacateError(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return admin.Errorf(admin.CodeTimeout, "%v", err)
	}
	return manualActionError(err)
}

// forecast predicts the outcome of a plan, whose steps apply in this order: drains, failures, lost disks, stops and removals.
func (a forecaster) forecast(ctx context.Context, p admin.Plan) (admin.StopOutcome, error) {
	for _, node := range slices.Concat(p.Drain, p.Fail, p.LoseDisks, p.Stop, p.Remove) {
		if !a.hasNode(node) {
			return admin.StopOutcome{}, admin.Errorf(admin.CodeNotFound, "%s", node)
		}
	}
	var steps []forecast.Step
	for _, node := range p.Drain {
		steps = append(steps, forecast.Drain(node))
	}
	steps = append(steps, forecast.Fail(p.Fail...), forecast.LoseDisks(p.LoseDisks...))
	for _, node := range p.Stop {
		steps = append(steps, forecast.Stop(node))
	}
	for _, node := range p.Remove {
		steps = append(steps, forecast.Remove(node))
	}
	// The survey gathers the nodes' present reports, and Complete adds them to the outlook, which is this node's own view of the cluster.
	asked := a.prober.Survey(ctx, slices.Concat(p.Fail, p.Stop)...)
	outlook := asked.Complete(a.n.Masters.ForecastInput(), slices.Concat(p.Fail, p.LoseDisks, p.Stop, p.Remove)...)
	out := stopOutcome(forecast.Simulate(outlook, steps...), slices.Concat(p.Fail, p.Stop))
	restarts, unchecked := asked.RestartCosts()
	out.Cluster, out.Costs = append(out.Cluster, restarts...), append(out.Costs, restarts...)
	out.Unchecked = append(asked.Unchecked(), unchecked...)
	return answerUnlessTimedOut(ctx, out)
}

// deadlineSlack is how much earlier than the caller's deadline a request to a peer may time out.
const deadlineSlack = 50 * time.Millisecond

// answerUnlessTimedOut returns a timeout instead of answer if the caller's deadline has been reached. The forecast would be wrong then, because
// it counts the nodes that had no time to answer as failed.
func answerUnlessTimedOut[T any](ctx context.Context, answer T) (none T, _ error) {
	if end, ok := ctx.Deadline(); ctx.Err() != nil || ok && time.Until(end) < deadlineSlack {
		return none, admin.Errorf(admin.CodeTimeout, "the time was up before all nodes could be asked")
	}
	return answer, nil
}

// stopOutcome groups the queues of a forecast by what happens to them. gone are the nodes that stop or fail, and are expected to come back.
// A cost is a clause that describes one harm to the operator. Unsafe has the costs for queues that are replicated or would lose messages.
// UnavoidableCosts has those that moving copies cannot avoid: too few nodes for a confirm, or a loss in a queue whose policy lists no
// remaining node (NoPolicyNodeLeft).
func stopOutcome(o forecast.Outcome, gone []string) admin.StopOutcome {
	out := admin.StopOutcome{
		NoMajority: o.NoMajority, NoService: o.NoService,
		Move: noQueues(), Lose: noQueues(), Stop: noQueues(), Delete: noQueues(), Refuse: noQueues(), Alone: noQueues(),
		Cluster:          append([]string{}, o.ClusterCosts()...),
		Costs:            append([]string{}, o.Costs()...),
		Unsafe:           o.Only(func(f forecast.QueueOutcome) bool { return f.Replicated || f.LosesMessages }).Costs(),
		UnavoidableCosts: o.Only(func(f forecast.QueueOutcome) bool { return f.TooFewNodes || f.NoPolicyNodeLeft && f.LosesMessages }).Costs(),
		Replicated:       lossesOfReplicated(o),
	}
	awaited := func(m state.Member) bool { return m.State == state.MemberAway && slices.Contains(gone, m.Node) }
	for _, f := range o.Queues {
		successor := ""
		switch {
		case f.Deleted():
			addAffectedQueue(&out.Delete, f.Before, "")
			continue
		case f.GoesDown(), f.ChangesMaster() && o.NoMajority:
			addAffectedQueue(&out.Stop, f.Before, "")
		case f.ChangesMaster():
			successor = f.After.Master
			addAffectedQueue(&out.Move, f.Before, successor)
		case f.LosesMessages && f.After.Status == state.QueueRunning: // the queue was down, and a copy is promoted
			successor = f.After.Master
		}
		if f.LosesMessages {
			addAffectedQueue(&out.Lose, f.Before, successor)
		}
		if f.RefusesPublishes() || f.TooFewNodes {
			addAffectedQueue(&out.Refuse, f.Before, "")
		}
		// Alone lists the queues that run on without a synchronised mirror, because they lose the last one, or a mirror on a node in gone
		// is away already.
		if f.LosesLastMirror() || forecast.LacksSynchronisedMirror(f.After) && slices.ContainsFunc(f.Before.Members, awaited) {
			addAffectedQueue(&out.Alone, f.Before, "")
		}
	}
	return out
}

// lossesOfReplicated describes the messages that would be lost although their queues are meant to have several copies, and although no
// policy accepts the loss. A queue counts even if earlier removals have left nodes for only one copy. No policy accepts the loss of a
// holder.
func lossesOfReplicated(o forecast.Outcome) []string {
	unaccepted := func(f forecast.QueueOutcome) bool {
		return f.LosesHolder || (f.Replicated || f.Before.Mirrored()) && f.LosesMessages && !f.FailsOver()
	}
	return forecast.Outcome{Queues: o.Where(unaccepted)}.Costs()
}

// tryZone forecasts the failure of all nodes in a zone.
func (a forecaster) tryZone(ctx context.Context, zone admin.ObjectName) (admin.ZoneOutcome, error) {
	outlook := a.prober.Survey(ctx).Complete(a.n.Masters.ForecastInput())
	nodes := outlook.Zone(zone.Name)
	if len(nodes) == 0 || zone.Name == "" {
		return admin.ZoneOutcome{}, admin.Errorf(admin.CodeNotFound, "no node is in zone '%s'", zone.Name)
	}
	outcome := forecast.Simulate(outlook, forecast.Fail(nodes...))
	out := admin.ZoneOutcome{StopOutcome: stopOutcome(outcome, nil), Nodes: []string{}}
	if outcome.NoMajority { // show where the masters would move if there were a majority
		placed := stopOutcome(forecast.Outcome{Queues: outcome.Queues}, nil)
		out.Move, out.Stop = placed.Move, placed.Stop
	}
	for _, n := range outlook.Nodes {
		if n.Zone == zone.Name && n.Status.Up() {
			out.Nodes = append(out.Nodes, n.Name)
		}
	}
	return out, nil
}

// critical reports what makes a stop of this node unsafe. judge selects the queues that count as endangered. The stop is also unsafe if the
// node would not start again, for example because its configuration has become invalid (RestartCosts).
func (a forecaster) critical(ctx context.Context, judge func(forecast.Cluster) queueadmin.StopRisks) admin.CriticalReport {
	asked := a.prober.Survey(ctx, a.cfg.Node)
	outlook := asked.Complete(a.n.Masters.ForecastInput(), a.cfg.Node)
	danger := judge(outlook)
	out := admin.CriticalReport{Alone: danger.SingleNode, Cluster: danger.ClusterCosts(), Unmirrored: danger.Unmirrored.Costs()}
	out.Costs, out.Unchecked = danger.Costs(), asked.Unchecked()
	out.Last = a.n.PauseReason() == "" && outlook.StoppedExcept(a.cfg.Node) // the whole cluster is being stopped
	if why := a.n.PauseReason(); why != "" && !danger.SingleNode && len(out.Cluster) == 0 {
		out.Cluster = []string{"this node is paused (" + why + "), and does not know what its stop would cost"}
		out.Costs = out.Cluster
	}
	if !danger.SingleNode { // the cluster has other nodes for queues
		restarts, unchecked := asked.RestartCosts()
		out.Unchecked = append(out.Unchecked, unchecked...)
		out.Cluster, out.Costs = slices.Concat(out.Cluster, restarts), slices.Concat(out.Costs, restarts)
	}
	for _, f := range danger.Queues {
		out.Queues = append(out.Queues, admin.QueueName{VHost: f.Before.Vhost, Name: f.Before.Name})
		out.Types = append(out.Types, f.Before.DeclaredType().String())
		out.Refusing = append(out.Refusing, f.RefusesPublishes() && !f.LosesMessages && !f.Before.Type.ByMajority())
	}
	return out
}

// markDeparting records in the metadata that a node's removal has begun, or clears that mark. The forecasts of later removals count a
// marked node as gone (see claimRemoval). It does nothing for a node that is up or no longer a member.
func (a forecaster) markDeparting(ctx context.Context, node string, on bool) error {
	_, err := a.n.Propose(ctx, &state.MarkDeparting{Node: node, On: on})
	if errors.Is(err, state.ErrNotFound) || errors.Is(err, state.ErrInUse) {
		return nil
	}
	return refusal(err)
}
