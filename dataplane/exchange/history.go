package exchange

// History is the type of exchanges that route as fanout does, and remember their last messages for queues that are bound later (RabbitMQ's
// recent history exchange plugin).
const History = "x-recent-history"

// noteHistory records that an exchange adds the message to its history, unless the publisher has opted out with a header.
func (s *Scratch) noteHistory(e *exchangeEntry, m *Message) {
	if !s.headersLoaded && m.Headers != nil {
		s.headers = m.Headers()
	}
	s.headersLoaded = true
	if s.headers["x-recent-history-no-store"] != true {
		s.remembered = append(s.remembered, e.Name)
	}
}

// Remembered returns the exchanges that add the most recently routed message to their history. The caller stores the message in the queue
// that holds each exchange's history.
func (s *Scratch) Remembered() []string { return s.remembered }
