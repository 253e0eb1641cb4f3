package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/broker/bridge"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// mayRename refuses a new name for the cluster while it would strand messages. Without the feature flag nothing records
// the old name, so only the job that runs now would know the queue that it has at another broker.
func (a *adapter) mayRename(ctx context.Context, name string) error {
	var safe bool
	var fromExchange []admin.QueueName
	a.n.View(func(s *state.State) {
		safe = s.FeatureEnabled(state.FeatureRelease3) || s.ClusterName() == name
		for _, p := range s.AllParameters() {
			if p.Component == parameter.ComponentShovel && readsRemoteExchange(p.Value) {
				fromExchange = append(fromExchange, admin.QueueName{VHost: p.Vhost, Name: p.Name})
			}
		}
	})
	if safe {
		return nil
	}
	cluster, err := a.clusterStatus(ctx, admin.None{})
	if err != nil {
		return err
	}
	var stuck string
	for _, report := range a.reports(ctx, cluster.Nodes) {
		for _, s := range report.Shovels {
			if s.State != bridge.Running && slices.Contains(fromExchange, admin.QueueName{VHost: s.VHost, Name: s.Name}) {
				stuck = fmt.Sprintf("shovel '%s' in vhost '%s'", s.Name, s.VHost)
			}
		}
		for _, l := range report.Links {
			if l.Exchange != "" && l.Status != bridge.Running {
				stuck = cmp.Or(stuck, fmt.Sprintf("the federation link of exchange '%s' in vhost '%s'", l.Exchange, l.VHost))
			}
		}
	}
	if stuck == "" {
		return nil
	}
	return admin.Errorf(admin.CodeRefused, "%s moves no messages at present, and those that wait for it could be left behind "+
		"in a queue with the cluster's old name. Enable the feature flag %s first, or wait until it runs", stuck, state.FeatureRelease3)
}

func readsRemoteExchange(value string) bool {
	s, err := parameter.ParseShovel(value)
	return err == nil && s.Source.Exchange != nil && slices.ContainsFunc(s.Source.URIs, func(u parameter.URI) bool { return !u.Local })
}
