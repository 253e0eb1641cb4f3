package raftstore

import (
	"time"

	"warren/metadata/state"
)

// promising reports whether the leader may give promises. It may once the feature flag shows that every possible successor keeps them.
func (s *Store) promising() (enabled bool) {
	s.View(func(st *state.State) { enabled = st.FeatureEnabled(state.FeatureRelease3) })
	return enabled
}

// learnCluster is a Subscriber that stores the cluster's id from the state. A node lacks the id if it was admitted by an earlier version, or ran
// such a version itself.
func (s *Store) learnCluster(uint64, time.Time, []state.Change) {
	id := ""
	s.View(func(st *state.State) { id = st.ClusterID() })
	if id == "" || id == s.cluster.get() {
		return
	}
	s.wg.Go(func() {
		if err := s.setCluster(id); err != nil {
			s.log.Error("could not store the cluster's ID, trying again at the next change", "error", err)
		}
	})
}

// upgradeDisk is a Subscriber that lets the disk use the formats of version 0.6 once their feature flag is enabled.
func (s *Store) upgradeDisk(uint64, time.Time, []state.Change) {
	s.View(func(st *state.State) {
		if st.FeatureEnabled(state.FeatureRelease6) {
			s.disk.Upgrade()
		}
	})
}
