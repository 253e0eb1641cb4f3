package doctor

import (
	"fmt"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/monitor/health"
	"warren/ctl/monitor/why"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/queues/harm"
	"warren/metadata/state"
)

// queueTroubles groups the queues by what is wrong with them. Each group becomes one finding in reportOutages or reportRisks.
type queueTroubles struct {
	// Each field is a group of queues:
	//
	//   - down: no copy can serve.
	//   - refusing: too few copies are synchronised for a confirm.
	//   - heldUp: confirms hang because of a paused node or a broken link.
	//   - lost: messages are missing, and no copy is expected to bring them back.
	//   - held: messages are missing, but a holder, a copy that may still have them, can bring them back.
	//   - recovered: messages may be missing since "warren recover" gave up other nodes.
	//   - unknown: the state cannot be determined.
	//   - oneDisk and short: only one, or too few, of the wanted copies are complete.
	//   - unmirrored: the queue has one copy by choice.
	//   - noSpare: a confirm needs all copies.
	down, refusing, heldUp, lost, held, recovered, unknown, oneDisk, short, unmirrored, noSpare subjects
	// downCause and downRemedy hold for all queues in down.
	downCause, downRemedy string
	// absentHolders are the absent nodes that may have messages which the queues in held lack.
	absentHolders []string
	// needsSyncQueue means that a mirror on a running node waits for an operator to run sync_queue.
	needsSyncQueue bool
}

// addDown records a queue that is down. The finding has the queues' own cause and remedy as far as all share them.
func (t *queueTroubles) addDown(q *state.Queue, outage why.OutageText) {
	if t.down.count == 0 {
		t.downCause, t.downRemedy = outage.Cause, outage.Remedy
	}
	if t.downCause != outage.Cause {
		t.downCause = why.NoMaster
	}
	if t.downRemedy != outage.Remedy {
		t.downRemedy = "Start any node that a queue waits for, with its volume mounted. 'rabbitmqctl why' gives the remedy for each queue."
	}
	t.down.add(q.Vhost, q.Name, outage.Clause)
}

// addLoss records a queue that lacks messages. They do not count as lost while the queue has a holder, which is a copy that may still have
// them.
func (t *queueTroubles) addLoss(q *state.Queue, number string, absent []string) {
	holders := q.Holders()
	if len(holders) == 0 {
		t.lost.add(q.Vhost, q.Name, number)
		return
	}
	t.held.add(q.Vhost, q.Name, number+"; expected from "+why.JoinNames(holders))
	for _, node := range holders {
		if slices.Contains(absent, node) && !slices.Contains(t.absentHolders, node) {
			t.absentHolders = append(t.absentHolders, node)
		}
	}
}

// queues reports the queues that are unavailable, lack messages, or have too few copies.
func (e *examination) queues() {
	var t queueTroubles
	several := len(e.nodesThat(func(n info.Node) bool { return !n.Witness })) > 1
	known, absent := e.knowledgeOfNodes(), e.absentNodes()
	for _, q := range e.Outlook.Queues {
		figures := e.Figures[q.ID]
		figures.Lost = figures.KnownLost()
		// LostMore means that an unknown number of further messages may be lost.
		if figures.Lost > 0 || figures.LostMore {
			t.addLoss(q, lossOf(figures), absent)
		}
		waits := func(m state.Member) bool { return q.WaitsForSyncQueue(m) && !slices.Contains(absent, m.Node) }
		t.needsSyncQueue = t.needsSyncQueue || q.Status == state.QueueRunning && slices.ContainsFunc(q.Members, waits)
		if q.Recovered {
			t.recovered.add(q.Vhost, q.Name, "an unknown number")
		}
		copies, wanted := e.completeCopies(q), q.CopiesWanted(e.Outlook.Nodes)
		add := func(to *subjects, detail string) {
			to.add(q.Vhost, q.Name, detail+e.leftOut(q))
			if e.lacksOnlyAbsentNodes(q, wanted-copies) {
				to.dueToAbsence++
			}
		}
		switch hindrance := health.ConfirmStallReason(q, known); {
		case q.Status == state.QueueDown:
			t.addDown(q, why.DescribeOutage(why.OutageOf(q, e.Cluster.Knowledge)))
		case !e.Cluster.Knowledge.Stale && hindrance != "":
			t.heldUp.add(q.Vhost, q.Name, hindrance)
		case e.Cluster.Knowledge.Stale || !figures.Known:
			add(&t.unknown, "its master was last on "+q.Master)
		case copies < q.MinCopies():
			add(&t.refusing, fmt.Sprintf("%d of the %d copies that a confirm needs", copies, q.MinCopies()))
		case copies == 1 && wanted > 1:
			add(&t.oneDisk, "on "+q.Master+standInClause(q))
		case copies < wanted:
			add(&t.short, fmt.Sprintf("%d of %d copies", copies, wanted))
		case copies == 1 && several && q.Durable && !q.Exclusive:
			t.unmirrored.add(q.Vhost, q.Name, "on "+q.Master)
		case copies > 1 && copies == q.MinCopies():
			add(&t.noSpare, fmt.Sprintf("a confirm needs all of its %d copies", copies))
		}
	}
	e.reportOutages(t)
	e.reportRisks(t)
}

