package messageadmin

import (
	"warren/dataplane/door"
	"warren/metadata/state"
)

// A cluster is sealed during a switch to its standby. The standby takes over from a cut (a snapshot of all queues), and never learns of a
// later change. So a sealed cluster changes no message, and the cut waits for the changes that have begun.

func (s *Service) refuseIfSealed() (err error) {
	s.cfg.View(func(st *state.State) {
		if st.Seal().IsSet() {
			err = door.Errorf(door.PreconditionFailed, "%v", door.ErrSealed)
		}
	})
	return err
}

// changeUnlessSealed runs f unless the cluster is sealed.
func (s *Service) changeUnlessSealed(f func() error) error {
	s.changesInProgress.Add(1) // before the check, so that f cannot run after somebody has seen the seal and then Idle
	defer s.changesInProgress.Add(-1)
	if err := s.refuseIfSealed(); err != nil {
		return err
	}
	return f()
}

// Idle reports whether no batch of a move, a deletion, a replay or an import is under way.
func (s *Service) Idle() bool { return s.changesInProgress.Load() == 0 }
