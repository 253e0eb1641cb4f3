package management

import (
	"context"
	"net/http"
	"time"
)

const (
	// refreshTimeout is how long a request that only reads waits for the leader.
	refreshTimeout = 500 * time.Millisecond
	// askLeaderAgain is for how long such requests do not wait after one has waited in vain.
	askLeaderAgain = 3 * time.Second
)

func (r *request) onlyReads() bool { return r.Method == http.MethodGet || r.Method == http.MethodHead }

// needsLeader reports whether the request changes something or reads a secret.
func (r *request) needsLeader() bool { return !r.onlyReads() || r.right&secret != 0 }

// refreshRights keeps a node that was stalled from going by users and rights that are gone. A request that only reads, and reads
// no secret, is answered without a leader too, since operators need it most then.
func (r *request) refreshRights() error {
	if r.needsLeader() {
		return r.api.node.RefreshRights(r.Context())
	}
	if missed := r.api.leaderMissed.Load(); missed != nil && time.Since(*missed) < askLeaderAgain {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.Context(), refreshTimeout)
	defer cancel()
	if r.api.node.RefreshRights(ctx) != nil && r.Context().Err() == nil {
		r.api.leaderMissed.Store(new(time.Now()))
	}
	return nil
}
