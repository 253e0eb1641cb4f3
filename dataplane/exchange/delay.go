package exchange

import "strconv"

// Delayed is the type of exchanges that hold back messages with an x-delay header. Otherwise they route like the type in their argument
// x-delayed-type (RabbitMQ's delayed message exchange plugin).
const Delayed = "x-delayed-message"

// MaxDelay is the longest delay in milliseconds. As in the plugin, a message with a longer one is not delayed at all.
const MaxDelay = 1<<32 - 1

// Delay returns how many milliseconds a message with these headers is held back, or 0 if it is not. As in the plugin, the number may also
// be a string or have a fraction, and a negative one means that the message has already been delayed.
func Delay(headers map[string]any) int64 {
	var ms int64
	switch v := headers["x-delay"].(type) {
	case int8:
		ms = int64(v)
	case int16:
		ms = int64(v)
	case int32:
		ms = int64(v)
	case int64:
		ms = v
	case int:
		ms = int64(v)
	case uint8:
		ms = int64(v)
	case uint16:
		ms = int64(v)
	case uint32:
		ms = int64(v)
	case float32:
		ms = wholeMilliseconds(float64(v))
	case float64:
		ms = wholeMilliseconds(v)
	case string:
		ms, _ = strconv.ParseInt(v, 10, 64) // a string that is no number means no delay
	}
	if ms < 0 || ms > MaxDelay {
		return 0
	}
	return ms
}

// wholeMilliseconds truncates a delay to whole milliseconds, and returns 0 if it is out of range.
func wholeMilliseconds(v float64) int64 {
	if v >= 0 && v <= MaxDelay {
		return int64(v)
	}
	return 0
}

// holdsBack reports whether e is a delayed exchange that holds the message back, and if so records the exchange for Held.
func (s *Scratch) holdsBack(e *exchangeEntry, m *Message) bool {
	if !e.delayed {
		return false
	}
	if !s.headersLoaded && m.Headers != nil {
		s.headers = m.Headers()
	}
	s.headersLoaded = true
	if Delay(s.headers) == 0 {
		return false
	}
	s.held = append(s.held, e.Name)
	return true
}

// Held returns the exchanges that hold back the message that was routed last. Route does not follow their bindings. The caller puts the
// message into each exchange's queue for delayed messages instead.
func (s *Scratch) Held() []string { return s.held }
