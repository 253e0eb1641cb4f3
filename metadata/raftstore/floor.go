package raftstore

import (
	"time"

	"warren/metadata/state"
)

// atFloor reports whether the metadata have reached the floor, the set of feature flags that this release takes for granted. Until then,
// the Store writes nothing that the older release of its files would not understand, and grants no read leases (promises).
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
