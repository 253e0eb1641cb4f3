package door

import (
	"cmp"
	"net"
	"slices"
	"strconv"

	"warren/dataplane/base/info"
)

// Description describes a connection at this moment. The figures are not taken at exactly the same time.
type Description struct {
	ConnectionInfo
	Session Session // as returned by Backend.Open
	// Info and Channels, which is sorted by number, lack the details that only the broker knows: TLS is nil, and the PIDs are empty except
	// for the Serial of channels.
	Info     info.Connection
	Channels []info.Channel
}

// Describe describes all connections that have opened a vhost, in no order, except those from within this process (Client.LocalUser).
func (d *Acceptor) Describe() []Description {
	return d.describe(func(c *Client) bool { return c.LocalUser == nil })
}

// DescribeSystem is Describe for the connections of the broker itself, such as those of shovels.
func (d *Acceptor) DescribeSystem() []Description {
	return d.describe(func(c *Client) bool { return c.LocalUser != nil && c.LocalUser.System })
}

// describe describes the open connections that wanted selects.
func (d *Acceptor) describe(wanted func(*Client) bool) []Description {
	clients := d.snapshot()
	all := make([]Description, 0, len(clients))
	for _, c := range clients {
		if c.open.Load() && wanted(c) {
			all = append(all, c.Describe())
		}
	}
	return all
}

// Clients lists the connections that Describe would describe, in no order. A description takes kilobytes, so a caller that expects very
// many connections filters this list first, and describes one at a time.
func (d *Acceptor) Clients() []*Client {
	return slices.DeleteFunc(d.snapshot(), func(c *Client) bool { return !c.open.Load() || c.LocalUser != nil })
}

// Summaries calls each once per connection, with a short description. It omits the client's properties and the protocol's details, which make
// up most of the cost.
func (d *Acceptor) Summaries(each func(Description)) {
	for _, c := range d.Clients() {
		each(c.brief())
	}
}

// Describe describes a connection that has opened a vhost.
func (c *Client) Describe() Description {
	d := c.brief()
	d.Info.Properties = c.Info.ClientProperties.Describe()
	d.Info.Details = c.Info.Details.Describe()
	if changing, ok := c.conn.(Detailer); ok {
		d.Info.Details = changing.Details().Describe()
	}
	return d
}

// brief describes the connection and its channels, without the client's properties and the protocol's details.
func (c *Client) brief() Description {
	traffic := c.Socket.own.Counts()
	d := Description{ConnectionInfo: c.Info, Session: c.Session, Info: c.Info.Brief()}
	d.Info.Received, d.Info.Reads = traffic.Received, traffic.Reads
	d.Info.Sent, d.Info.Writes = traffic.Sent, traffic.Writes
	d.Info.Pending = pending(c.Socket.Conn)
	switch {
	case c.conn.Closing():
		d.Info.State = "closing"
	case c.blocked.Load():
		d.Info.State = "blocked"
	}
	for _, ch := range c.openChannels() {
		shown := ch.front.Describe()
		shown.PID, shown.Number = info.PID{Serial: ch.info.ID}, ch.info.Number
		d.Channels = append(d.Channels, shown)
	}
	d.Info.Channels = uint64(len(d.Channels))
	slices.SortFunc(d.Channels, func(a, b info.Channel) int { return int(a.Number) - int(b.Number) })
	return d
}

// Brief describes what the login has settled, without the client's properties and the protocol's details.
func (c ConnectionInfo) Brief() info.Connection {
	out := info.Connection{
		User: c.User.Name, VHost: c.VHost, State: "running", Mechanism: c.Mechanism, FrameMax: c.FrameMax, ChannelMax: c.ChannelMax,
		Heartbeat: c.HeartbeatSeconds, ConnectedAt: int64(c.Connected), Protocol: c.Protocol,
	}
	out.PeerHost, out.PeerPort = hostPort(c.Remote)
	out.Host, out.Port = hostPort(c.Local)
	out.PeerHost, out.Host = cmp.Or(c.RemoteName, out.PeerHost), cmp.Or(c.LocalName, out.Host)
	return out
}

// hostPort splits an address into its host and port. An address without a port, such as that of a pipe, is returned whole as the
// host.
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
