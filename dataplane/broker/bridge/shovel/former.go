package shovel

import (
	"context"
	"fmt"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// unbindFormer removes the bindings that the shovel's queue at its source exchange (the buffer) had before the shovel was edited. The job
// that an edit has ended also does that, but only if it reaches the source before its node stops.
func (s *shovel) unbindFormer(ctx context.Context, buffer string) error {
	p, own := s.Find(s.key.VHost, s.key.Name), bindingOf(s.Source, buffer)
	// Nothing is unbound unless the shovel's present definition has former bindings, and still has the binding of this run.
	if p == nil || len(p.FormerBindings) == 0 || state.SourceBindingOf(p.Value) != (state.SourceBinding{Exchange: own.Source, Key: own.RoutingKey}) {
		return nil
	}
	c, err := s.dial(ctx, []parameter.URI{s.from.URI})
	if err != nil {
		return err
	}
	defer c.Close()
	// After another edit, the new definition may use a former binding again. Guard makes MayRemove fail in that case.
	s.Dialer.Guard(ctx, c, (&cleaner{shovel: *s, present: p}).edited)
	if err := c.MayRemove(); err != nil {
		return err
	}
	note := bridge.NewProgressNote(p)
	note.Unbound = true // tells the metadata that no former binding is left
	for _, b := range p.FormerBindings {
		err := c.Do(func(ch *amqpclient.Channel) error {
			return ch.QueueUnbind(door.Binding{Source: b.Exchange, Destination: buffer, RoutingKey: b.Key})
		})
		if err == nil || amqpclient.IsNotFound(err) {
			continue
		}
		if err = fmt.Errorf("unbind queue '%s' from exchange '%s' with key '%s': %w", buffer, b.Exchange, b.Key, err); !amqpclient.HasReplyCode(err, door.AccessRefused) {
			return err
		}
		// The binding may be gone already, or have been made by another user at another broker.
		s.progress.Warn("shovel may not remove a former binding; remove it if it exists", err)
		note.Unbound = false
	}
	return s.RecordProgress(ctx, note)
}
