package clients

import "warren/dataplane/door"

// Suspended says whether an operator has had the listeners closed.
func (s *Server) Suspended() bool {
	serving := s.current()
	return serving != nil && serving.suspended.Load()
}

// Shortage says why a client that connected now would find no place.
func (s *Server) Shortage() door.Shortage {
	if v := s.current(); v != nil {
		return v.amqp.Shortage()
	}
	return door.NoShortage
}

// ChannelsUsedUp says whether the node has as many channels as it may have.
func (s *Server) ChannelsUsedUp() bool {
	most := s.cfg.AMQP.MaxChannels
	return most > 0 && s.open.channels() >= most
}
