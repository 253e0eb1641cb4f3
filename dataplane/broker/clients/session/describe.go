package session

import (
	"context"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/clienttls"
	"warren/dataplane/door"
	"warren/metadata/raftstore"
)

// PID returns the PID by which lists and events identify the connection.
func (s *Session) PID() info.PID {
	self := s.service.cfg.Self
	return info.PID{Node: self.Name, Creation: self.Incarnation, ID: s.number}
}

// ChannelPID returns the PID of the channel with a door.ChannelInfo.ID. It is that of the connection, with the channel's ID as Serial.
func (s *Session) ChannelPID(id uint64) info.PID {
	pid := s.PID()
	pid.Serial = id
	return pid
}

// Complete adds to the door's description of the connection what only the broker knows.
func (s *Session) Complete(c info.Connection) info.Connection {
	c.PID = s.PID()
	if s.info.TLS != nil {
		c.TLS = clienttls.Describe(s.info.TLS)
	}
	return c
}

// DescribeChannel describes one of the connection's channels, without its figures.
func (s *Session) DescribeChannel(c door.ChannelInfo) info.Channel {
	connection := s.info.Brief()
	connection.PID = s.PID()
	return info.Channel{PID: s.ChannelPID(c.ID), Connection: connection, Number: c.Number}
}

// asAuthor returns a context whose changes of the metadata are attributed to the connection's user.
func (s *Session) asAuthor(ctx context.Context) context.Context {
	return raftstore.WithAuthor(ctx, s.info.User.Name)
}
