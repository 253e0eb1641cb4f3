package session

import (
	"context"
	"slices"
	"sync"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/door"
	"warren/metadata/state"
)

// Session is one client connection's use of one virtual host. All methods may be called from any goroutine.
type Session struct {
	service *Service
	info    door.ConnectionInfo
	number  uint64
	access  *access

	mu            sync.Mutex
	exclusive     []*state.Queue // the exclusive queues that this connection has declared
	kept          int            // the length of exclusive after its last clean-up
	unsettled     int            // declarations of exclusive queues that are under way, or whose fate is unknown
	closed        bool
	countChannels func(change int) // may be nil
	channels      map[uint64]*channel
	waiting       map[*waitingCall]bool // the operations that wait for a master, and end if a permission is lost
}

var _ door.Session = (*Session)(nil)

// Info describes the connection.
func (s *Session) Info() door.ConnectionInfo { return s.info }

// Number returns the connection's number, which is unique in the node's incarnation.
func (s *Session) Number() uint64 { return s.number }

// owner is how the metadata name this connection as the owner of an exclusive queue.
func (s *Session) owner() state.Owner {
	self := s.service.cfg.Self
	return state.Owner{Node: self.Name, Incarnation: self.Incarnation, Connection: s.number}
}

// OpenChannel implements door.Session.
func (s *Session) OpenChannel(_ context.Context, c door.ChannelInfo, sink door.Sink) (door.ChannelBackend, error) {
	ch := newChannel(s, c, sink)
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.reportChannelCount(len(s.channels))
	s.channels[c.ID] = ch
	return ch, nil
}

// removeChannel removes a channel that has closed from the session.
func (s *Session) removeChannel(c *channel) {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.reportChannelCount(len(s.channels))
	delete(s.channels, c.info.ID)
}

// CountChannels registers count, which is called whenever the number of channels changes. CountChannels must be called before the first
// channel opens, and count must not call the session.
func (s *Session) CountChannels(count func(change int)) { s.countChannels = count }

// reportChannelCount passes the change in the number of channels since before to the callback of CountChannels. It is called under mu.
func (s *Session) reportChannelCount(before int) {
	if s.countChannels != nil {
		s.countChannels(len(s.channels) - before)
	}
}

// Channels is how many channels are open.
func (s *Session) Channels() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.channels)
}

// Consumers are the consumers of a channel (door.ChannelInfo.ID) by their tags.
func (s *Session) Consumers(channel uint64) []info.Consumer {
	s.mu.Lock()
	c := s.channels[channel]
	s.mu.Unlock()
	if c == nil {
		return nil
	}
	return c.list()
}

// MessageStats is what a channel (door.ChannelInfo.ID) has done with messages.
func (s *Session) MessageStats(channel uint64) (m info.Messages) {
	s.mu.Lock()
	c := s.channels[channel]
	s.mu.Unlock()
	if c != nil {
		m = s.service.cfg.Traffic.Messages(c.meters.all)
	}
	return m
}

// UpdateSecret implements door.Session, and does nothing. The caller, which knows how the user logged in, has renewed the login
// already.
func (s *Session) UpdateSecret(context.Context, string, string) error { return nil }

// Close implements door.Session: the connection's exclusive queues go with it. Those that cannot be deleted now are orphans, exclusive
// queues without a connection, and are left to Service.DeleteOrphans.
func (s *Session) Close(ctx context.Context) {
	defer s.service.owners.remove(s.number)
	defer s.service.declarers.forget(s)
	s.mu.Lock()
	queues := s.exclusive
	s.exclusive = nil
	s.closed = true
	unsettled := s.unsettled
	s.mu.Unlock()
	if gone := s.service.deleteOwned(ctx, queues, s.actor()); !gone || unsettled > 0 {
		s.service.owners.suspectOrphans()
	}
}

// declareExclusive proposes an exclusive queue, and records it so that Close deletes it. A proposal that fails may still be
// executed later, so it stays counted as unsettled, and Close then starts a search for orphans.
func (s *Session) declareExclusive(ctx context.Context, cmd *state.DeclareQueue) (state.Result, error) {
	s.countPendingExclusive(+1)
	r, err := s.service.cfg.Node.Propose(s.asAuthor(ctx), cmd)
	if err != nil {
		return r, err
	}
	if q, ok := s.service.cfg.Routes.Queue(cmd.Vhost, cmd.Name); ok && r.Created && q.ID == r.Queue {
		s.own(q)
	}
	s.countPendingExclusive(-1)
	return r, nil
}

// countPendingExclusive changes the count of exclusive declarations with an unknown outcome. If the session has closed meanwhile, it
// starts a search for orphans.
func (s *Session) countPendingExclusive(change int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unsettled += change
	if s.closed {
		s.service.owners.suspectOrphans()
	}
}

// own records an exclusive queue that this connection has declared. Whenever the list has doubled, the queues that were deleted
// are removed from it, since a connection may declare and delete a queue for each request.
func (s *Session) own(q *state.Queue) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.exclusive) > 2*s.kept {
		s.service.cfg.Node.View(func(st *state.State) {
			s.exclusive = slices.DeleteFunc(s.exclusive, func(q *state.Queue) bool {
				_, exists := st.QueueByID(q.ID)
				return !exists
			})
		})
		s.kept = len(s.exclusive)
	}
	s.exclusive = append(s.exclusive, q)
}

// queue looks a queue up by its name. It refuses a queue that is missing, or exclusive to another connection.
func (s *Session) queue(name string) (*state.Queue, error) {
	q, ok := s.service.cfg.Routes.Queue(s.info.VHost, name)
	switch {
	case !ok:
		return nil, noQueueError(name, s.info.VHost)
	case q.Exclusive && q.Owner != s.owner():
		return nil, lockedError(name, s.info.VHost)
	}
	return q, nil
}

// Open begins the use of a virtual host by a connection, until Session.Close. The user has been authenticated.
func (s *Service) Open(c door.ConnectionInfo) (*Session, error) {
	var exists bool
	s.cfg.Node.View(func(st *state.State) { _, exists = st.Vhost(c.VHost) })
	if !exists {
		return nil, door.Errorf(door.NotAllowed, "vhost %s not found", c.VHost).OfKind(door.NoSuchVHost)
	}
	principal := rights.New(c.User, nil, rights.Metadata{View: s.cfg.Node.View, Version: &s.users})
	if err := principal.Check(door.PermissionQuery{Kind: door.KindVHost, VHost: c.VHost}); err != nil {
		return nil, err
	}
	number := s.connections.Add(1)
	s.owners.add(number)
	return &Session{
		service: s, info: c, number: number, access: &access{s, principal, c.VHost}, channels: map[uint64]*channel{},
	}, nil
}
