package standby

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"warren/ctl/backup"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// alarmTimeout is how long a resource alarm of the target cluster may stall a planned switch. Both sites are sealed against clients during
// the switch, so nobody is served, and no consumer can end the alarm.
const alarmTimeout = 30 * time.Second

var errBlocked = errors.New("the switch cannot be finished")

// watchAlarms calls stop if the restore has made no progress for alarmTimeout while the target has an alarm. It wraps the
// meter's Progress to see progress, and watches until end is called.
func (p *promotion) watchAlarms(ctx context.Context, meter *backup.Meter, stop func(error)) (end func()) {
	var advanced atomic.Bool
	show := meter.Progress
	meter.Progress = func(done, total uint64) {
		advanced.Store(true)
		if show != nil {
			show(done, total)
		}
	}
	var watching sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	watching.Go(func() {
		for since := time.Now(); retry.Sleep(ctx, noticeAfter); {
			alarms, _ := p.alarms(ctx) // the restore itself reports a target that does not answer
			if advanced.Swap(false) || len(alarms) == 0 {
				since = time.Now()
			} else if time.Since(since) >= alarmTimeout {
				stop(fmt.Errorf("%w: %s", errBlocked, lines(alarms)))
			}
		}
	})
	return func() { cancel(); watching.Wait() }
}

// abandonSwitch abandons a planned switch during the restore, and unseals the primary. The target has some of the messages, and so
// stays sealed.
func (p *promotion) abandonSwitch(ctx context.Context, cause error) error {
	if err := swapSeal(ctx, p.primary, p.seal(state.SealLeaving), state.Seal{}); err != nil {
		return errors.Join(cause, fmt.Errorf("unseal the primary: %w", err))
	}
	p.Takeover = nil
	return errors.Join(refuse("%v\nIt is given up, and the primary serves. Empty the new cluster and give it more room before you try again", cause), p.save())
}
