package broker

import (
	"warren/dataplane/link"
	"warren/metadata/detector"
	"warren/metadata/state"
)

// acceptsV1 says whether connections of an older version are taken, which anybody between the two ends can relay: as
// long as the cluster may have nodes of that version. A node that was never up may be about to join such a cluster; it
// takes no tools of them.
func (n *Node) acceptsV1(proto link.Proto) bool {
	return !n.identified.Load() && (n.data.Found() > 0 || proto != link.ProtoAdmin)
}

// followFlags ends what the node does for older ones, as soon as the cluster can have none.
func (n *Node) followFlags(s *state.State) {
	n.detector.SetFlags(detector.Flags{Links: s.FeatureEnabled(state.FeatureRelease5), Reports: s.FeatureEnabled(state.FeatureRelease6)})
	if s.FeatureEnabled(state.FeatureIdentity) {
		n.identified.Store(true)
	}
	if s.FeatureEnabled(state.FeatureEncryptedLinks) {
		n.links.RequireEncryption()
	}
	if s.FeatureEnabled(state.FeatureRelease5) {
		n.links.SeekDetours()
	}
	if s.FeatureEnabled(state.FeatureStorage) {
		n.storage.Store().Upgrade()
	}
	if s.FeatureEnabled(state.FeatureRelease6) {
		n.storage.Store().UsePacks()
	}
	if s.FeatureEnabled(state.FeatureRelease8) {
		n.storage.Store().IndexPriorities()
	}
}
