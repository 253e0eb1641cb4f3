package queueadmin

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// An alteration or an undeletion is planned against the policies of its virtual host. The metadata refuse the plan as outdated if any of
// those policies changes before the commit, so the plan has to be made again.

const (
	// replanPatience is for how long outdated plans are made again.
	replanPatience = 30 * time.Second
	// replanPause is the longest pause between two plans. The pauses are random, so that the plans do not keep step with a script.
	replanPause = 20 * time.Millisecond
)

// errKeepsChanging is the error after replanPatience.
var errKeepsChanging = errors.New("the queue or the policies of its virtual host keep changing; try again when those changes have ended")

// RepeatWhileOutdated calls attempt, which makes a plan and may propose it, until the metadata no longer refuse the plan as outdated
// (state.ErrInUse). It returns the error of the last attempt, or one that names the cause if it gives up.
func (m *Masters) RepeatWhileOutdated(ctx context.Context, attempt func() error) error {
	deadline := time.Now().Add(replanPatience)
	for {
		if err := attempt(); !errors.Is(err, state.ErrInUse) {
			return err
		}
		if time.Now().After(deadline) || !retry.Sleep(ctx, rand.N(replanPause)) {
			return errKeepsChanging
		}
		if err := m.metadata.CatchUp(ctx); err != nil {
			return err
		}
	}
}
