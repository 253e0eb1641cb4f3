package clients

import (
	"context"
	"maps"
	"slices"
	"sync"

	"warren/dataplane/door"
)

// revocations are the closings and checks that changes of the metadata have begun, and that are not finished yet.
type revocations struct {
	mu       sync.Mutex
	underWay map[chan struct{}]bool
}

// revoke runs f beside the caller, which applies the metadata and must not wait. Settle waits for it.
func (s *Server) revoke(f func()) {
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

// Settle returns when the rights that the metadata have taken away so far have ended for this node's clients.
func (s *Server) Settle(ctx context.Context) error {
	r := &s.revocations
	r.mu.Lock()
	underWay := slices.Collect(maps.Keys(r.underWay))
	r.mu.Unlock()
	for _, done := range underWay {
		select {
		case <-done:
		case <-s.ctx.Done(): // all connections end
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// UserDeleted closes the connections of a user who is gone; it does not wait.
func (s *Server) UserDeleted(user string) {
	s.closeAside(Selection{User: user, asSpelled: true, Reason: "user '" + user + "' is deleted"})
}

// VhostDeleted closes the connections of a virtual host that is gone; it does not wait.
func (s *Server) VhostDeleted(vhost string) {
	which := Selection{Vhost: vhost, ByVhost: true, Reason: "vhost '" + vhost + "' is deleted"}
	s.closeAside(which)
	s.revoke(func() { s.closeUnlisted(which.Reason, func(c door.ConnectionInfo) bool { return c.VHost == vhost }) })
}

func (s *Server) closeAside(which Selection) {
	s.cfg.Cluster.Requests.close(which)
	s.revoke(func() {
		if n, err := s.CloseSelected(s.ctx, which); err != nil || n > 0 {
			s.cfg.Log.Info("client connections closed", "connections", n, "reason", which.Reason, "error", err)
		}
	})
}

// endLogins ends what no list shows: the user's logins that are in their handshake, and the requests over HTTP.
func (s *Server) endLogins(which Selection) {
	if which.asSpelled {
		s.cfg.Accounts.EndLoginsSpelled(which.User)
	} else {
		s.cfg.Accounts.EndLogins(which.User)
	}
	s.closeUnlisted(which.Reason, func(c door.ConnectionInfo) bool { return which.selectsUser(c.User) && c.User.Ended() })
}

// closeUnlisted also reaches the connections that CloseSelected does not see, such as those of shovels.
func (s *Server) closeUnlisted(reason string, selects func(door.ConnectionInfo) bool) {
	v := s.current()
	for _, c := range s.open.list() {
		if info := c.Info(); v != nil && selects(info) {
			v.amqp.CloseConnection(info.ID, reason)
		}
	}
}

// PermissionsChanged ends the consumers whose users may no longer read their queues; it does not wait.
func (s *Server) PermissionsChanged() {
	s.cfg.Accounts.ForgetApprovals()
	if s.checkDue.Swap(true) { // an import changes thousands of permissions at once
		return
	}
	s.revoke(func() {
		s.checkDue.Store(false)
		for _, c := range s.open.list() {
			if user := c.Info().User; user.Rights == nil && !user.System {
				c.CheckConsumers()
			}
		}
	})
}

// BufferBound ends the consumers of a shovel's or link's queue whose users may not read its new source; it does not wait.
func (s *Server) BufferBound(vhost, queue string) {
	s.revoke(func() {
		for _, c := range s.open.list() {
			if c.Info().VHost == vhost {
				c.CheckConsumersOf(queue)
			}
		}
	})
}
