// Package floor decides what a starting node does about members of older releases, and about metadata that are below the floor, which means
// that they lack a feature flag of the previous release. The node either converts the cluster by enabling those flags, or tells the
// operator which step is missing (docs/design/upgrades.md, The floor).
package floor

import (
	"fmt"
	"strings"

	"warren/metadata/state"
)

// Release is the release that a member runs, as far as this node can tell.
type Release uint8

const (
	// Unknown is a member that does not answer.
	Unknown Release = iota
	// TooOld is a release before state.FloorRelease.
	TooOld
	// Previous is state.FloorRelease.
	Previous
	// Current is this release, or a later one.
	Current
)

// Member is a member of the cluster.
type Member struct {
	Name    string
	Voter   bool
	Release Release
	// BlocksFlags is set if the member was last up with a release before state.FloorRelease. An operator cannot enable the flags then.
	BlocksFlags bool
}

// Members are all members of the cluster, this node among them.
type Members []Member

// Running returns the names of the members that run a release.
func (all Members) Running(r Release) (names []string) {
	for _, m := range all {
		if m.Release == r {
			names = append(names, m.Name)
		}
	}
	return names
}

// MayConvert reports whether the leader may enable the floor's flags without an operator. That is so if a majority of the voters runs this
// release and no older member is heard, which shows that the operator has stopped the whole cluster to upgrade it.
func (all Members) MayConvert() bool {
	voters, current := 0, 0
	for _, m := range all {
		if m.Release == TooOld || m.Release == Previous {
			return false
		}
		if m.Voter {
			voters++
		}
		if m.Voter && m.Release == Current {
			current++
		}
	}
	return current > voters/2
}

const stopAll = "stop all nodes, and start them with this release"

// MissingStep tells the operator what a starting node waits for. below says that the metadata are known to be below the floor. The result is empty if
// the node waits for no step of an upgrade.
func (all Members) MissingStep(below bool) string {
	if old := all.Running(TooOld); len(old) > 0 {
		return fmt.Sprintf("a release before %s runs on %s: upgrade all nodes to %[1]s first and enable its feature flags, or %[3]s",
			state.FloorRelease, strings.Join(old, ", "), stopAll)
	}
	previous := all.Running(Previous)
	if !below || len(previous) == 0 {
		return ""
	}
	var blocking []string
	for _, m := range all {
		if m.BlocksFlags {
			blocking = append(blocking, m.Name)
		}
	}
	first := ""
	if len(blocking) > 0 {
		first = fmt.Sprintf("start %s with release %s, then ", strings.Join(blocking, ", "), state.FloorRelease)
	}
	return fmt.Sprintf("feature flags of release %s are disabled: %srun 'rabbitmqctl -n %s enable_feature_flag all', or %s",
		state.FloorRelease, first, previous[0], stopAll)
}
