package startup

import (
	"log/slog"
	"slices"
	"strings"
	"testing"

	"warren/metadata/state"
)

func TestDisabledFlagsOfThePreviousReleaseAreNamed(t *testing.T) {
	warningWith := func(features []string) string {
		data, err := state.Encode(&state.InitCluster{ID: "id", Features: features}, state.Request{})
		if err != nil {
			t.Fatal(err)
		}
		stored := state.New()
		if result, _ := stored.Apply(1, data); result.Err != nil {
			t.Fatal(result.Err)
		}
		var out strings.Builder
		warnOfMissingFlags(slog.New(slog.NewTextHandler(&out, nil)), stored)
		return out.String()
	}
	if got := warningWith(state.FloorFeatures()); got != "" {
		t.Errorf("a cluster with all flags of the previous release gets %s", got)
	}
	older := slices.DeleteFunc(state.FloorFeatures(), func(name string) bool { return name == state.FloorFeature })
	if got := warningWith(older); !strings.Contains(got, "disabled: "+state.FloorFeature+`"`) {
		t.Errorf("a cluster without the last flag gets %q", got)
	}
}
