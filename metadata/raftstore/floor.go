package raftstore

import (
	"time"

	"warren/metadata/state"
)

// atFloor reports whether the metadata have reached the floor. Until then, the Store writes and promises nothing that the release which has
// written its files would not understand.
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
