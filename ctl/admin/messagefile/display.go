package messagefile

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"time"
	"unicode/utf8"

	"warren/dataplane/base/info"
	"warren/dataplane/door/amqp10/convert"
	"warren/dataplane/message/amqp10text"
	"warren/dataplane/message/property"
	"warren/dataplane/queue/selection"
	"warren/metadata/base/clock"
)

// DisplayMessage is a message as the HTTP API and the command line list it: as a consumer would see it, and perhaps cut short.
type DisplayMessage struct {
	ID           string    `json:"id"`
	Position     uint64    `json:"position"`
	State        string    `json:"state"`
	Arrived      string    `json:"arrived,omitempty"`
	Age          int64     `json:"age"`                    // seconds
	AtLeast      bool      `json:"age_at_least,omitempty"` // Age is only a lower bound
	Reason       string    `json:"reason"`                 // why the message was dead-lettered, if it was
	Source       string    `json:"source"`                 // the queue in which it died
	Redelivered  bool      `json:"redelivered"`
	Returns      int       `json:"delivery_count,omitempty"`
	Exchange     string    `json:"exchange"`
	RoutingKey   string    `json:"routing_key"`
	Properties   info.JSON `json:"properties"`
	PayloadBytes int64     `json:"payload_bytes"`
	Payload      string    `json:"payload"`
	Encoding     string    `json:"payload_encoding"` // string or base64
	// Value is the payload as text, if the payload is an encoded value of AMQP 1.0. AMQP10 holds the properties that only receivers of AMQP
	// 1.0 see.
	Value  *string           `json:"amqp10_value,omitempty"`
	AMQP10 map[string]string `json:"amqp10_properties,omitempty"`
	// A removed message has these fields in place of Arrived, and its Age counts from its removal.
	Queue     string     `json:"queue,omitempty"`
	Removed   string     `json:"removed,omitempty"`
	Removal   string     `json:"removal,omitempty"` // the cause
	Replayed  *bool      `json:"replayed,omitempty"`
	RemovedAt clock.Real `json:"-"`
	// Cut is true if Payload is only the beginning of the body.
	Cut bool `json:"-"`
}

// Show describes a message that a search has found. hit.Content must be set.
func Show(found *selection.StepResult, hit *selection.Hit) (s DisplayMessage, err error) {
	c := hit.Content
	s = DisplayMessage{
		ID: found.ID(hit).String(), Position: hit.Seq, State: hit.State.String(), Arrived: timeText(c.Arrived), Age: c.Age, AtLeast: c.AtLeast,
		Reason: hit.Death.Reason, Source: hit.Death.Queue, Redelivered: c.Redelivered, Returns: c.Returns, Exchange: c.Exchange,
		RoutingKey: c.RoutingKey, PayloadBytes: hit.Size, Cut: int64(len(c.Body)) < hit.Size, AMQP10: convert.AMQP10OnlyProperties(c.Properties),
	}
	if found.Removed != nil {
		s.State, s.Arrived, s.Removed, s.RemovedAt = "removed", "", s.Arrived, c.Arrived
		s.Queue, s.Removal, s.Replayed = found.Removed.Queue.Name, c.Removal.String(), new(c.Replayed)
	}
	if value, ok := amqp10text.Body(c.Properties, c.Body); ok {
		s.Value = &value
	}
	if body := TrimPartialRune(c.Body, hit.Size); utf8.Valid(body) {
		s.Payload, s.Encoding = string(body), "string"
	} else {
		s.Payload, s.Encoding = base64.StdEncoding.EncodeToString(body), "base64"
	}
	if s.Properties, err = VisibleProperties(c.Properties); err != nil {
		err = fmt.Errorf("message %s: %w", s.ID, err)
	}
	return s, err
}

func timeText(at clock.Real) string { return at.Time().UTC().Format(time.RFC3339) }

// Size estimates the bytes of the message without its payload.
func (s *DisplayMessage) Size() int {
	size := len(s.Properties)
	if s.Value != nil {
		size += len(*s.Value)
	}
	for name, value := range s.AMQP10 {
		size += len(name) + len(value)
	}
	return size
}

// TrimPartialRune trims a partial UTF-8 character from the end of a truncated text body. size is the length of the whole body.
func TrimPartialRune(body []byte, size int64) []byte {
	for n := len(body); int64(len(body)) < size && n > 0 && n > len(body)-utf8.UTFMax; n-- {
		if utf8.Valid(body[:n]) {
			return body[:n]
		}
	}
	return body
}

// VisibleProperties writes the properties that a consumer sees, by RabbitMQ's names.
func VisibleProperties(encoded []byte) (info.JSON, error) {
	if len(encoded) == 0 {
		return "{}", nil
	}
	p, err := property.Decode(property.Visible(encoded))
	if err != nil {
		return "", err
	}
	named := p.ToMap()
	for name, value := range named {
		if text, isText := value.(string); isText {
			named[name] = info.JSONText(text)
		}
	}
	if p.Present&property.Headers != 0 {
		named["headers"] = p.Headers.Describe()
	}
	text, err := json.Marshal(named)
	return info.JSON(text), err
}

// Groups turns a count of messages by facets into rows. Each row has the group's facet values, messages, bytes and oldest_age.
func Groups(t *selection.Tally, by []selection.Facet) []map[string]any {
	t.Sort()
	all := []map[string]any{}
	for _, g := range t.Groups {
		row := map[string]any{"messages": g.Messages, "bytes": g.Bytes, "oldest_age": g.OldestAge}
		for i, facet := range by {
			row[string(facet)] = g.Values[i]
		}
		all = append(all, row)
	}
	return all
}
