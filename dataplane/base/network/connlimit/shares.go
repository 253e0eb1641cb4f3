package connlimit

import (
	"context"
	"slices"
	"sync"
)

// Shares divides a resource, such as running requests or bytes of memory, among users so that none can take all of it. Set the limits
// before the first use. The methods may be called from any goroutine.
type Shares struct {
	// Total limits the sum over all users. Amounts within Guaranteed may exceed it.
	Total int64
	// PerUser limits the amount of one user.
	PerUser int64
	// Guaranteed is what each user may hold even when Total is used up.
	Guaranteed int64

	mu      sync.Mutex
	used    int64
	held    map[string]int64
	waiting []*waiter // oldest first
}

type waiter struct {
	user    string
	amount  int64
	granted chan struct{}
}

// TryTake takes an amount for a user if it is free now. Call release once.
func (s *Shares) TryTake(user string, amount int64) (release func(), ok bool) {
	amount = min(amount, s.PerUser)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.grant(user, amount) {
		return nil, false
	}
	return func() { s.release(user, amount) }, true
}

// Take waits until an amount is free for a user, or returns the error of ctx. An amount above PerUser counts as PerUser. Call release once.
func (s *Shares) Take(ctx context.Context, user string, amount int64) (release func(), err error) {
	amount = min(amount, s.PerUser)
	release = func() { s.release(user, amount) }
	s.mu.Lock()
	if s.grant(user, amount) {
		s.mu.Unlock()
		return release, nil
	}
	w := &waiter{user: user, amount: amount, granted: make(chan struct{})}
	s.waiting = append(s.waiting, w)
	s.mu.Unlock()
	// While the request waits, its connection may be closed in favour of a new one.
	defer AllowEviction(ctx)()
	select {
	case <-w.granted:
		return release, nil
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.Index(s.waiting, w)
	if i < 0 { // granted meanwhile
		return release, nil
	}
	s.waiting = slices.Delete(s.waiting, i, i+1)
	return nil, ctx.Err()
}

// grant books an amount if the limits allow it. mu is held.
func (s *Shares) grant(user string, amount int64) bool {
	then := s.held[user] + amount
	if then > s.Guaranteed && (then > s.PerUser || s.used+amount > s.Total) {
		return false
	}
	if s.held == nil {
		s.held = map[string]int64{}
	}
	s.held[user] = then
	s.used += amount
	return true
}

// release gives an amount back, and grants the waiting requests that now fit, oldest first.
func (s *Shares) release(user string, amount int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.used -= amount
	s.held[user] -= amount
	if s.held[user] == 0 {
		delete(s.held, user)
	}
	still := s.waiting[:0]
	for _, w := range s.waiting {
		if s.grant(w.user, w.amount) {
			close(w.granted)
		} else {
			still = append(still, w)
		}
	}
	clear(s.waiting[len(still):])
	s.waiting = still
}
