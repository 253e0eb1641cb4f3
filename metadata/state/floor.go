package state

import "slices"

// The floor is the set of feature flags of the previous release (upgrades.md, The floor). All code outside this package takes these flags
// for granted, and so needs no branches for older releases. That is safe because no node comes up before the flags are enabled.
const (
	// FloorRelease is the oldest release that may share a cluster with this one.
	FloorRelease = "0.8.0"
	// FloorFeature is the flag by which a node shows that it runs FloorRelease or a later one.
	FloorFeature = FeatureRelease8
)

const numRaiseFloor = 73

// floorFeatures are all supported flags except that of the one release after FloorRelease.
var floorFeatures = slices.DeleteFunc(SupportedFeatures(), func(name string) bool { return name == FeatureRelease9 })

// FloorFeatures returns the flags of FloorRelease, sorted.
func FloorFeatures() []string { return slices.Clone(floorFeatures) }

// AtFloor reports whether all flags of the floor are enabled. No node comes up before they are.
func (s *State) AtFloor() bool { return SupportsFloor(s.features) }

// SupportsFloor reports whether a node with these flags supports all flags of the floor.
func SupportsFloor(features []string) bool {
	return !slices.ContainsFunc(floorFeatures, func(name string) bool { return !slices.Contains(features, name) })
}

// RaiseFloor converts a stopped cluster of an older release. It has the effect of EnableFeature, but does not check which flags the nodes
// last announced, because a lost host would otherwise block the conversion for good. A repeated RaiseFloor changes nothing.
type RaiseFloor struct {
	// Names are the flags of the floor. They are in the command so that it keeps its meaning when a later release has a higher floor.
	Names []string `msgpack:"n"`
	// Vhosts is filled in by a Preparation, as for EnableFeature.
	Vhosts []VhostPlan `msgpack:"v,omitempty"`
}

func (*RaiseFloor) number() uint16 { return numRaiseFloor }

func (s *State) raiseFloor(index uint64, c *RaiseFloor) Result {
	if !slices.ContainsFunc(c.Names, func(name string) bool { return !s.FeatureEnabled(name) }) {
		return Result{}
	}
	return s.enableAndConvert(index, c.Names, c.Vhosts)
}
