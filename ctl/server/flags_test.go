package server

import (
	"cmp"
	"slices"
	"testing"

	"warren/integration/repository/recorded"
	"warren/metadata/state"
)

// list_feature_flags explains every flag, and the manual those above the floor.
func TestGeneratedFlags(t *testing.T) {
	flags := ownFlags()
	names := state.SupportedFeatures()
	slices.SortStableFunc(names, func(a, b string) int { return cmp.Compare(flags[b].since, flags[a].since) })
	table := recorded.Header("flag", "since", "what it enables")
	for _, name := range names {
		flag, known := flags[name]
		if !known {
			t.Errorf("ownFlags does not explain %s", name)
		}
		if !slices.Contains(state.FloorFeatures(), name) {
			table += recorded.Row("`"+name+"`", flag.since, flag.text)
		}
	}
	recorded.Section(t, "../../docs/reference/feature-flags.md", "feature flags", table)
}
