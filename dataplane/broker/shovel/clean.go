package shovel

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"warren/dataplane/amqp"
	"warren/dataplane/broker/bridge"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// emptyingTime is for how long one call of clean moves messages. The shovel's next job waits for the first.
const emptyingTime = 3 * time.Second

// clean deals with the buffers of a shovel that was deleted or edited.
func (s *shovel) clean(ctx context.Context) error {
	var now *parameter.End
	if p := s.Find(s.key.VHost, s.key.Name); p != nil {
		next, err := parameter.ParseShovel(p.Value)
		if now = &next.Source; err != nil || reflect.DeepEqual(*now, s.Source) {
			return nil
		}
	}
	if !s.enabled(state.FeatureBridges) {
		return nil
	}
	c, err := s.dial(ctx, s.Source.URIs)
	if amqp.Refused(err, amqp.NotAllowed) {
		return nil // the virtual host is gone
	}
	if err != nil {
		return fmt.Errorf("queue '%s': %w", s.bufferName(s.site.Name()), err)
	}
	defer c.Close()
	names := []string{s.bufferName(s.site.Name())}
	if c.URI.Local || s.hasLocalBuffer(c) {
		names = append(names, s.bufferName(localSite))
	}
	for _, name := range names {
		err := s.cleanBuffer(ctx, c, name, now)
		if err != nil && !amqp.Refused(err, amqp.AccessRefused) && !amqp.Refused(err, amqp.NotFound) { // then it was never declared
			return fmt.Errorf("queue '%s' at %s: %w", name, c.URI.Redacted(), err)
		}
	}
	return nil
}

// cleanBuffer deletes the buffer of a shovel that is gone. If the shovel has the source now, it gives up the old binding,
// and a buffer that it does not find there is emptied and deleted.
func (s *shovel) cleanBuffer(ctx context.Context, c *bridge.Connection, name string, now *parameter.End) error {
	if now == nil {
		return c.DeleteQueue(name)
	}
	if _, err := c.Inspect(name); err != nil {
		return err
	}
	used, unreachable := s.finds(ctx, *now, c, name)
	was := bindingOf(s.Source, name)
	if unreachable != nil || used && reflect.DeepEqual(was, bindingOf(*now, name)) {
		return unreachable
	}
	err := c.Do(func(ch *amqp.OutboundChannel) error { return ch.QueueUnbind(was) })
	if used || err != nil && !amqp.Refused(err, amqp.NotFound) { // the exchange may be gone
		return err
	}
	return s.empty(ctx, c, name)
}

// finds reports whether a shovel from a source would find a buffer that c has. Clusters may have the same name.
func (s *shovel) finds(ctx context.Context, source parameter.End, c *bridge.Connection, name string) (bool, error) {
	if source.Exchange == nil {
		return false, nil
	}
	other, err := s.dial(ctx, source.URIs)
	if err != nil {
		return false, err
	}
	defer other.Close()
	if other.VHost != c.VHost || other.Cluster() != c.Cluster() {
		return false, nil
	}
	if _, err = other.Inspect(name); amqp.Refused(err, amqp.NotFound) {
		return false, nil
	}
	return err == nil, err
}

// empty moves what a buffer holds to the destination that it was meant for, and then deletes the buffer.
func (s *shovel) empty(ctx context.Context, c *bridge.Connection, name string) (err error) {
	last := *s
	last.from, last.progress = c, bridge.Unwatched()
	last.count, last.position = &count{left: -1, known: true}, &position{}
	if last.properties, err = amqp.NamedProperties(bridge.Table(s.Properties)); err != nil {
		return err
	}
	defer last.closeDestination()
	ctx, cancel := context.WithTimeout(ctx, emptyingTime)
	defer cancel()
	switch err := last.retire(ctx, []string{name}); {
	case err == nil:
		return nil
	case last.progress.HasMoved():
		return bridge.ErrEmptying
	default: // it is not wrapped: a refusal by the destination must not look like one by the source
		return fmt.Errorf("%w: %v", bridge.ErrNotEmpty, err)
	}
}
