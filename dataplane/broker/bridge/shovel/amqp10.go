package shovel

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/bridge/transfer"
	"warren/dataplane/message/amqp10wire"
	"warren/metadata/parameter"
)

// followAddress moves the messages of a source of AMQP 1.0.
func (s *shovel) followAddress(ctx context.Context) error {
	in, err := bridge.DialFirst(s.Source.URIs, s.attempt, func(u parameter.URI) (*bridge.Receiver, error) {
		return s.Dialer.Receive(ctx, u, s.Source.Address, "Shovel "+s.key.Name, transfer.ModeOf(s.AckMode))
	})
	if err != nil {
		return fmt.Errorf("source: %w", err)
	}
	defer in.Close()
	defer s.closeDestination()
	s.receiver = in
	s.loadPosition()
	// A shovel that ends after a number of messages (src-delete-after) replicates its position, so that another node can continue the
	// count.
	if s.countsMessages() {
		defer s.keepReplicated(ctx)()
	}
	return s.flow(ctx, in, s.Source.Address).Run(ctx)
}

// attachDestination connects to a destination of AMQP 1.0, and has the messages edited if the shovel's settings ask for that.
func (s *shovel) attachDestination(ctx context.Context) (*bridge.Sender, error) {
	out, err := bridge.DialFirst(s.Destination.URIs, s.attempt, func(u parameter.URI) (*bridge.Sender, error) {
		return s.Dialer.Send(ctx, u, s.Destination.Address, "Shovel "+s.key.Name)
	})
	if err != nil {
		return nil, fmt.Errorf("destination: %w", err)
	}
	s.sender = out
	if s.AddForwardHeaders || s.AddTimestamp || !s.Sections.Empty() {
		out.Edit = s.editSections
	}
	return out, nil
}

// uris returns the source and destination URIs in use, without passwords.
func (s *shovel) uris() (from, to string) {
	if s.receiver != nil {
		from = s.receiver.URI.Redacted()
	} else {
		from = s.from.URI.Redacted()
	}
	if s.sender != nil {
		return from, s.sender.URI.Redacted()
	}
	return from, s.to.URI.Redacted()
}

// editSections applies the shovel's annotations and properties to an encoded message of AMQP 1.0. Sections for which the shovel has no
// settings are copied unchanged.
func (s *shovel) editSections(encoded []byte) ([]byte, error) {
	m, err := amqp10wire.ParseMessage(encoded)
	if err != nil {
		return nil, err
	}
	annotations := map[string]any{}
	maps.Copy(annotations, s.Sections.Annotations)
	if s.AddForwardHeaders {
		annotations["x-opt-shovelled-by"] = s.Cluster
		annotations["x-opt-shovel-type"], annotations["x-opt-shovel-name"] = s.Type, s.key.Name
	}
	if s.AddTimestamp {
		annotations["x-opt-shovelled-timestamp"] = int64(s.now())
	}
	return slices.Concat(
		m.Encoded(amqp10wire.KindHeader),
		withEntries[amqp10wire.Symbol](m, amqp10wire.KindMessageAnnotations, m.Annotations, annotations),
		withProperties(m, s.Sections.Properties),
		withEntries[string](m, amqp10wire.KindApplicationProperties, m.ApplicationProperties, s.Sections.Application),
		m.Encoded(m.BodyKind), m.Encoded(amqp10wire.KindFooter),
	), nil
}

// withEntries encodes a section of m that is a map, whose entries are all, with the entries of set added or replaced.
func withEntries[Key string | amqp10wire.Symbol](m *amqp10wire.Message, kind amqp10wire.Kind, all amqp10wire.Map, set map[string]any) []byte {
	if len(set) == 0 {
		return m.Encoded(kind)
	}
	all = slices.DeleteFunc(all, func(e amqp10wire.Entry) bool {
		name, _ := amqp10wire.Text(e.Key)
		return set[name] != nil
	})
	for _, name := range slices.Sorted(maps.Keys(set)) {
		all = append(all, amqp10wire.Entry{Key: Key(name), Value: set[name]})
	}
	return amqp10wire.Append(nil, kind.Of(all))
}

// withProperties encodes the properties of m, with those replaced that set has as text.
func withProperties(m *amqp10wire.Message, set map[string]any) []byte {
	if len(set) == 0 {
		return m.Encoded(amqp10wire.KindProperties)
	}
	for position, name := range parameter.TextProperties() {
		switch text, given := set[name].(string); {
		case !given || name == "":
		case position == amqp10wire.UserID:
			m.Properties[position] = []byte(text)
		case position == amqp10wire.ContentType || position == amqp10wire.ContentEncoding:
			m.Properties[position] = amqp10wire.Symbol(text)
		default:
			m.Properties[position] = text
		}
	}
	return amqp10wire.Append(nil, amqp10wire.KindProperties.With(m.Properties[:]...))
}
