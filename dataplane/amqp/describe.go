package amqp

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync/atomic"

	"warren/dataplane/info"
)

// Description describes a connection at this moment. The figures are not taken at exactly the same time.
type Description struct {
	ConnectionInfo
	Session Session // that Backend.Open returned
	// Info and Channels, by ascending number, lack what the server does not know: of the PIDs they have the Serial of channels, and TLS is
	// nil.
	Info     info.Connection
	Channels []info.Channel
}

// shown is what others may see of a channel's state; the channel's goroutine writes it.
type shown struct {
	transactional, confirm atomic.Bool
	prefetch, global       atomic.Uint32
	publishes, acks        atomic.Int64
}

func (s *shown) transaction(t *tx) {
	acks := 0
	for _, one := range t.settled {
		acks += len(one.entries)
	}
	s.publishes.Store(int64(len(t.publishes)))
	s.acks.Store(int64(acks))
}

// Describe describes all connections that have opened a vhost, in no order.
func (s *Server) Describe() []Description {
	s.mu.Lock()
	conns := s.snapshot()
	s.mu.Unlock()
	all := make([]Description, 0, len(conns))
	for _, c := range conns {
		if c.open.Load() && c.local == nil {
			all = append(all, c.describe())
		}
	}
	return all
}

func (c *conn) describe() Description {
	traffic := c.nc.traffic()
	d := Description{ConnectionInfo: c.info, Session: c.session, Info: info.Connection{
		User: c.info.User.Name, VHost: c.info.VHost, State: "running", Mechanism: c.info.Mechanism, FrameMax: c.info.FrameMax,
		ChannelMax: c.info.ChannelMax, Heartbeat: c.info.HeartbeatSeconds, ConnectedAt: c.began.UnixMilli(),
		Properties: c.info.ClientProperties.Describe(), Received: traffic.Received, Reads: traffic.Reads, Sent: traffic.Sent,
		Writes: traffic.Writes, Pending: traffic.Pending,
	}}
	d.Info.PeerHost, d.Info.PeerPort = hostPort(c.info.Remote)
	d.Info.Host, d.Info.Port = hostPort(c.info.Local)
	d.Info.PeerHost, d.Info.Host = cmp.Or(c.info.RemoteName, d.Info.PeerHost), cmp.Or(c.info.LocalName, d.Info.Host)
	c.mu.Lock()
	switch {
	case c.failure != nil:
		d.Info.State = "closing"
	case c.held.Load():
		d.Info.State = "blocked"
	}
	channels := slices.Collect(maps.Keys(c.present))
	c.mu.Unlock()
	d.Info.Channels = uint64(len(channels))
	for _, ch := range channels {
		d.Channels = append(d.Channels, ch.describe())
	}
	slices.SortFunc(d.Channels, func(a, b info.Channel) int { return int(a.Number) - int(b.Number) })
	return d
}

// hostPort splits an address; a pipe has neither.
func hostPort(a net.Addr) (host string, port uint16) {
	if a == nil {
		return "", 0
	}
	host, text, err := net.SplitHostPort(a.String())
	if err != nil {
		return a.String(), 0
	}
	n, _ := strconv.ParseUint(text, 10, 16)
	return host, uint16(n)
}

func (ch *channel) describe() info.Channel {
	d := info.Channel{
		PID: info.PID{Serial: ch.info.ID}, Number: ch.info.Number, Transactional: ch.shown.transactional.Load(),
		Confirm: ch.shown.confirm.Load(), Prefetch: uint16(ch.shown.prefetch.Load()), GlobalPrefetch: uint16(ch.shown.global.Load()),
		Uncommitted: uint64(ch.shown.publishes.Load()), AcksOpen: uint64(ch.shown.acks.Load()),
	}
	o := &ch.out
	o.mu.Lock()
	defer o.mu.Unlock()
	d.Consumers, d.Unacknowledged = uint64(len(o.consumers)), uint64(o.unacked.len())
	if d.Confirm {
		d.Unconfirmed = uint64(o.confirms.open)
	}
	return d
}

// came and went note which channels there are.
func (c *conn) came(ch *channel) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.present == nil {
		c.present = map[*channel]struct{}{}
	}
	c.present[ch] = struct{}{}
}

func (c *conn) went(ch *channel) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.present, ch)
}
