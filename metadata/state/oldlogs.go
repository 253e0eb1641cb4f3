package state

import (
	"encoding/json"
	"slices"
)

// This file has the conditions under which old Raft logs replay correctly. A log must produce the same state as under the release that
// wrote it. A data directory of any release may still hold entries of the first release, since a snapshot is made only every few thousand
// entries. So a rule that a feature flag introduced applies only from the entry that enabled the flag, even if the flag is now part of the
// floor. Each method below reports whether one such rule, which its comment states, applies yet. In a cluster that serves clients, all of
// them do.

// remembersRefusals: a repeated copy of a refused request is refused again.
func (s *State) remembersRefusals() bool { return s.FeatureEnabled(FeatureRelease3) }

// keepsCopiesOfDownNodes: placement drops no copy while nodes that the policy lists are down, and a raised ha-params keeps a mirror that
// was to leave. A revived queue keeps all copies until its master has acted.
func (s *State) keepsCopiesOfDownNodes() bool { return s.FeatureEnabled(FeatureRelease7) }

// dropsLostTransientQueues: a transient queue without a master is deleted.
func (s *State) dropsLostTransientQueues() bool { return s.FeatureEnabled(FeatureTransient) }

// notesFilledStandIns: a member that replaces another one remembers that it has been synchronised.
func (s *State) notesFilledStandIns() bool { return s.FeatureEnabled(FeatureRelease7) }

// awaitsCompleteCopy: a queue whose policy has not chosen a loss waits for a complete copy after a failure of its master.
func (s *State) awaitsCompleteCopy() bool { return s.FeatureEnabled(FeatureRelease3) }

// listsExpiredQueues: the state lists the queues that were deleted automatically (ExpiredQueues).
func (s *State) listsExpiredQueues() bool { return s.FeatureEnabled(FeatureRelease4) }

// sparesHoldingSources: an auto-delete exchange with waiting messages outlives a queue that is lost.
func (s *State) sparesHoldingSources() bool { return s.FeatureEnabled(FeatureRelease3) }

// keepsSites: shovels and upstreams keep the site that names their queues when the cluster is renamed.
func (s *State) keepsSites() bool { return s.FeatureEnabled(FeatureRelease3) }

// notesLateCopies: a queue that continues after an outage records the copies that it has not waited for.
func (s *State) notesLateCopies() bool { return s.FeatureEnabled(FeatureRelease5) }

// remembersForgottenIncarnations: the state keeps the highest incarnation of the nodes that were forgotten.
func (s *State) remembersForgottenIncarnations() bool { return s.FeatureEnabled(FeatureIncarnations) }

// notesForgottenMaster: a queue that is down records that its last master was forgotten.
func (s *State) notesForgottenMaster() bool { return s.FeatureEnabled(FeatureRelease7) }

// classicQueuesKeepReserve: a durable classic queue with ha-min-in-sync has a reserve.
func (s *State) classicQueuesKeepReserve() bool { return s.FeatureEnabled(FeatureRelease5) }

// assignsWhenMasterActs: surplus copies go as soon as a recovered queue has an acting master.
func (s *State) assignsWhenMasterActs() bool { return s.FeatureEnabled(FeatureRelease7) }

// doubtsReplacedIncarnations: a node's previous incarnation may still run unless it is known to have ended.
func (s *State) doubtsReplacedIncarnations() bool { return s.FeatureEnabled(FeatureIdentity) }

// forgetsFormerVouchers: a queue does not wait for nodes that are no longer its members.
func (s *State) forgetsFormerVouchers() bool { return s.FeatureEnabled(FeatureRelease7) }

// keepsFormerBindings: a shovel remembers the source bindings of its earlier definitions.
func (s *State) keepsFormerBindings() bool { return s.FeatureEnabled(FeatureRelease3) }

// countsCrashes: a shovel or upstream counts the nodes that have crashed while they ran it.
func (s *State) countsCrashes() bool { return s.FeatureEnabled(FeatureRelease3) }

// policiesReviveQueues: a changed policy may let a queue that is down continue.
func (s *State) policiesReviveQueues() bool { return s.FeatureEnabled(FeatureRelease7) }

// protectsHoldingQueues: an exchange whose holding queue is protected cannot be deleted.
func (s *State) protectsHoldingQueues() bool { return s.FeatureEnabled(FeatureRelease3) }

// hasQueueTypes: a queue's record has its type, and policies apply by type.
func (s *State) hasQueueTypes() bool { return s.FeatureEnabled(FeatureQueueTypes) }

// defersPromotions: the promotion of an unsynchronised mirror waits for a complete copy that is about to return.
func (s *State) defersPromotions() bool { return s.FeatureEnabled(FeatureRelease6) }

// keepsBufferSources: the queue of a shovel or a link remembers the exchanges that it was bound to.
func (s *State) keepsBufferSources() bool { return s.FeatureEnabled(FeatureRelease3) }

// hasSeals: the global parameter that seals the cluster against clients takes effect.
func (s *State) hasSeals() bool { return s.FeatureEnabled(FeatureRelease5) }

// skipsDeletedQueues: a holding queue that a command has already deleted is not stored again by that command.
func (s *State) skipsDeletedQueues() bool { return s.FeatureEnabled(FeatureRelease3) }

// notesRemovedSubscriptions: an MQTT session records that it has lost a subscription.
func (s *State) notesRemovedSubscriptions() bool { return s.FeatureEnabled(FeatureRelease5) }

