package server

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/monitor/doctor"
	"warren/ctl/monitor/why"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/harm"
	"warren/metadata/forecast"
	"warren/metadata/state"
)

// policySetsMode says whether a queue's policy or operator policy sets ha-mode.
func policySetsMode(s *state.State, q *state.Queue) bool {
	sets := func(name string, operator bool) bool {
		p, exists := s.Policy(q.Vhost, name, operator)
		return exists && p.Definition.HA().Mode != ""
	}
	return q.HasPolicy && sets(q.Policy, false) || q.HasOperator && sets(q.OperatorPolicy, true)
}

// ring gathers everything that package why needs to explain one queue in "rabbitmqctl ring" and "rabbitmqctl why": its mirroring settings,
// the state of each copy, lost messages, and what failures of nodes would do. A queue's ring is the chain of copies through which its
// messages are replicated.
func (a replicaAdmin) ring(ctx context.Context, t admin.ObjectName) (admin.RingInfo, error) {
	q, err := a.queue(t.VHost, t.Name)
	if err != nil {
		return admin.RingInfo{}, err
	}
	ha, knowledge := q.Effective.HA(), a.prober.Visibility()
	ring := admin.RingInfo{
		Policy: q.Policy, Mode: ha.Mode, Count: ha.Count, Nodes: ha.Nodes, ManualSync: ha.SyncMode != "automatic", Status: knownStatus(q, knowledge), Master: q.Master,
		Epoch: q.Epoch, View: q.ViewVersion, VisibilityWarning: knowledge.Warning(), Exclusive: q.Exclusive,
	}
	// OwnMode says that the mirroring mode does not come from a policy, even if a policy applies to the queue.
	a.n.View(func(s *state.State) { ring.OwnMode = q.IsTable() || !policySetsMode(s, q) })
	args, _ := declare.Arguments(q.Arguments) // unreadable arguments are reported elsewhere
	var notes []declare.Note
	a.n.View(func(s *state.State) { notes = declare.IneffectiveIn(s, args) })
	for _, note := range notes {
		ring.Ineffective = append(ring.Ineffective, fmt.Sprintf("Its argument '%s' has no effect: %s.", note.Argument, note.Reason))
	}
	ring.Type, ring.MinCopies, ring.Voters = q.DeclaredType().String(), q.MinCopies(), q.Voters
	if q.Type.ByMajority() {
		a.n.View(func(s *state.State) { ring.Count = q.WantedMembers(s) })
	}
	for _, note := range declare.SettingsWithoutEffect(q) {
		ring.Ineffective = append(ring.Ineffective, fmt.Sprintf("Its setting '%s' has no effect: %s.", note.Argument, note.Reason))
	}
	ring.Ineffective = append(ring.Ineffective, a.policiesPassedOver(q)...)
	ring.Overruled = harm.Overruled(q)
	ring.Outage = why.OutageOf(q, knowledge)
	for _, p := range q.LastSynchronised {
		ring.Recoverers = append(ring.Recoverers, p.Node)
	}
	ring.AwaitedNodes, ring.Recovered = q.AwaitedNodes(), q.Recovered
	ring.LateMessages = q.LateMessages()
	figures := map[uint64]info.Figures{}
	ring.LossEpoch = q.LastLossEpoch
	if ring.LossEpoch > 0 || q.Status == state.QueueRunning {
		_, err = a.n.Masters.Figures(ctx, []*state.Queue{q}, func(_ *state.Queue, f info.Figures) error {
			ring.LossKnown, ring.Lost, ring.LostMore, ring.LostPositions = f.Known, f.Lost, f.LostMore, f.LostPositions
			figures[q.ID] = f
			ring.LimitIncrease, ring.SyncWaitsFor = f.LimitIncrease, f.SyncWaitsFor
			ring.Delayed, ring.NextRetry, ring.LastRetry = f.MessagesDelayed, a.unixMillis(f.NextRetry), a.unixMillis(f.LastRetry)
			return nil
		})
		if err != nil {
			return ring, refusal(err)
		}
	}
	vitals, err := a.addTroubles(ctx, &ring, q, figures)
	if err != nil {
		return ring, err
	}
	a.addGroups(ctx, &ring, q, figures[q.ID])
	a.addForecasts(ctx, &ring, q)
	marks := a.n.Masters.Watermarks(ctx, q)
	a.n.View(func(s *state.State) {
		// FreeNode is the node that would get a temporary mirror as soon as a confirm waits for a second disk.
		if q.ConfirmsOnTwoDisks() {
			ring.FreeNode, _ = s.FreeNode(q)
		}
		for _, m := range q.Members {
			m = memberAwayIfUnreachable(m, knowledge)
			out := admin.RingMember{
				Node: m.Node, NodeStatus: "unknown", State: m.State.String(), Synchronised: m.Synchronised, Age: m.JoinIndex, Replaces: m.Replaces,
				Temporary: m.StandsInTemporarily(), Holder: m.Holder, AutoSync: q.SyncsAutomatically(m),
			}
			if n, ok := s.Node(m.Node); ok {
				out.NodeStatus, out.Zone = a.statusOf(n, knowledge), n.Zone
			}
			out.Empty = slices.Contains(q.Empty, m.Node) || q.IsUnwritten(m.Node) // it has returned without any message
			out.ExclusionReason = vitals.ExplainExclusion(figures[q.ID].ExcludedMirrors[m.Node], m.Node, q.Master)
			out.Cancelled = slices.Contains(figures[q.ID].SyncCancelled, m.Node)
			// A watermark says how far a member has received and persisted the queue's messages. A member without one has not answered.
			mark, ok := marks[m.Node]
			out.Answered, out.Received, out.Persisted = ok, mark.Received, mark.Persisted
			out.Missing, out.MayLackMore = mark.Missing, mark.MayLackMore
			out.Window, out.WindowLimit = mark.Window, mark.Limit
			ring.Members = append(ring.Members, out)
		}
	})
	return ring, nil
}

