package accounts

import (
	"errors"
	"sync"
	"time"
)

// staleBindError says that the directory has turned down the password that it accepted at the login. It does not tell
// a changed password from a deleted or locked user, so this is no answer about a permission.
type staleBindError struct {
	error
	since time.Time // the first refusal; the grace period counts from it
}

func (e *staleBindError) Unwrap() error { return e.error }

// staleBind remembers that a login's password was turned down, so that it is sent seldom: directories lock accounts.
type staleBind struct {
	mu    sync.Mutex
	last  *staleBindError // nil: the password works
	tried time.Time
}

// recent returns the last refusal while it is too early for another bind.
func (b *staleBind) recent() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.last == nil || time.Since(b.tried) >= refusedBindPause {
		return nil
	}
	return b.last
}

func (b *staleBind) accepted() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.last = nil
}

// refused takes the error of a bind, which may be the one that recent has returned.
func (b *staleBind) refused(err error) error {
	if errors.As(err, new(*staleBindError)) {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.tried = time.Now()
	if b.last == nil {
		b.last = &staleBindError{error: err, since: b.tried}
	}
	return b.last
}
