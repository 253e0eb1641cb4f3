package server

import (
	"context"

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
	if g := report.LongestBlocked; g != nil && g.Blocker != nil && g.Blocker.ConsumerTag != "" {
		g.Blocker.Connection = a.consumingClients(ctx, q.Vhost)[g.Blocker.Channel].Name
	}
	ring.Keys = &report
}
