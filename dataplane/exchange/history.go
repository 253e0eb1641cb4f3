package exchange

// History is the type of exchanges that route as fanout does, and remember their last messages for queues that are bound later (RabbitMQ's
// recent history exchange plugin).
const History = "x-recent-history"

// remember notes that an exchange adds the message to its history, unless the publisher has said not to.
func (s *Scratch) remember(e *entry, m *Message) {
	if !s.asked && m.Headers != nil {
		s.headers = m.Headers()
	}
	s.asked = true
	if s.headers["x-recent-history-no-store"] != true {
		s.remembered = append(s.remembered, e.Name)
	}
}

// Remembered are the exchanges that add the message that was routed last to their history.
func (s *Scratch) Remembered() []string { return s.remembered }
