// Package mqtttable encodes the entries of MQTT's two replicated tables, for retained messages and for sessions (docs/design/mqtt.md, Tables).
// It is pure.
//
// A message in the table of retained messages is stored as it was published. One in the table of sessions has one more header,
// whose bytes are the format's version, the queue.Change, flags, and the key.
//
// A row is the last message that a table ([warren/metadata/state.IsTable]) has for one key. A message that is published to a table is a
// change of a row: it may replace or delete the row, hold a message such as a client's will for later, or release a held message for
// routing (queue.Change).
package mqtttable

import (
	"fmt"

	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/dataplane/queue"
	"warren/metadata/base/clock"
)

const (
	header       = "x-warren-row"
	version      = 1
	flagRetained = 1
	headLength   = 3
)

// Retained implements queue.KeyDecoder: a message replaces the last one of its topic, and an empty one deletes it.
type Retained struct{}

// Of implements queue.KeyDecoder.
func (Retained) Of(m *message.Message) (string, queue.Change) {
	if len(m.Body) == 0 {
		return m.RoutingKey, queue.Delete
	}
	return m.RoutingKey, queue.Put
}

// Sessions implements queue.KeyDecoder for the messages that Wrap makes.
type Sessions struct{}

// Of implements queue.KeyDecoder. A message that Wrap did not make changes nothing.
func (Sessions) Of(m *message.Message) (string, queue.Change) {
	mark, _ := property.Header(m.Properties, header).([]byte)
	if len(mark) < headLength || mark[0] != version {
		return "", 0
	}
	return string(mark[headLength:]), queue.Change(mark[1])
}

// AsSend implements queue.HoldingKeys. It turns a change that holds a message in its row into one that forwards the message at once.
func (s Sessions) AsSend(hold message.Message) (message.Message, error) {
	key, _ := s.Of(&hold)
	mark, _ := property.Header(hold.Properties, header).([]byte)
	return Wrap(Change{Key: key, Kind: queue.Send, Retained: isRetained(mark), Message: hold})
}

func isRetained(mark []byte) bool { return len(mark) >= headLength && mark[2]&flagRetained != 0 }

// Change is a change of a row in the table of sessions.
type Change struct {
	Key  string
	Kind queue.Change
	// Retained is set if the message also becomes the retained message of its topic when it is released from the table.
	Retained bool
	Message  message.Message
}

// Wrap encodes a change as a persistent message for the table of sessions.
func Wrap(c Change) (message.Message, error) {
	m := c.Message
	var p property.List
	var err error
	if len(m.Properties) > 0 {
		if p, err = property.Decode(m.Properties); err != nil {
			return m, fmt.Errorf("store a message in the table of sessions: %w", err)
		}
	}
	mark := []byte{version, byte(c.Kind), 0}
	if c.Retained {
		mark[2] = flagRetained
	}
	if p.Headers == nil {
		p.Headers = door.Table{}
	}
	p.Headers[header] = append(mark, c.Key...)
	p.Present |= property.Headers
	m.Persistent = true
	m.Properties, err = property.Append(nil, p)
	return m, err
}

// Unwrap restores the original of a message that the table of sessions releases at the time now. The time to live of an MQTT will starts at
// that moment.
func Unwrap(stored *message.Message, now clock.Even) (m message.Message, retained bool, err error) {
	m = *stored
	p, err := property.Decode(m.Properties)
	if err != nil {
		return m, false, fmt.Errorf("release a message from the table of sessions: %w", err)
	}
	mark, _ := p.Headers[header].([]byte)
	delete(p.Headers, header)
	if len(p.Headers) == 0 {
		p.Present &^= property.Headers
	}
	if ttl, err := property.ParseExpiration([]byte(p.Expiration)); err == nil && m.Expiry == 0 {
		m.Expiry = now.Add(ttl)
	}
	m.Persistent = p.DeliveryMode == 2
	m.Properties, err = property.Append(nil, p)
	return m, isRetained(mark), err
}