// addTroubles adds the analysis of the queue's backlog, its other problems, and the doctor's findings about it. It returns the nodes' own
// measurements (vitals), from which the caller explains why a mirror was excluded.
func (a replicaAdmin) addTroubles(ctx context.Context, ring *admin.RingInfo, q *state.Queue, figures map[uint64]info.Figures) (why.Vitals, error) {
	f := doctor.Facts{
		Outlook: a.n.Masters.ForecastInputFor(q), Figures: figures, Backlogs: a.backlogs(ctx, []*state.Queue{q}, figures), Reports: a.reportsAbout(ctx, q),
	}
	vitals := why.VitalsOf(f.Reports)
	ring.Backlog, ring.Problems, ring.SalvageCommand = f.Backlogs[q.ID], why.Problems(q, figures[q.ID], vitals, a.n.Now()), why.SalvageCommand(q, f.Reports)
	ring.FormerDeclarations, ring.Declarations = len(q.FormerDeclarations), why.Declarations(q, f.Reports, a.prober.Members())
	ring.ConfirmWhen = vitals.ExplainConfirmWhen(q, figures[q.ID])
	ring.PendingGiveBack = why.DescribePendingGiveBack(q, f.Reports)
	marked, err := a.diagnoseQueues(ctx, f)
	if err != nil {
		return nil, err
	}
	ring.Findings = marked[0].Findings
	return vitals, nil
}

// policiesPassedOver names the policies that would apply to a queue if it were of another type.
func (a replicaAdmin) policiesPassedOver(q *state.Queue) (sentences []string) {
	var policies []*state.Policy
	a.n.View(func(s *state.State) { policies = s.Policies(q.Vhost, false) })
	for _, p := range policies {
		reason := harm.SkipReason(p, q.Type)
		if reason == "" || !p.ApplyTo.Covers(q.Type.PolicyKind()) {
			continue
		}
		if matches, err := queuePatterns("", p.Pattern); err == nil && matches(q) {
			sentences = append(sentences, fmt.Sprintf("Policy '%s' is passed over for it: %s.", p.Name, reason))
		}
	}
	return sentences
}

// addForecasts adds what would happen to a running queue if its master's node failed or stopped, and if each zone failed.
func (a replicaAdmin) addForecasts(ctx context.Context, ring *admin.RingInfo, q *state.Queue) {
	if q.Status != state.QueueRunning {
		return
	}
	// The outlook is the input of a forecast. It is completed with the nodes' own reports.
	asked := a.prober.Survey(ctx)
	outlook := asked.Complete(a.n.Masters.ForecastInputFor(q), q.Master)
	if len(outlook.BrokenLinks) > 0 {
		ring.VisibilityWarning = strings.TrimSpace(ring.VisibilityWarning + " Node " + outlook.BrokenLinks[0].String() +
			", so queues may hang, and a stop may cost more than is said here.")
	}
	ring.OnFailure = successor(q, forecast.Simulate(outlook, forecast.Fail(q.Master)))
	ring.OnShutdown = successor(q, forecast.Simulate(outlook, forecast.Stop(q.Master)))
	var zones []string
	a.n.View(func(s *state.State) {
		zones = s.Zones()
		_, _, ring.Misplaced = q.ZoneRebalanceMove(s.Placement())
	})
	for _, zone := range zones {
		s := successor(q, forecast.Simulate(outlook, forecast.Fail(outlook.Zone(zone)...)))
		ring.Zones = append(ring.Zones, admin.ZoneFailureEffect{
			Zone: zone, Master: s.Node, Loss: s.Loss, Returns: s.Returns, Deleted: s.Deleted, Refuse: s.Refuse, NoMajority: s.NoMajority,
		})
	}
}

// successor extracts from a forecast about the single queue q which node becomes its master, and at what cost. A forecast that lists no
// queue leaves q as it is.
func successor(q *state.Queue, o forecast.Outcome) admin.Successor {
	after, returns := q, false
	if len(o.Queues) > 0 {
		after, returns = o.Queues[0].After, o.Queues[0].LossIsTemporary
	}
	s := admin.Successor{Returns: returns, NoMajority: o.NoMajority, NoService: o.NoService, Deleted: after == nil}
	if after != nil && after.Status == state.QueueRunning {
		s.Node, s.Loss, s.Refuse = after.Master, after.LastLossEpoch > q.LastLossEpoch, !after.HasMinCopies()
	}
	return s
}
