package clients

import (
	"context"
	"maps"
	"slices"
	"sync"

	"warren/dataplane/door"
)

// This file applies the withdrawal of a user, a virtual host or a permission to the clients that are already connected. The operator's
// command waits in AwaitRevocations, so that no client still uses the old rights when the command returns. To end a login is to invalidate
// an authentication that has already succeeded.

// revocations tracks the unfinished background tasks that close connections or check consumers after the metadata have withdrawn a user, a
// virtual host or a permission.
type revocations struct {
	mu       sync.Mutex
	underWay map[chan struct{}]bool
}

// revokeInBackground runs f in the background, because the caller applies changes of the metadata and must not block. AwaitRevocations
// waits for f.
func (s *Server) revokeInBackground(f func()) {
	r, done := &s.revocations, make(chan struct{})
	r.mu.Lock()
	if r.underWay == nil {
		r.underWay = map[chan struct{}]bool{}
	}
	r.underWay[done] = true
	r.mu.Unlock()
	s.cfg.Go(func() {
		f()
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.underWay, done)
		close(done)
	})
}

// AwaitRevocations waits until all rights that have been withdrawn in the metadata so far are enforced on this node's clients.
func (s *Server) AwaitRevocations(ctx context.Context) error {
	r := &s.revocations
	r.mu.Lock()
	underWay := slices.Collect(maps.Keys(r.underWay))
	r.mu.Unlock()
	for _, done := range underWay {
		select {
		case <-done:
		case <-s.ctx.Done(): // the server is stopping, which ends all connections
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// UserDeleted closes the connections of a user who is gone; it does not wait.
func (s *Server) UserDeleted(user string) {
	// asSpelled: no other spelling of the name matches.
	s.closeInBackground(Selection{User: user, asSpelled: true, Reason: "user '" + user + "' is deleted"})
}

// VhostDeleted closes the connections of a virtual host that is gone; it does not wait.
func (s *Server) VhostDeleted(vhost string) {
	which := Selection{Vhost: vhost, ByVhost: true, Reason: "vhost '" + vhost + "' is deleted"}
	s.closeInBackground(which)
	s.revokeInBackground(func() { s.closeUnlisted(which.Reason, func(c door.ConnectionInfo) bool { return c.VHost == vhost }) })
}

// closeInBackground closes the selected HTTP requests at once, and the selected connections in the background.
func (s *Server) closeInBackground(which Selection) {
	s.cfg.Cluster.Requests.close(which)
	s.revokeInBackground(func() {
		if n, err := s.CloseSelected(s.ctx, which); err != nil || n > 0 {
			s.cfg.Log.Info("client connections closed", "connections", n, "reason", which.Reason, "error", err)
		}
	})
}

// endLogins ends the selected user's logins that no list of connections shows: those still in their handshake, and those of HTTP requests.
func (s *Server) endLogins(which Selection) {
	if which.asSpelled {
		s.cfg.Accounts.EndLoginsByExactName(which.User)
	} else {
		s.cfg.Accounts.EndLogins(which.User)
	}
	s.closeUnlisted(which.Reason, func(c door.ConnectionInfo) bool { return which.selectsUser(c.User) && c.User.Ended() })
}

// closeUnlisted closes the selected connections, including those that CloseSelected does not see, such as the connections of shovels.
func (s *Server) closeUnlisted(reason string, selects func(door.ConnectionInfo) bool) {
	v := s.currentServing()
	for _, c := range s.open.list() {
		if info := c.Info(); v != nil && selects(info) {
			v.amqp.CloseConnection(info.ID, reason)
		}
	}
}

// PermissionsChanged ends the consumers whose users may no longer read their queues; it does not wait.
func (s *Server) PermissionsChanged() {
	s.cfg.Accounts.ForgetApprovals()
	if s.consumerCheckPending.Swap(true) { // a check is already pending; an import changes thousands of permissions at once
		return
	}
	s.revokeInBackground(func() {
		s.consumerCheckPending.Store(false)
		for _, c := range s.open.list() {
			// Rights is nil for the cluster's own users, whose permissions are in the metadata.
			if user := c.Info().User; user.Rights == nil && !user.System {
				c.CheckConsumers()
			}
		}
	})
}

// BufferBound is called when the internal queue of a shovel or federation link is bound to a new source. It ends the queue's consumers
// whose users may not read that source. It does not wait.
func (s *Server) BufferBound(vhost, queue string) {
	s.revokeInBackground(func() {
		for _, c := range s.open.list() {
			if c.Info().VHost == vhost {
				c.CheckConsumersOf(queue)
			}
		}
	})
}
