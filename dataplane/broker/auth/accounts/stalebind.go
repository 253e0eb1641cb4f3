package accounts

import (
	"errors"
	"sync"
	"time"
)

// staleBindError means that the LDAP directory now rejects the password that it accepted at login. The directory does not distinguish a
// changed password from a deleted or locked user, so the error does not count as the refusal of a permission.
type staleBindError struct {
	error
	since time.Time // the first refusal; the grace period counts from it
}

func (e *staleBindError) Unwrap() error { return e.error }

// staleBind remembers that a login's password was rejected, so that the bind is retried only rarely. Directories lock accounts after
// repeated failures.
type staleBind struct {
	mu          sync.Mutex
	last        *staleBindError // nil: the password works
	triedBefore time.Time       // when the last bind was refused
}

// recent returns the last refusal while it is too early for another bind.
func (b *staleBind) recent() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.last == nil || time.Since(b.triedBefore) >= refusedBindPause {
		return nil
	}
	return b.last
}

func (b *staleBind) accepted() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.last = nil
}

// refused records a failed bind, and returns it as a *staleBindError. err may be the error that recent has returned.
func (b *staleBind) refused(err error) error {
	if errors.As(err, new(*staleBindError)) {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.triedBefore = time.Now()
	if b.last == nil {
		b.last = &staleBindError{error: err, since: b.triedBefore}
	}
	return b.last
}
