package clients

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/accounts"
	"warren/dataplane/door"
	"warren/metadata/base/retry"
)

// list describes the next page of this node's connections that have opened a virtual host: at most listPage of those whose numbers are
// above q.After, in ascending order. A listing of consumers covers only the virtual host q.Vhost.
func (s *Server) list(q listQuestion) (out []Client) {
	number := func(c *door.Client) uint64 { return c.Session.(*connection).Number() }
	all := slices.DeleteFunc(s.openClients(), func(c *door.Client) bool {
		return number(c) <= q.After || q.Detail == Consumers && c.Info.VHost != q.Vhost
	})
	slices.SortFunc(all, func(a, b *door.Client) int { return cmp.Compare(number(a), number(b)) })
	for _, c := range all[:min(len(all), listPage)] {
		out = append(out, s.client(c.Describe(), q.Detail))
	}
	return out
}

// Clients describes all of this node's connections that have opened a virtual host, with their channels. Each description takes kilobytes;
// Summaries is cheaper.
func (s *Server) Clients() (out []Client) {
	for _, c := range s.openClients() {
		out = append(out, s.client(c.Describe(), Channels))
	}
	return out
}

// Summaries is like Clients, for frequent callers that need only names and figures; see door.Acceptor.Summaries.
func (s *Server) Summaries(each func(Client)) {
	if v := s.currentServing(); v != nil {
		v.amqp.Summaries(func(d door.Description) { each(s.client(d, Channels)) })
	}
}

// SystemChannels describes the channels of the broker's own connections, by virtual host and connection name.
func (s *Server) SystemChannels() map[[2]string][]info.Channel {
	all := map[[2]string][]info.Channel{}
	if v := s.currentServing(); v != nil {
		for _, d := range v.amqp.DescribeSystem() {
			name, _ := d.ClientProperties["connection_name"].(string)
			key, c := [2]string{d.VHost, name}, s.client(d, Channels)
			for _, ch := range c.Channels {
				ch.Connection = c.Connection
				all[key] = append(all[key], ch)
			}
		}
	}
	return all
}

func (s *Server) openClients() []*door.Client {
	if v := s.currentServing(); v != nil {
		return v.amqp.Clients()
	}
	return nil
}

// maxClientName is how many characters of a client's own name are repeated for each of its consumers.
const maxClientName = 100

// client builds the Client for the protocol server's description of a connection. The detail Connections gives the connection alone.
// Channels adds its channels and omits the client's properties, and Consumers adds the consumers as well.
func (s *Server) client(d door.Description, detail Detail) Client {
	c := d.Session.(*connection)
	out := Client{Connection: c.Complete(d.Info)}
	if detail == Connections {
		return out
	}
	out.Connection.Properties = nil
	for _, ch := range d.Channels {
		id := ch.PID.Serial
		ch.PID = c.ChannelPID(id)
		ch.MessageStats = c.MessageStats(id)
		out.Channels = append(out.Channels, ch)
		if detail != Consumers {
			continue
		}
		for _, k := range c.Consumers(id) {
			k.VHost, k.Channel = d.VHost, ch.PID
			name, _ := d.ClientProperties["connection_name"].(string)
			k.Client = fmt.Sprintf("%.*s", maxClientName, cmp.Or(name, d.User.ClientID))
			out.Consumers = append(out.Consumers, k)
		}
	}
	return out
}

// CloseSelected closes the selected connections of this node with reply code 320, and returns their number. It fails only if ctx ends.
func (s *Server) CloseSelected(ctx context.Context, which Selection) (closed uint64, err error) {
	// Closing all connections of a user also ends what openClients does not list: logins in their handshake or of HTTP requests
	// (endLogins), and connections that this node passes through to the old broker while a virtual host is being migrated (CloseProxied).
	if which.User != "" && which.Number == 0 && which.Limit == 0 {
		defer s.endLogins(which)
		if v := s.currentServing(); v != nil {
			closed = v.amqp.CloseProxied(which.selectsUser, which.Reason)
		}
	}
	for _, c := range s.openClients() {
		pid := c.Session.(*connection).PID()
		if !which.selects(pid, c.Info.User, c.Info.VHost) || which.Limit > 0 && closed >= which.Limit {
			continue
		}
		if closed > 0 && which.Delay > 0 {
			if !retry.Sleep(ctx, which.Delay) {
				return closed, ctx.Err()
			}
		}
		if v := s.currentServing(); v != nil && v.amqp.CloseConnection(c.Info.ID, which.Reason) {
			closed++
		}
	}
	return closed, nil
}

// CloseNumbered is CloseSelected for many connections, by their numbers.
func (s *Server) CloseNumbered(numbers map[uint64]bool, reason string) (closed uint64) {
	for _, c := range s.openClients() {
		if v := s.currentServing(); numbers[c.Session.(*connection).Number()] && v != nil && v.amqp.CloseConnection(c.Info.ID, reason) {
			closed++
		}
	}
	return closed
}

// selects reports whether the selection includes a connection: by its number, else by its user, else by its virtual host.
func (which Selection) selects(pid info.PID, user door.User, vhost string) bool {
	switch {
	case which.Number != 0:
		return which.Incarnation == pid.Creation && which.Number == pid.ID
	case which.User != "":
		return which.selectsUser(user)
	}
	return !which.ByVhost || vhost == which.Vhost
}

// selectsUser reports whether user is the selected one. Unless asSpelled is set, a user of a directory service also matches after a login
// with another spelling of the name.
func (which Selection) selectsUser(user door.User) bool {
	if which.asSpelled {
		return user.Name == which.User
	}
	return accounts.HasName(user, which.User)
}