// standInClause names, after a semicolon, the temporary stand-in in a queue's ring. It returns "" if there is none.
func standInClause(q *state.Queue) string {
	for _, m := range q.Members {
		if m.State == state.MemberUp && m.StandsInTemporarily() {
			return "; new messages also go to a temporary stand-in on " + m.Node
		}
	}
	return ""
}

// knowledgeOfNodes returns each answering node's view of the cluster. Unreachable peers that do not answer this node either are omitted.
func (e *examination) knowledgeOfNodes() map[string]admin.ClusterVisibility {
	known := map[string]admin.ClusterVisibility{}
	for node, report := range e.Reports {
		k := report.Status.Knowledge
		k.Unreachable = slices.DeleteFunc(slices.Clone(k.Unreachable), func(s admin.UnreachableNode) bool {
			_, answers := e.Reports[s.Node]
			return !answers
		})
		known[node] = k
	}
	return known
}

// completeCopies counts the synchronised copies on nodes that answer.
func (e *examination) completeCopies(q *state.Queue) (copies int) {
	for _, m := range q.Members {
		if m.Synchronised && !slices.Contains(e.Outlook.Silent, m.Node) {
			copies++
		}
	}
	return copies
}

// lossOf puts the number of a queue's lost messages into words.
func lossOf(f info.Figures) string {
	switch {
	case f.Lost == 0:
		return "an unknown number"
	case f.LostMore:
		return fmt.Sprintf("at least %d", f.Lost)
	}
	return fmt.Sprint(f.Lost)
}

// whyCommand returns the "rabbitmqctl why" command line for a queue.
func (e *examination) whyCommand(s admin.Subject) string { return e.ctlAbout("why", s) }

// reportOutages adds the findings about queues that are unavailable, in an unknown state, or may lack messages.
func (e *examination) reportOutages(t queueTroubles) {
	e.addAbout(t.down, "queue is down", "queues are down", admin.Finding{
		Kind: "queues_down", Severity: admin.SeverityCritical,
		Cause: t.downCause, Remedy: t.downRemedy,
	}, e.whyCommand)
	e.addAbout(t.refusing, "queue confirms no publishes", "queues confirm no publishes", admin.Finding{
		Kind: "queues_not_confirming", Severity: admin.SeverityCritical,
		Cause:  "Fewer copies are synchronised than the queue's majority or its ha-min-in-sync demands.",
		Remedy: "Start the missing nodes, synchronise the mirrors, or lower ha-min-in-sync.",
	}, e.whyCommand)
	e.addAbout(t.heldUp, "queue hangs", "queues hang", admin.Finding{
		Kind: "queues_not_confirming", Severity: admin.SeverityCritical,
		Cause:  "The master's node is paused, or two nodes with copies cannot reach each other, so publishers wait.",
		Remedy: "Fix the findings about nodes first.",
	}, e.whyCommand)
	e.reportHeld(t)
	e.addAbout(t.lost, "queue has lost messages", "queues have lost messages", admin.Finding{
		Kind: "messages_lost", Severity: admin.SeverityCritical,
		Cause: "A disk was damaged, or a mirror was promoted that was not synchronised, and no other copy has brought the messages back. " +
			"An unknown number can stay unknown even if all messages have come back, so check that some are missing before you restore any.",
		Remedy: "Start any node that is away, and check 'rabbitmqctl salvage' on each node. If the messages stay lost, restore a backup, " +
			"or the messages that a standby keeps ('warren standby status'). " +
			"A queue keeps this count until it is deleted, so afterwards use --ignore messages_lost.",
	}, e.whyCommand)
	e.addAbout(t.recovered, "queue may lack messages since a recovery", "queues may lack messages since a recovery", admin.Finding{
		Kind: "queues_recovered", Severity: admin.SeverityNote,
		Cause:  "'warren recover' gave up a majority. What those nodes had confirmed without the survivor is missing, and cannot be counted.",
		Remedy: "Have the publishers send again what they sent shortly before the loss. A queue keeps this note until it is deleted.",
	}, e.whyCommand)
	e.addAbout(t.unknown, "queue is in an unknown state", "queues are in an unknown state", admin.Finding{
		Kind: "queues_unknown", Severity: admin.SeverityWarning,
		Cause:  "The master does not answer, or this node has no majority to tell who the master is.",
		Remedy: "Fix the findings about nodes first. If there are none, the master is overloaded or is being replaced.",
	}, e.whyCommand)
}

