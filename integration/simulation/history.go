package simulation

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"warren/integration/simulation/trace"
)

// Message is one message of a publisher, which numbers them from 0.
type Message struct {
	Publisher string // its name, a dot, and which of its connections it used: only a connection has an order
	Number    int
}

func (m Message) String() string { return fmt.Sprintf("%s/%d", m.Publisher, m.Number) }

// priorities is how many there are.
const priorities = 3

func (m Message) priority() uint8 { return uint8(m.Number % priorities) }

// body is the message's name. Some repeat it, so that they fill files and travel in pieces.
func (m Message) body() []byte {
	times := 1
	switch {
	case m.Number%199 == 50:
		times = 30_000
	case m.Number%13 == 5:
		times = 700
	}
	return bytes.Repeat([]byte(m.String()+" "), times)
}

// parseMessage recognises a body. One that was altered is of no publisher.
func parseMessage(body []byte) Message {
	name, _, _ := bytes.Cut(body, []byte(" "))
	publisher, number, _ := strings.Cut(string(name), "/")
	n, _ := strconv.Atoi(number)
	if m := (Message{publisher, n}); bytes.Equal(m.body(), body) {
		return m
	}
	return Message{"altered:" + publisher, n}
}

// Kind of an Event.
type Kind uint8

const (
	Published  Kind = iota + 1 // handed to the broker
	Confirmed                  // or committed
	Refused                    // nacked
	RolledBack                 // with its transaction
	Delivered
	Acked    // the acknowledgement was sent
	Rejected // sent to the dead letters
	Returned // to its queue
	Counted  // a client asked how many messages are ready
	Lost     // a consumer's connection ended
	Owed     // to a queue that was bound to a history exchange
	Resigned // a consumer is about to cancel
	// AutoAcked follows a delivery with automatic acknowledgement.
	AutoAcked
	// Healed: no fault comes any more, and all publishers are served.
	Healed
)

// String implements fmt.Stringer.
func (k Kind) String() string {
	return [...]string{
		"?", "published", "confirmed", "refused", "rolled back", "delivered", "acknowledged", "rejected", "returned", "counted", "connection lost",
		"owed", "resigned", "acknowledged automatically", "healed",
	}[k]
}

// Event is something that a client did or saw.
type Event struct {
	At          time.Duration // since the beginning
	Kind        Kind
	Message     Message
	Queue       string // of a delivery and what follows it
	Session     int    // the consumer's connection
	Redelivered bool
	Salvaged    bool          // the message has the header x-salvaged
	Attempts    int           // Delivered: its x-delivery-count
	Silent      time.Duration // Lost: for how long its node had not answered, if the client asked
	Count       int           // Counted: how many; Delivered: how many the consumer has that are not settled, this one among them
	Limit       int           // Delivered: its prefetch
	Waited      time.Duration // Delivered by basic.get: for the answer. The message left its queue within that time. Owed: for the bind
}

// subject is the name of the event's message, if it has one.
func (e Event) subject() string {
	if e.Message == (Message{}) {
		return ""
	}
	return e.Message.String()
}

// String implements fmt.Stringer.
func (e Event) String() string {
	text := e.Kind.String()
	if e.Queue != "" {
		text += fmt.Sprintf(", queue %q", e.Queue)
	}
	if e.Session != 0 {
		text += fmt.Sprint(", consumer ", e.Session)
	}
	if e.Kind == Delivered && e.Redelivered {
		text += ", with the redelivered flag"
	}
	if e.Kind == Counted {
		text += fmt.Sprintf(", %d messages", e.Count)
	}
	return text
}

// History is what all clients did and saw, in order.
type History struct {
	mu         sync.Mutex
	began      time.Time
	events     []Event
	changes    []Change
	complaints []string
	last       int // session
	// observe, unless it is nil, is called for each event. It is set before the first one.
	observe func(Event)
}

func (h *History) add(e Event) {
	h.mu.Lock()
	defer h.mu.Unlock()
	e.At = time.Since(h.began)
	h.events = append(h.events, e)
	if h.observe != nil {
		h.observe(e)
	}
	if recording != nil {
		recording.add(trace.Client, e.subject(), e.String())
	}
}

func (h *History) change(c Change) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.changes = append(h.changes, c)
	recording.add(trace.Client, "", fmt.Sprintf("%+v", c))
}

// Changes are what operators asked for so far; the caller must not change them.
func (h *History) Changes() []Change {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clip(h.changes)
}

// complain notes something that a client must not see.
func (h *History) complain(format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.complaints = append(h.complaints, fmt.Sprintf("%s: ", time.Since(h.began))+fmt.Sprintf(format, args...))
}

func (h *History) session() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.last++
	return h.last
}

// Events are what happened so far; the caller must not change them.
func (h *History) Events() []Event {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clip(h.events)
}

// Count is how many events of a kind there were.
func (h *History) Count(kind Kind) (n int) {
	for _, e := range h.Events() {
		if e.Kind == kind {
			n++
		}
	}
	return n
}

// Complaints are what clients saw that they must not see.
func (h *History) Complaints() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return append([]string(nil), h.complaints...)
}
