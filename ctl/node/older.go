package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/broker/bridge"
	"warren/metadata/parameter"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// What a node does until the feature flags of later releases are enabled.

// reportPatterns waits for the metadata, and logs the patterns of an older version that mean something else in PCRE.
func (a *application) reportPatterns(ctx context.Context) {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for !a.n.CaughtUp() {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
	logChangedPatterns(ctx, a.n.View, a.cfg.Log.With("node", a.cfg.Node))
}

// logChangedPatterns is silent once the feature flag is enabled: from then on, patterns are set with PCRE in mind.
func logChangedPatterns(ctx context.Context, view func(func(*state.State)), log *slog.Logger) {
	var vhosts []*state.Vhost
	view(func(s *state.State) {
		if !s.FeatureEnabled(state.FeaturePatterns) {
			vhosts = s.Vhosts()
		}
	})
	for _, v := range vhosts {
		var stored state.StoredPatterns
		view(func(s *state.State) { stored = s.StoredPatterns(v.Name) })
		for _, owner := range slices.Sorted(maps.Keys(stored.ByOwner)) {
			for _, pattern := range slices.Compact(stored.ByOwner[owner]) {
				if ctx.Err() != nil {
					return
				}
				if change := policy.DialectChange(pattern, stored.Names); change != "" {
					log.Warn("a stored pattern means something else in PCRE; check it, and set it again to "+
						"apply it to existing queues",
						"vhost", v.Name, "of", owner, "pattern", pattern, "reason", change)
				}
			}
		}
	}
}

// mayRename refuses a new name for the cluster while it would strand messages. Without the feature flag nothing records
// the old name, so only the job that runs now would know the queue that it has at another broker.
func (a parameterAdmin) mayRename(ctx context.Context, name string) error {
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
	var stuck string
	reports := a.prober.Gather(ctx, a.prober.Members(), admin.ReportStatus, admin.ReportShovels, admin.ReportFederation)
	for _, report := range reports {
		if report.Status.State == "paused" { // other nodes may run its jobs by now
			continue
		}
		for _, s := range report.Shovels {
			if s.State != bridge.Running && slices.Contains(fromExchange,
				admin.QueueName{VHost: s.VHost, Name: s.Name}) {
				stuck = fmt.Sprintf("shovel '%s' in vhost '%s'", s.Name, s.VHost)
			}
		}
		for _, l := range report.Links {
			if l.Exchange != "" && l.Status != bridge.Running {
				stuck = cmp.Or(stuck, fmt.Sprintf("the federation link of exchange '%s' in vhost '%s'", l.Exchange,
					l.VHost))
			}
		}
	}
	if stuck == "" {
		return nil
	}
	return admin.Errorf(admin.CodeRefused, "%s moves no messages at present, and those that wait for "+
		"it could be left behind "+
		"in a queue with the cluster's old name. Enable the feature flag %s first, or wait until it runs", stuck,
		state.FeatureRelease3)
}

func readsRemoteExchange(value string) bool {
	s, err := parameter.ParseShovel(value)
	return err == nil && s.Source.Exchange != nil && slices.ContainsFunc(s.Source.URIs, func(u parameter.URI) bool {
		return !u.Local
	})
}

// markDeparting does nothing without the feature flag, and for a node that is up or gone.
func (a forecaster) markDeparting(ctx context.Context, node string, on bool) error {
	enabled := false
	a.n.View(func(s *state.State) { enabled = s.FeatureEnabled(state.FeatureRelease3) })
	if !enabled {
		return nil
	}
	_, err := a.n.Propose(ctx, &state.MarkDeparting{Node: node, On: on})
	if errors.Is(err, state.ErrNotFound) || errors.Is(err, state.ErrInUse) {
		return nil
	}
	return refusal(err)
}
