package messageadmin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/door"
	"warren/dataplane/queue/selection"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// This file searches and forgets removed messages with the user's permissions. Package shelves does the work.

// guard implements shelves.Guard for the queues of one virtual host.
type guard struct {
	s     *Service
	vhost string
	// timeout is how long to wait for a master, and waits is told why.
	timeout time.Duration
	waits   func(why string)
}

// mayReadEarlier reports whether a user may see what deleted queues have removed. Another tenant may have owned such a queue.
func mayReadEarlier(p *rights.Principal) bool { return p == nil || p.Has(rights.Administrator) }

// MayRead implements shelves.Guard.
func (g guard) MayRead(ctx context.Context, name string, isEarlier bool) error {
	p, err := authoriseRead(ctx, g.vhost, name)
	if err != nil || p == nil {
		return err
	}
	q, missing := g.s.queue(g.vhost, name)
	switch {
	case isEarlier && !mayReadEarlier(p):
		return door.Errorf(door.NotFound, "no queue '%s' in vhost '%s'", name, g.vhost)
	case !isEarlier && missing == nil:
		return refuseIfExclusive(q, p)
	}
	return nil
}

// StillHeld implements shelves.Guard.
func (g guard) StillHeld(ctx context.Context, q *state.Queue, epoch uint64, seqs []uint64) (held []uint64, _ error) {
	// A queue usually holds no message at all between the removed ones, which is cheap to find out.
	step := selection.Step{
		Queue: q.ID, Detail: selection.Positions, Select: selection.Selection{After: seqs[0] - 1, Before: seqs[len(seqs)-1] + 1, Limit: 1},
	}
	found, err := g.s.step(ctx, q, &step, g.timeout, g.waits)
	if err != nil || len(found.Hits) == 0 {
		return nil, err
	}
	step.Select = selection.Selection{IDs: make([]selection.ID, len(seqs))}
	for i, seq := range seqs {
		step.Select.IDs[i] = selection.ID{Queue: q.ID, Epoch: epoch, Seq: seq}
	}
	for found.Done = false; !found.Done && err == nil; {
		found, err = g.s.step(ctx, q, &step, g.timeout, g.waits)
		for _, hit := range found.Hits {
			held = append(held, hit.Seq)
		}
	}
	return held, err
}

// openRemoved returns the guard of a search through the removed messages of a queue or, without a name, of a virtual host. It refuses a
// user who could find nothing there.
func (s *Service) openRemoved(ctx context.Context, vhost, name string) (guard, error) {
	g := guard{s: s, vhost: vhost, timeout: searchWait, waits: func(string) {}}
	_, err := authoriseVHost(ctx, vhost)
	if err == nil && name != "" {
		_, missing := s.queue(vhost, name)
		err = g.MayRead(ctx, name, missing != nil)
	}
	if err != nil {
		return g, err
	}
	return g, s.refuseIfAway(vhost)
}

// passing marks the errors of package shelves that are no refusals as ErrUnavailable.
func passing(err error) error {
	if err == nil || errors.As(err, new(*door.Error)) || errors.Is(err, ErrUnavailable) {
		return err
	}
	return fmt.Errorf("%w; %w", err, ErrUnavailable)
}

// searchRemoved does one step of a search through removed messages.
func (s *Service) searchRemoved(ctx context.Context, r selection.Search) (none selection.StepResult, _ error) {
	g, err := s.openRemoved(ctx, r.VHost, r.Queue)
	if err != nil {
		return none, err
	}
	search, err := s.cfg.Shelves.Search(ctx, r, g)
	if err != nil {
		return none, passing(err)
	}
	found, _, err := search.Next(ctx, r.Select.Limit)
	return found, passing(err)
}

// Kept says what is kept of the messages that an operator has purged or deleted from a queue within the last age. Only command-line tools
// may use it.
func (s *Service) Kept(
	ctx context.Context, vhost, name string, cause backingqueue.Cause, age time.Duration, messages uint64,
) (kept selection.Kept, _ error) {
	q, err := s.queue(vhost, name)
	if err != nil {
		return selection.Kept{}, err
	}
	if messages > 0 {
		kept = s.cfg.Shelves.Kept(ctx, q, cause, age)
	}
	kept.MissingOn = s.cfg.Shelves.MissingOf(q, age)
	return kept, nil
}

// Forget erases the messages that a queue has removed so far. For a tool or an administrator, that includes the earlier queues of the name.
func (s *Service) Forget(ctx context.Context, r selection.Forget, by Operator) (out selection.Forgotten, _ error) {
	p, err := authorise(ctx, r.VHost, r.Queue, rights.Configure)
	if err != nil {
		return out, err
	}
	scope := state.ErasureScope{Vhost: r.VHost}
	q, missing := s.queue(r.VHost, r.Queue)
	if missing == nil {
		scope.Queue, err = q.ID, refuseIfExclusive(q, p)
	}
	if mayReadEarlier(p) && !r.Implied {
		scope.Name = r.Queue
	}
	switch {
	case err != nil:
		return out, err
	case scope.IsWholeVhost():
		return out, missing
	case r.Implied && !s.cfg.Shelves.IsEnabled():
		return out, nil
	}
	if err := s.cfg.Shelves.RefuseIfDisabled(); err != nil {
		return out, err
	}
	if out.Absent, err = s.cfg.Shelves.Forget(ctx, scope, 0); err != nil {
		return out, passing(err)
	}
	s.cfg.Log.Info("removed messages are forgotten", "queue", r.Queue, "vhost", r.VHost, "by", by.Name)
	by.Record(fmt.Sprintf("the removed messages of queue '%s' were erased by %s", r.Queue, by.Name))
	return out, nil
}

// ForgetVHost erases what all queues of a destroyed virtual host have removed up to a time, or so far if that is 0. The metadata have done
// so for the queues that were destroyed with it, but do not know those that had left no tombstone. Nothing is erased while another virtual
// host of that name can be undeleted from that time. The caller checks the rights.
func (s *Service) ForgetVHost(ctx context.Context, vhost string, until clock.Even) error {
	spared := !s.cfg.Shelves.IsEnabled()
	s.cfg.View(func(st *state.State) {
		for _, t := range st.Tombstones() {
			spared = spared || t.Vhost == vhost && (until == 0 || t.Deletion.At <= until)
		}
	})
	if spared {
		return nil
	}
	_, err := s.cfg.Shelves.Forget(ctx, state.ErasureScope{Vhost: vhost}, until)
	return passing(err)
}
