package clients

import "warren/dataplane/door"

// Suspended reports whether an operator has closed the listeners with Suspend.
func (s *Server) Suspended() bool {
	serving := s.currentServing()
	return serving != nil && serving.suspended.Load()
}

// Shortage returns the exhausted resource for which a new client would be refused now, or door.NoShortage.
func (s *Server) Shortage() door.Shortage {
	if v := s.currentServing(); v != nil {
		return v.amqp.Shortage()
	}
	return door.NoShortage
}

// ChannelsUsedUp says whether the node has as many channels as it may have.
func (s *Server) ChannelsUsedUp() bool {
	most := s.cfg.AMQP.MaxChannels
	return most > 0 && s.open.channels() >= most
}
