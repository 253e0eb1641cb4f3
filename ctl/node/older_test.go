package node

import (
	"log/slog"
	"strings"
	"testing"

	"warren/metadata/state"
)

func TestChangedPatternsAreLoggedUntilTheFlagIsEnabled(t *testing.T) {
	for _, enabled := range []bool{false, true} {
		init := &state.InitCluster{ID: "id", Name: "test", User: "guest"}
		if enabled {
			init.Features = []string{state.FeaturePatterns}
		}
		permission := &state.SetPermission{
			Permission: state.Permission{User: "guest", Vhost: "/", Configure: "^a", Read: "^[^[:digit:]]+$"},
		}
		s := state.New()
		for i, cmd := range []state.Command{init, permission} {
			data, err := state.Encode(cmd, state.Request{})
			if r, _ := s.Apply(uint64(i+1), data); err != nil || r.Refusal() != nil {
				t.Fatal(err, r.Refusal())
			}
		}
		var log strings.Builder
		logChangedPatterns(t.Context(), func(f func(*state.State)) { f(s) }, slog.New(slog.NewTextHandler(&log, nil)))
		logged := strings.Count(log.String(), "\n") == 1 &&
			strings.Contains(log.String(), `of="permissions of user 'guest'" pattern=^[^[:digit:]]+$`)
		if enabled && log.Len() > 0 || !enabled && !logged {
			t.Errorf("flag enabled: %v; log: %s", enabled, &log)
		}
		if got := state.FeaturesOf(permission); len(got) != 1 || got[0] != state.FeaturePatterns {
			t.Errorf("the permission needs the flags %v, want %s", got, state.FeaturePatterns)
		}
	}
}
