package clients

import (
	"context"
	"maps"
	"slices"
	"sync"

	"warren/dataplane/broker/auth/accounts"
	"warren/dataplane/door"
	"warren/metadata/state"
)

// The limits on the connections and channels of virtual hosts and users apply to the whole cluster, so a node asks the others for their
// counts before it admits a client. A node that does not answer in time counts as having no clients, since it cannot serve them for long
// either. Two clients that arrive at different nodes at the same moment are both counted before either is admitted.

// connections tracks this node's connections that have opened a virtual host, or are about to, with totals by virtual host and user.
type connections struct {
	mu      sync.Mutex
	all     map[*connection]int // how many channels each has
	total   tally
	ofVhost map[string]tally
	ofUser  map[accounts.Identity]tally
}

type tally struct{ connections, channels int64 }

func (t tally) plus(u tally) tally {
	return tally{t.connections + u.connections, t.channels + u.channels}
}

func addTally[K comparable](to map[K]tally, key K, change tally) {
	to[key] = to[key].plus(change)
	if to[key].connections == 0 {
		delete(to, key)
	}
}

// addToTotals adds change to the totals that include c. The caller holds mu.
func (t *connections) addToTotals(c *connection, change tally) {
	t.total = t.total.plus(change)
	addTally(t.ofVhost, c.Info().VHost, change)
	addTally(t.ofUser, accounts.IdentityOf(c.Info().User), change)
}

// add registers a connection, which must not have a channel yet.
func (t *connections) add(c *connection) {
	c.CountChannels(func(change int) { t.noteChannels(c, change) })
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.all == nil {
		t.all, t.ofVhost, t.ofUser = map[*connection]int{}, map[string]tally{}, map[accounts.Identity]tally{}
	}
	t.all[c] = 0
	t.addToTotals(c, tally{connections: 1})
}

func (t *connections) noteChannels(c *connection, change int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, open := t.all[c]; open {
		t.all[c] += change
		t.addToTotals(c, tally{channels: int64(change)})
	}
}

func (t *connections) remove(c *connection) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if channels, open := t.all[c]; open {
		delete(t.all, c)
		t.addToTotals(c, tally{-1, -int64(channels)})
	}
}

func (t *connections) list() []*connection {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.all))
}

func (t *connections) channels() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return int(t.total.channels)
}

// count counts the connections and channels on this node.
func (s *Server) count(q countQuestion) (n counts) {
	t := &s.open
	t.mu.Lock()
	defer t.mu.Unlock()
	n.OfVhost = t.ofVhost[q.Vhost].connections
	for _, id := range accounts.IdentitiesNamed(q.User) {
		n.OfUser += t.ofUser[id].connections
		n.Channels += t.ofUser[id].channels
	}
	return n
}

// limitsOwner returns the name under which a user's limits are stored. A user of a directory service cannot escape the limits by spelling
// the name differently.
func limitsOwner(st *state.State, user door.User) string {
	if !accounts.IsLDAPUser(user) || st.UserLimits(user.Name) != nil {
		return user.Name
	}
	for _, l := range st.AllUserLimits() {
		if accounts.HasName(user, l.Owner) {
			return l.Owner
		}
	}
	return user.Name
}

// admitConnection counts a new connection, and refuses it if a limit of its virtual host or user is reached.
func (s *Server) admitConnection(ctx context.Context, c *connection) error {
	vhost, user := c.Info().VHost, c.Info().User.Name
	var ofVhost, ofUser int64
	var hasVhost, hasUser bool
	var owner string
	s.cfg.Node.View(func(st *state.State) {
		ofVhost, hasVhost = st.VhostLimits(vhost).Get(state.LimitConnections)
		owner = limitsOwner(st, c.Info().User)
		ofUser, hasUser = st.UserLimits(owner).Get(state.LimitConnections)
	})
	s.open.add(c)
	if !hasVhost && !hasUser {
		return nil
	}
	n := s.cfg.Cluster.count(ctx, countQuestion{User: owner, Vhost: vhost})
	var err error
	switch {
	case hasVhost && n.OfVhost > ofVhost:
		err = door.Errorf(door.NotAllowed, "access to vhost '%s' refused for user '%s': connection limit (%d) is reached", vhost, user, ofVhost)
	case hasUser && n.OfUser > ofUser:
		err = door.Errorf(door.NotAllowed, "connection refused for user '%s': user connection limit (%d) is reached", user, ofUser)
	}
	if err != nil {
		s.open.remove(c)
	}
	return err
}

// admitChannel refuses a channel beyond its user's limit or the node's; the channel is counted already.
func (s *Server) admitChannel(ctx context.Context, c *connection) error {
	vhost, user := c.Info().VHost, c.Info().User.Name
	if most := s.cfg.AMQP.MaxChannels; most > 0 && !c.Info().User.System && s.open.channels() > most {
		return door.Errorf(door.NotAllowed, "number of channels opened on node '%s' has reached the maximum allowed limit of (%d)", s.cfg.Self.Name, most)
	}
	var limit int64
	var limited bool
	var owner string
	s.cfg.Node.View(func(st *state.State) {
		owner = limitsOwner(st, c.Info().User)
		limit, limited = st.UserLimits(owner).Get(state.LimitChannels)
	})
	if !limited {
		return nil
	}
	if n := s.cfg.Cluster.count(ctx, countQuestion{User: owner, Vhost: vhost}); n.Channels > limit {
		return door.Errorf(door.NotAllowed, "number of channels opened for user '%s' has reached the maximum allowed user limit of (%d)", user, limit)
	}
	return nil
}