// hasTraceExchanges: every virtual host has TraceExchange.
func (s *State) hasTraceExchanges() bool { return s.FeatureEnabled(FeatureTracing) }

// notesEmptyCopies: a queue that is down records the members that have returned without any message.
func (s *State) notesEmptyCopies() bool {
	return s.FeatureEnabled(FeatureUnwritten) && s.FeatureEnabled(FeatureRelease3)
}

// refillsMirrors: a mirror that was once synchronised is filled again, and so is the member that takes its place. Stand-ins may be
// temporary, and a queue whose copies are all up gets none.
func (s *State) refillsMirrors() bool { return s.FeatureEnabled(FeatureRelease8) }

// keepsUnfilledStandIns: a stand-in that has been in the view keeps its place when its node goes down, even without the backlog.
func (s *State) keepsUnfilledStandIns() bool { return s.FeatureEnabled(FeatureRelease8) }

// hasHolders: a copy that may have messages which its queue lacks keeps its place until it has given them back.
func (s *State) hasHolders() bool { return s.FeatureEnabled(FeatureRelease8) }

// keepsAutomaticDeletions: the broker's own deletions, and those of auto-delete queues, can leave a tombstone.
func (s *State) keepsAutomaticDeletions() bool { return s.FeatureEnabled(FeatureRelease9) }

// keepsDeleted: a deletion can leave a tombstone, and the state lists the queues that were destroyed for good.
func (s *State) keepsDeleted() bool { return s.FeatureEnabled(FeatureRelease8) }

// keepsFormerDeclarations: a restored queue gets the declarations that it had before it was altered.
func (s *State) keepsFormerDeclarations() bool { return s.FeatureEnabled(FeatureRelease8) }

// tagsSites: a new shovel or upstream adds the cluster's id to its site if the cluster has its default name.
func (s *State) tagsSites() bool { return s.FeatureEnabled(FeatureRelease8) }

// KeepsPositions reports whether shovels record their positions. It is for code that reads the data directory of a stopped node.
func (s *State) KeepsPositions() bool { return s.FeatureEnabled(FeatureRelease3) }

// NotesRecovery reports whether Image.MarkRecovered applies. It is for code that rewrites the data directory of a stopped node.
func (s *State) NotesRecovery() bool { return s.FeatureEnabled(FeatureRelease3) }

// The functions below convert the existing state when a flag is enabled and its rules begin to apply.

// enableAndConvert enables flags, and converts the state to their rules.
func (s *State) enableAndConvert(index uint64, names []string, plans []VhostPlan) Result {
	if s.enablesTypes(names) {
		if r, ok := s.checkPlansCurrent(plans); !ok {
			return r
		}
		s.adoptTypes(index, plans)
	}
	if slices.Contains(names, FeatureRelease3) && !s.FeatureEnabled(FeatureRelease3) {
		s.markUnknownPositions()
	}
	s.addFeatures(names)
	s.changes = append(s.changes, Change{Kind: FeaturesChanged})
	for _, v := range largeAll(&s.vhosts) {
		s.addTraceExchange(v.Name)
	}
	for _, q := range largeAll(&s.queues) {
		if s.lostForGood(q) {
			s.dropQueue(q)
		}
	}
	return Result{}
}

// enablesTypes reports whether enabling these flags switches FeatureQueueTypes on.
func (s *State) enablesTypes(names []string) bool {
	return slices.Contains(names, FeatureQueueTypes) && !s.FeatureEnabled(FeatureQueueTypes)
}

// plansByType matches the queues of all virtual hosts against the policies of their types.
func (p *Preparation) plansByType() (plans []VhostPlan, _ error) {
	for _, v := range p.clone.Vhosts() {
		one := p.clone.gatherVhost(v, false)
		one.queues, one.byType, one.check = p.clone.VhostQueues(v.Name), true, p.check
		plan, err := one.plan()
		if err != nil {
			return nil, err
		}
		plans = append(plans, VhostPlan{Name: v.Name, Plan: plan, Rematch: true})
	}
	return plans, nil
}

// adoptTypes gives the queues that were declared before FeatureQueueTypes their types, and all queues the policies of
// their types. A quorum queue keeps the copies that an ha-mode policy has given it.
func (s *State) adoptTypes(index uint64, plans []VhostPlan) {
	for _, was := range largeAll(&s.queues) {
		if t := was.DeclaredType(); t.ByMajority() {
			q := was.clone()
			q.Type, q.GroupSize = t, max(declaredSize(q.EquivalenceArgs), q.permanentMemberCount())
			q.Voters = min(q.GroupSize, s.dataNodeCount(), max(q.permanentMemberCount(), 1))
			s.putQueue(q)
		}
	}
	for _, v := range plans {
		s.applyPolicyPlan(index, v.Name, v.Plan)
	}
}

// markUnknownPositions runs when FeatureRelease3 is enabled. It gives each existing shovel from a queue an UnknownPosition, so that it is not
// mistaken for a shovel that has not begun to read.
func (s *State) markUnknownPositions() {
	for _, was := range tableAll(&s.parameters) {
		var source struct {
			Queue string `json:"src-queue"`
		}
		if was.Component != "shovel" || json.Unmarshal([]byte(was.Value), &source) != nil || source.Queue == "" {
			continue
		}
		now := *was
		now.Position = new(UnknownPosition(source.Queue))
		tablePut(&s.parameters, parameterKey(&now), &now)
	}
}