// reportHeld reports the queues whose missing messages may still come back from a holder.
func (e *examination) reportHeld(t queueTroubles) {
	cure, command := "The master is fetching them, so nothing is to be done.", e.whyCommand
	if len(t.absentHolders) > 0 {
		cure = "Start " + why.JoinNames(t.absentHolders) + " with the old data. The messages that are on disk there then return by themselves."
		command = func(admin.Subject) string { return e.start(t.absentHolders...) }
	}
	e.addAbout(t.held, "queue waits for missing messages", "queues wait for missing messages", admin.Finding{
		Kind: "messages_lost", Severity: admin.SeverityCritical, Remedy: cure,
		Cause: "The queue has continued from a copy that lacks confirmed messages, and another copy may still have them.",
	}, command)
}

// reportRisks adds the findings about queues that work, but have too few copies to withstand a fault.
func (e *examination) reportRisks(t queueTroubles) {
	fill := "Start the missing nodes. "
	if len(e.absentNodes()) == 0 {
		fill = "All nodes run. A mirror that was left out as slow or silent returns by itself. "
	}
	if t.needsSyncQueue {
		fill += "Under ha-sync-mode manual, a new mirror is filled by 'rabbitmqctl sync_queue'."
	} else {
		fill += "A mirror that was synchronised before is filled again by itself."
	}
	e.addAbout(t.oneDisk, "replicated queue is complete on one disk only", "replicated queues are complete on one disk only", admin.Finding{
		Kind: "queues_one_disk", Severity: admin.SeverityWarning, Remedy: fill,
		Cause: "No mirror is synchronised, so one more fault stops the queue or takes its backlog away, for good if the disk is lost.",
	}, e.whyCommand)
	e.addAbout(t.short, "queue has fewer copies than it should", "queues have fewer copies than they should", admin.Finding{
		Kind: "queues_short_of_copies", Severity: admin.SeverityWarning, Remedy: fill,
		Cause: "Some mirrors are away, left out, or not synchronised.",
	}, e.whyCommand)
	e.addAbout(t.noSpare, "queue cannot spare a copy", "queues cannot spare a copy", admin.Finding{
		Kind: "queues_without_spare", Severity: admin.SeverityNote,
		Cause:  "A confirm needs every copy, so publishes are not confirmed while one of their nodes is away.",
		Remedy: "Give a quorum queue or stream a third member, and a classic queue more copies than its ha-min-in-sync.",
	}, e.whyCommand)
	e.addAbout(t.unmirrored, "durable queue is on one disk by choice", "durable queues are on one disk by choice", admin.Finding{
		Kind: "queues_unmirrored", Severity: admin.SeverityNote,
		Cause:  "Nothing asks for a second copy, so the queue is down while its node is, and is lost with that disk.",
		Remedy: "Give a classic queue a policy with ha-mode, a quorum queue add_member, and a stream add_replica.",
	}, e.whyCommand)
}

// checkPolicies reports the policies that have no effect, or that the cluster's nodes cannot satisfy.
func (e *examination) checkPolicies() {
	for _, p := range e.Policies {
		e.uselessPolicy(p)
		e.missingUpstream(p)
		sentence, fatal := harm.UnmetMirroring(p, e.Outlook.Nodes)
		if sentence == "" {
			continue
		}
		f := admin.Finding{
			Kind: "policy_unmet", Severity: admin.SeverityWarning,
			Summary: fmt.Sprintf("Policy '%s' in vhost '%s' cannot be met", p.Name, p.Vhost),
			Cause:   strings.ToUpper(sentence[:1]) + sentence[1:] + ".",
			Remedy:  "Set the policy again with values that fit the cluster, or add nodes.", Command: e.ctl("list_policies", "-p", p.Vhost),
		}
		if fatal && slices.ContainsFunc(e.Outlook.Queues, func(q *state.Queue) bool { return q.Vhost == p.Vhost && q.Policy == p.Name }) {
			f.Severity = admin.SeverityCritical
		}
		e.add(f)
	}
}

// uselessPolicy reports a policy that applies to no queue, because no type of queue supports all of its keys.
func (e *examination) uselessPolicy(p *state.Policy) {
	reasons := harm.SkipWarnings(p, nil, true)
	if len(reasons) == 0 {
		return
	}
	e.add(admin.Finding{
		Kind: "policy_unmet", Severity: admin.SeverityWarning,
		Summary: fmt.Sprintf("Policy '%s' in vhost '%s' applies to no queue", p.Name, p.Vhost),
		Cause:   "No type of queue has all of its keys: " + strings.Join(reasons, "; ") + ".",
		Remedy:  "Give each type of queue a policy of its own.", Command: e.ctl("list_policies", "-p", p.Vhost),
	})
}
