// Package events tells operators what happens in a cluster, both live (consume_event_stream) and in the log.
//
// Events that RabbitMQ has too keep its names and fields. Events are not stored, so a watcher sees only those after it began.
//
// Every node applies each change of the metadata, so the events of such a change are "shared": every node sees them.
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

// Event is one event. The values of Fields are strings, booleans, integers and the types of objects.go.
type Event struct {
	Name   string
	At     time.Time
	Fields []Field
	Missed int // how many events before this one the watcher missed because it was too slow
}

// Field is one property of an Event.
type Field struct {
	Name  string
	Value any
}

// Stream publishes the events of one node. Its methods may be called from any goroutine, and only Watch blocks.
type Stream struct {
	self    string
	traffic *traffic.Registry
	feed    broadcast.Feed[Event]
	// incidents carries only the events of Publish and PublishShared. Its watcher is always there, and must not make the node describe every
	// connection and queue.
	incidents broadcast.Feed[Event]

	exchange atomic.Pointer[Exchange]
}

// Exchange passes events on to AMQP clients. Its methods must not block.
type Exchange interface {
	// WantsEvents reports whether PublishEvent should be called. shared says that every node sees the event, so that only one node should
	// publish it.
	WantsEvents(shared bool) bool
	PublishEvent(Event)
}

// Connect passes events to x as well, until disconnect is called.
func (s *Stream) Connect(x Exchange) (disconnect func()) {
	s.exchange.Store(&x)
	return func() { s.exchange.CompareAndSwap(&x, nil) }
}

// hasAudience reports whether a watcher or the exchange would receive an event. shared says that every node sees the event.
func (s *Stream) hasAudience(shared bool) bool {
	x := s.exchange.Load()
	return s.feed.HasFollowers() || (x != nil && (*x).WantsEvents(shared))
}

// New makes the stream of the node called self. It also counts the events of connections and queues in traffic.
func New(self string, traffic *traffic.Registry) *Stream {
	return &Stream{self: self, traffic: traffic}
}

// Watch calls row for each event from now on. It returns nil when ctx ends, or the error of row.
func (s *Stream) Watch(ctx context.Context, row func(Event) error) error {
	return watch(ctx, &s.feed, row)
}

// WatchIncidents is Watch for the events of Publish and PublishShared, such as alarms and lost messages.
func (s *Stream) WatchIncidents(ctx context.Context, row func(Event) error) error {
	return watch(ctx, &s.incidents, row)
}

func watch(ctx context.Context, feed *broadcast.Feed[Event], row func(Event) error) error {
	w := feed.Follow()
	defer w.Close()
	return w.Each(ctx, func(e Event, missed int) error {
		e.Missed = missed
		return row(e)
	})
}

// Publish hands an event to the watchers. fields alternates names and values.
func (s *Stream) Publish(name string, fields ...any) {
	s.incidents.Send(s.publish(false, name, fields))
}

// PublishShared is Publish for an event that every node sees.
func (s *Stream) PublishShared(name string, fields ...any) {
	s.incidents.Send(s.publish(true, name, fields))
}

// publish hands an event to the watchers of Watch and to the exchange, and returns it.
func (s *Stream) publish(shared bool, name string, fields []any) Event {
	e := Event{Name: name, At: clock.Read(s.traffic.Clock).Real.Time()}
	for i := 0; i+1 < len(fields); i += 2 {
		e.Fields = append(e.Fields, Field{fields[i].(string), fields[i+1]})
	}
	s.feed.Send(e)
	if x := s.exchange.Load(); x != nil && (*x).WantsEvents(shared) {
		(*x).PublishEvent(e)
	}
	return e
}

// ClientEvent publishes an event of a client of this node, and counts it. It calls fields only if somebody would receive the event.
func (s *Stream) ClientEvent(name string, fields func() []any) {
	switch name {
	case "connection.created":
		s.traffic.Node.Count(info.ConnectionCreated, 1)
	case "connection.closed":
		s.traffic.Node.Count(info.ConnectionClosed, 1)
	}
	if s.hasAudience(false) {
		s.publish(false, name, fields())
	}
}

// Apply publishes the events of a change of the metadata. It also counts the creation, deletion and promotion of queues whose master is or
// was on this node.
func (s *Stream) Apply(c state.Change) {
	if d, ok := queueCounter(c, s.self); ok {
		s.traffic.Node.Count(d, 1)
	}
	if s.hasAudience(true) { // Skipped if nobody listens, because a node's death may delete thousands of queues, and a failover waits for this.
		publishChange(c, func(name string, fields ...any) { s.publish(true, name, fields) })
	}
}
