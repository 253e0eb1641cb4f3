package server

import (
	"context"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// leastSampledBacklog is the number of ready messages from which a backlog that does not shrink is searched for a dominant header.
const leastSampledBacklog = 1000

// addGroups adds what the master knows about a queue's keys. The keys stay unknown if the master does not answer in time.
func (a replicaAdmin) addGroups(ctx context.Context, ring *admin.RingInfo, q *state.Queue, f info.Figures) {
	ring.Groups = f.Groups
	ring.GroupBy, _ = q.Effective.String(policy.GroupBy)
	stagnates := ring.Backlog != nil && ring.Backlog.Cause == admin.BacklogBusy && f.MessagesReady >= leastSampledBacklog
	if f.Groups == nil && (!stagnates || !declare.MayHaveGroups(q)) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, namesTimeout)
	defer cancel()
	report, err := a.n.Masters.Keys(ctx, q)
	if err != nil {
		return
	}
	groups := report.Longest
	if report.LongestBlocked != nil {
		groups = append(slices.Clone(groups), *report.LongestBlocked)
	}
	isHeld := func(g info.Group) bool { return g.Blocker != nil && g.Blocker.ConsumerTag != "" }
	if slices.ContainsFunc(groups, isHeld) {
		clients := a.consumingClients(ctx, q.Vhost)
		for _, g := range groups {
			if isHeld(g) {
				g.Blocker.Connection = clients[g.Blocker.Channel].Name
			}
		}
	}
	ring.Keys = &report
}
