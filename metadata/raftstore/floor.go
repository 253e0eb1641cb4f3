package raftstore

import (
	"time"

	"warren/metadata/state"
)

// atFloor reports whether the metadata have reached the floor: all feature flags of the previous release are enabled, which this release
// takes for granted. Until then, an older release may still use these files, or run on other members. So the Store writes nothing that such
// a release would not understand, and grants no read leases (promises).
func (s *Store) atFloor() (reached bool) {
	s.View(func(st *state.State) { reached = st.AtFloor() })
	return reached
}

// upgradeDisk is a Subscriber that lets the disk use the formats that older releases cannot read, once the metadata have reached the floor.
func (s *Store) upgradeDisk(uint64, time.Time, []state.Change) {
	if s.atFloor() {
		s.disk.Upgrade()
	}
}
