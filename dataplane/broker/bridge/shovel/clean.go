package shovel

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/property"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// cleaner cleans up after a shovel from an exchange that was edited or deleted. It unbinds, empties or deletes the shovel's buffers, which
// are the queues that the shovel has bound to its source exchange.
type cleaner struct {
	shovel
	emptying *bridge.Progress // nil until messages may be moved
	// deletesItself is set if the shovel, in its last known definition, deletes itself when it is done.
	deletesItself bool
	present       *state.Parameter // nil if the shovel was deleted
	// unrelatedURIs remembers addresses that were found not to lead to the buffer. The check cannot be repeated: once the shovel runs there, a
	// cluster of the same name looks like this one.
	unrelatedURIs []parameter.URI
}

// clean deals with the buffers of a shovel that was deleted or edited. The embedded shovel has the old definition, and now is the new
// source, or nil after a deletion. While emptying is nil, a buffer whose messages must be moved only yields bridge.ErrEmptying.
func (s *cleaner) clean(ctx context.Context, emptying *bridge.Progress) error {
	var now *parameter.End
	s.emptying, s.present = emptying, s.Find(s.key.VHost, s.key.Name)
	if p := s.present; p != nil {
		next, err := parameter.ParseShovel(p.Value)
		now = &next.Source
		if err != nil || reflect.DeepEqual(*now, s.Source) {
			return nil
		}
		s.deletesItself = next.WholeQueue || next.Count >= 0
	} else if s.deletesItself { // it may have finished on another node, so nobody chose to discard these messages
		return nil
	}
	c, err := s.dial(ctx, s.Source.URIs)
	if amqpclient.HasReplyCode(err, door.NotAllowed) {
		return nil // the virtual host is gone
	}
	if err != nil {
		return fmt.Errorf("queue '%s': %w", s.bufferName(s.site.Name()), err)
	}
	defer c.Close()
	s.Dialer.Guard(ctx, c, s.edited) // removals on c fail once the shovel has been edited again
	// A buffer is named after this cluster (its site). There may be another buffer, for a src-uri that names or once named no host.
	names := []string{s.bufferName(s.site.Name())}
	if c.URI.IsLocal || s.hasLocalBuffer(c) {
		names = append(names, s.bufferName(localSite))
	}
	for _, name := range names {
		err := s.cleanBuffer(ctx, c, name, now)
		// these two errors mean that the buffer was never declared
		if err != nil && !amqpclient.HasReplyCode(err, door.AccessRefused) && !amqpclient.IsNotFound(err) {
			return fmt.Errorf("queue '%s' at %s: %w", name, c.URI.Redacted(), err)
		}
	}
	return nil
}

// cleanBuffer deletes the buffer if the shovel was deleted (now is nil). Otherwise now is the shovel's new source, and the old binding is
// removed. If the new source does not lead to this buffer, the buffer is also emptied and deleted.
func (s *cleaner) cleanBuffer(ctx context.Context, c *bridge.Connection, name string, now *parameter.End) error {
	if now == nil {
		return c.DeleteUnshared(ctx, name)
	}
	if _, err := c.Inspect(name); err != nil {
		return err
	}
	used, unreachable := s.wouldUseBuffer(ctx, *now, c, name)
	was := bindingOf(s.Source, name)
	if unreachable != nil || used && reflect.DeepEqual(was, bindingOf(*now, name)) {
		return unreachable
	}
	if err := c.MayRemove(); err != nil {
		return err
	}
	if used { // bind first, so that no message matching both bindings is lost; the shovel reports a failure
		_ = c.Do(func(ch *amqpclient.Channel) error { return ch.QueueBind(bindingOf(*now, name), false) })
	}
	err := c.Do(func(ch *amqpclient.Channel) error { return ch.QueueUnbind(was) })
	// The buffer stays if the new definition reads it, as its buffer or as its source queue, or if it could not be unbound.
	if used || now.Queue != nil && *now.Queue == name || err != nil && !amqpclient.IsNotFound(err) { // the exchange may be gone
		return err
	}
	return s.empty(ctx, c, name)
}

// wouldUseBuffer reports whether a shovel with the given source would use the buffer that c reaches under this name.
func (s *cleaner) wouldUseBuffer(ctx context.Context, source parameter.End, c *bridge.Connection, name string) (bool, error) {
	if source.Exchange == nil || reflect.DeepEqual(source.URIs, s.unrelatedURIs) {
		return false, nil
	}
	found, err := s.Dialer.LeadsTo(ctx, source.URIs, "/", c, name)
	if !found && err == nil {
		s.unrelatedURIs = source.URIs
	}
	return found, err
}

// empty moves a buffer's messages to their original destination, and then deletes the buffer.
func (s *cleaner) empty(ctx context.Context, c *bridge.Connection, name string) (err error) {
	if s.emptying == nil {
		err := c.Retire(name, func(bridge.Backlog) (bool, error) { return false, bridge.ErrEmptying })
		if errors.Is(err, bridge.ErrAwaitsCopy) {
			return fmt.Errorf("%w: %w", bridge.ErrEmptying, err)
		}
		return err
	}
	// A copy of the old shovel moves the messages, with no limit on their number.
	last := s.shovel
	last.from, last.progress = c, s.emptying
	last.count, last.position = &count{left: -1, known: true}, &position{}
	if last.properties, err = property.FromMap(bridge.Table(s.Properties)); err != nil {
		return err
	}
	defer last.closeDestination()
	return bridge.EmptyUntil(ctx, s.edited, func(ctx context.Context) error { return c.Retire(name, last.backlogMover(ctx, name)) })
}

// edited reports whether the shovel's definition has changed again since this clean-up began.
func (s *cleaner) edited() bool {
	p := s.Find(s.key.VHost, s.key.Name)
	if p == nil || s.present == nil {
		return p != s.present
	}
	return p.Value != s.present.Value
}
