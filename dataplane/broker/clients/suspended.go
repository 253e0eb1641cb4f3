package clients

// Suspended says whether an operator has had the listeners closed.
func (s *Server) Suspended() bool {
	serving := s.current()
	return serving != nil && serving.suspended.Load()
}
