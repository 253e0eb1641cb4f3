// Package events tells operators what happens in a cluster: live, to those who watch a node (consume_event_stream), and in the log.
//
// Names and fields of events are RabbitMQ's where it has the event. Nothing is kept for those who come later.
package events

import (
	"context"
	"sync/atomic"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/base/info/traffic"
	"warren/dataplane/base/logs/broadcast"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// Event is one event. The values of Fields are strings, booleans and integers.
type Event struct {
	Name   string
	At     time.Time
	Fields []Field
	Missed int // events before this one that the watcher was too slow for
}

// Field is one property of an Event.
type Field struct {
	Name  string
	Value any
}

// Stream is the events of one node. Its methods may be called from any goroutine; none but Watch waits.
type Stream struct {
	self    string
	traffic *traffic.Register
	feed    broadcast.Feed[Event]

	exchange atomic.Pointer[Exchange]
}

// Exchange hands events to AMQP clients. No method waits.
type Exchange interface {
	// WantsEvents says whether PublishEvent is to be called. shared: every node sees the event, and one is to publish it.
	WantsEvents(shared bool) bool
	PublishEvent(Event)
}

// Connect gives events to x as well, until disconnect is called.
func (s *Stream) Connect(x Exchange) (disconnect func()) {
	s.exchange.Store(&x)
	return func() { s.exchange.CompareAndSwap(&x, nil) }
}

func (s *Stream) wanted(shared bool) bool {
	x := s.exchange.Load()
	return s.feed.Followed() || x != nil && (*x).WantsEvents(shared)
}

// New makes the stream of the node called self, which counts in traffic what clients and queues do.
func New(self string, traffic *traffic.Register) *Stream {
	return &Stream{self: self, traffic: traffic}
}

// Watch calls row for each event from now on, until ctx ends (nil) or row fails.
func (s *Stream) Watch(ctx context.Context, row func(Event) error) error {
	w := s.feed.Follow()
	defer w.Close()
	return w.Each(ctx, func(e Event, missed int) error {
		e.Missed = missed
		return row(e)
	})
}

// Publish hands an event to those who watch. fields are names and values in turn.
func (s *Stream) Publish(name string, fields ...any) { s.publish(false, name, fields) }

// PublishShared is Publish for an event that every node sees.
func (s *Stream) PublishShared(name string, fields ...any) { s.publish(true, name, fields) }

func (s *Stream) publish(shared bool, name string, fields []any) {
	if !s.wanted(shared) {
		return
	}
	e := Event{Name: name, At: clock.Read(s.traffic.Clock).Real.Time()}
	for i := 0; i+1 < len(fields); i += 2 {
		e.Fields = append(e.Fields, Field{fields[i].(string), fields[i+1]})
	}
	s.feed.Send(e)
	if x := s.exchange.Load(); x != nil && (*x).WantsEvents(shared) {
		(*x).PublishEvent(e)
	}
}

// ClientEvent publishes an event of a client of this node, and counts it.
func (s *Stream) ClientEvent(name string, fields ...any) {
	switch name {
	case "connection.created":
		s.traffic.Node.Count(info.ConnectionCreated, 1)
	case "connection.closed":
		s.traffic.Node.Count(info.ConnectionClosed, 1)
	}
	s.Publish(name, fields...)
}

// Apply publishes what a change of the metadata means, and counts what became of the queues whose master is or was here.
func (s *Stream) Apply(c state.Change) {
	if d, ok := queueDeed(c, s.self); ok {
		s.traffic.Node.Count(d, 1)
	}
	if s.wanted(true) { // a node's death may delete thousands of queues, and a failover waits for this
		describe(c, s.PublishShared)
	}
}
