package salvage

import (
	"context"
	"errors"
	"time"

	"warren/dataplane/backingqueue/store"
	"warren/dataplane/mirror"
	"warren/metadata/state"
	"warren/retry"
)

// Wake has GiveBack look at the sets again. It does not wait.
func (s *Salvager) Wake() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// GiveBack publishes the sets of an outdated store to the queues that have continued without them, until ctx ends
// (docs/design/recovery.md, An outdated store).
func (s *Salvager) GiveBack(ctx context.Context) {
	for backoff := (retry.Backoff{First: time.Second, Max: 5 * time.Minute}); ; {
		sets, err := s.Sets()
		for i := range sets {
			err = errors.Join(err, s.giveBack(ctx, &sets[i]))
		}
		var again <-chan time.Time
		if err != nil && ctx.Err() == nil {
			s.cfg.Log.Warn("could not give quarantined messages back to their queue; trying again", "error", err)
			again = time.After(backoff.Next())
		}
		select {
		case <-again:
		case <-s.wake:
		case <-ctx.Done():
			return
		}
	}
}

func (s *Salvager) giveBack(ctx context.Context, set *store.AsideSet) error {
	q, exists := s.queueOf(set)
	if set.Why != mirror.WhyMissed || set.Published >= set.Messages || !exists {
		return nil
	}
	_, err := s.cfg.Propose(ctx, &state.ClaimSalvage{Queue: q.ID, Node: s.cfg.Self})
	if errors.Is(err, state.ErrStale) { // another node has given the same messages back
		return nil
	} else if err != nil {
		return err
	}
	_, err = s.Publish(ctx, Request{Set: set.Name, keepsRoute: true})
	return err
}
