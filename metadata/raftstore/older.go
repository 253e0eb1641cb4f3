package raftstore

import (
	"time"

	"warren/metadata/state"
)

// promising says whether every node that may become leader keeps the promises of its predecessor.
func (s *Store) promising() (enabled bool) {
	s.View(func(st *state.State) { enabled = st.FeatureEnabled(state.FeatureRelease3) })
	return enabled
}

// learnCluster follows the state, for a node that was let in by one of an earlier version, or was of one itself.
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

// upgradeDisk is a Subscriber.
func (s *Store) upgradeDisk(uint64, time.Time, []state.Change) {
	s.View(func(st *state.State) {
		if st.FeatureEnabled(state.FeatureRelease6) {
			s.disk.Upgrade()
		}
	})
}
