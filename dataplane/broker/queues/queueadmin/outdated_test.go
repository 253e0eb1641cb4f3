package queueadmin

import (
	"errors"
	"testing"
	"testing/synctest"

	"warren/metadata/state"
)

func TestOutdatedPlanIsMadeAgainUntilThePoliciesRest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, _ := newMasters(t)
		attempts := 0
		err := m.RepeatWhileOutdated(t.Context(), func() error {
			if attempts++; attempts < 100 {
				return &state.Error{Code: state.CodeInUse}
			}
			return nil
		})
		if err != nil || attempts != 100 {
			t.Errorf("after %d attempts: %v", attempts, err)
		}
		err = m.RepeatWhileOutdated(t.Context(), func() error { return &state.Error{Code: state.CodeInUse} })
		if !errors.Is(err, errKeepsChanging) || errors.Is(err, state.ErrInUse) {
			t.Errorf("while the policies never rest: %v", err)
		}
	})
}
