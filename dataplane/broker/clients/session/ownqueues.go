package session

import (
	"context"
	"errors"
	"math/rand/v2"
	"time"

	"warren/dataplane/broker/declare"
	"warren/metadata/state"
)

// ownQueuePause is how long a node waits before it retries a failed declaration of an exchange's internal queue. The declaration fails, for
// example, at a limit on the number of queues.
const ownQueuePause = 10 * time.Second

// ReplaceOwnQueues runs until ctx ends. It declares a new queue for each delayed or history exchange whose own queue was lost with
// its last copy. No client can declare such a queue.
func (s *Service) ReplaceOwnQueues(ctx context.Context) {
	for {
		var again <-chan time.Time
		for _, x := range s.withoutOwnQueue() {
			if err := s.replaceOwnQueue(ctx, x); err != nil && ctx.Err() == nil {
				s.cfg.Log.Warn("exchange has lost its queue, and cannot get a new one; trying again", "exchange", x.Name, "vhost", x.Vhost, "error", err)
				again = time.After(ownQueuePause)
			}
		}
		select {
		case <-s.cfg.Routes.OwnQueueGone():
		case <-again:
		case <-ctx.Done():
			return
		}
	}
}

// withoutOwnQueue lists the delayed and history exchanges of all virtual hosts that lack their own queue.
func (s *Service) withoutOwnQueue() (all []*state.Exchange) {
	s.cfg.Node.View(func(st *state.State) {
		for _, v := range st.Vhosts() {
			for _, x := range st.Exchanges(v.Name) {
				name := state.OwnQueue(x.Name, x.Type)
				if name == "" {
					continue
				}
				if _, exists := st.Queue(v.Name, name); !exists {
					all = append(all, x)
				}
			}
		}
	})
	return all
}

// replaceOwnQueue declares an empty own queue for x. It then proposes to delete that queue, which the metadata accept only if the
// exchange was deleted in the meantime.
func (s *Service) replaceOwnQueue(ctx context.Context, x *state.Exchange) error {
	of := &state.DeclareExchange{Vhost: x.Vhost, Name: x.Name, Type: x.Type, Arguments: x.Arguments}
	cmd, err := declare.HoldingQueue(of, s.cfg.Declare, rand.Uint64())
	if err != nil {
		return err
	}
	declared, err := s.cfg.Node.Propose(ctx, cmd)
	if err != nil || !declared.Created {
		return err
	}
	s.cfg.Log.Warn("exchange has lost its queue with the last copy, and has got an empty one", "exchange", x.Name, "vhost", x.Vhost)
	// Remove the new queue again if the exchange was deleted meanwhile. The metadata refuse this while the exchange exists.
	_, err = s.cfg.Node.Propose(ctx, &state.DeleteQueue{Vhost: x.Vhost, Name: cmd.Name, ID: declared.Queue})
	if errors.Is(err, state.ErrInUse) || errors.Is(err, state.ErrNotFound) {
		return nil
	}
	return err
}
