package node

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"time"

	"warren/metadata/policy"
	"warren/metadata/state"
)

// reportPatterns waits for the metadata, and logs the patterns of an older version that mean something else in PCRE.
func (a *adapter) reportPatterns(ctx context.Context) {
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
					log.Warn("a stored pattern means something else in PCRE; check it, and set it again to apply it to existing queues",
						"vhost", v.Name, "of", owner, "pattern", pattern, "reason", change)
				}
			}
		}
	}
}
