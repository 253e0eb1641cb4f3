package session

import (
	"context"
	"maps"
	"slices"

	"warren/dataplane/door"
)

// waitingCall is an operation on a queue that may wait for its master, for the length of a failover.
type waitingCall struct {
	queue   string
	allowed func(queue string) error
	cancel  context.CancelCauseFunc
	over    chan struct{}
}

// whileAllowed returns a context that ends when the user loses a permission on a queue, with the refusal as its cause. A call that
// kept waiting through a failover would reach the next master, and could take or destroy messages that were published after the
// permission had ended. The caller checks the permission after this call, and calls done when the operation is over.
func (s *Session) whileAllowed(ctx context.Context, queue string, allowed func(string) error) (_ context.Context, done func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	call := &waitingCall{queue: queue, allowed: allowed, cancel: cancel, over: make(chan struct{})}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.waiting == nil {
		s.waiting = map[*waitingCall]bool{}
	}
	s.waiting[call] = true
	return ctx, func() {
		s.mu.Lock()
		delete(s.waiting, call)
		s.mu.Unlock()
		cancel(nil)
		close(call.over)
	}
}

// checkWaiting gives up the operations on the selected queues that the user may no longer do, and waits until they are over.
func (s *Session) checkWaiting(of func(queue string) bool) {
	s.mu.Lock()
	calls := slices.Collect(maps.Keys(s.waiting))
	s.mu.Unlock()
	for _, call := range calls {
		if !of(call.queue) {
			continue
		}
		if err := call.allowed(call.queue); err != nil {
			call.cancel(err)
			<-call.over
		}
	}
}

// refusalOr returns the refusal that has ended a context of whileAllowed, in place of the error that followed from it.
func refusalOr(ctx context.Context, err error) error {
	if refusal, refused := context.Cause(ctx).(*door.Error); refused && err != nil {
		return refusal
	}
	return err
}
