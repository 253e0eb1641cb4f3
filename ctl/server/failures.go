package server

import (
	"context"
	"sync"
	"time"

	"warren/dataplane/base/network/connlimit"
	"warren/metadata/base/retry"
)

// loginThrottle slows down the guessing of passwords. After undelayedFailures failed logins from one address, the answer to each further failure is
// delayed.
type loginThrottle struct {
	mu     sync.Mutex
	recent map[string]*attempts // by client address
}

type attempts struct {
	count int
	last  time.Time
}

const (
	undelayedFailures   = 10          // failures from one address before answers are delayed
	failureMemory       = time.Minute // time without a failure after which the count restarts
	failureDelay        = time.Second
	maxTrackedAddresses = 10_000
)

func newLoginThrottle() *loginThrottle { return &loginThrottle{recent: map[string]*attempts{}} }

// wait records a failed login, and sleeps if the address has failed too often.
func (f *loginThrottle) wait(ctx context.Context, address string) {
	if !f.count(address, time.Now()) {
		return
	}
	// While it sleeps, the connection may be closed to make room for another client.
	defer connlimit.AllowEviction(ctx)()
	retry.Sleep(ctx, failureDelay)
}

// count records a failed login, and reports whether its answer is to be delayed.
func (f *loginThrottle) count(address string, now time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.recent) >= maxTrackedAddresses {
		for a, old := range f.recent {
			if now.Sub(old.last) > failureMemory {
				delete(f.recent, a)
			}
		}
	}
	a := f.recent[address]
	if a == nil || now.Sub(a.last) > failureMemory {
		a = &attempts{}
		if len(f.recent) < maxTrackedAddresses {
			f.recent[address] = a
		}
	}
	a.count++
	a.last = now
	return a.count > undelayedFailures
}
