package management

import (
	"context"
	"net/http"
	"time"
)

const (
	// refreshTimeout is how long a read-only request waits for the metadata leader to confirm the users' rights.
	refreshTimeout = 500 * time.Millisecond
	// leaderRetryDelay is how long read-only requests skip that wait after it has timed out.
	leaderRetryDelay = 3 * time.Second
)

func (r *request) onlyReads() bool { return r.Method == http.MethodGet || r.Method == http.MethodHead }

// needsLeader reports whether the request changes something or reads a secret.
func (r *request) needsLeader() bool { return !r.onlyReads() || r.right&secret != 0 }

// refreshRights catches up with the metadata leader, so that a node that was stalled does not honour deleted users or revoked rights. A
// request that reads only non-secret data proceeds even without a leader, since operators need such data most during an outage.
func (r *request) refreshRights() error {
	if r.needsLeader() {
		return r.api.node.RefreshRights(r.Context())
	}
	if missed := r.api.lastLeaderTimeout.Load(); missed != nil && time.Since(*missed) < leaderRetryDelay {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), refreshTimeout)
	defer cancel()
	if r.api.node.RefreshRights(ctx) != nil && r.Context().Err() == nil {
		r.api.lastLeaderTimeout.Store(new(time.Now()))
	}
	return nil
}
