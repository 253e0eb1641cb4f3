package startup

import (
	"log/slog"
	"slices"
	"strings"

	"warren/metadata/state"
)

// This file is the part of check-config that follows the changelog's section "Check before you upgrade".

// warnOfMissingFlags logs the disabled feature flags of the previous release, without which this release serves no clients. stored is nil
// if the node has no metadata.
func warnOfMissingFlags(log *slog.Logger, stored *state.State) {
	if stored == nil || stored.AtFloor() {
		return
	}
	disabled := slices.DeleteFunc(state.FloorFeatures(), stored.FeatureEnabled)
	log.Warn("check before you upgrade: this release needs feature flags that are disabled: "+strings.Join(disabled, ", "),
		"remedy", "run rabbitmqctl enable_feature_flag all while the cluster runs "+state.FloorRelease+", or upgrade with all nodes stopped")
}
