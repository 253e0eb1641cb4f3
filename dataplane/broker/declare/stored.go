package declare

import (
	"bytes"

	"warren/dataplane/message/field"
	"warren/metadata/state"
)

// StoredBinding returns the stored binding that is equivalent to b, or b itself if there is none. The metadata compare the encoded
// arguments of bindings byte by byte. Earlier releases encoded a 64-bit integer with the AMQP field type 'L', where Binding writes 'l', so
// a client's binding would otherwise not match the one that such a release has stored.
func StoredBinding(s *state.State, b state.Binding) state.Binding {
	if !bytes.ContainsRune(b.Arguments, 'l') {
		return b
	}
	for _, stored := range s.BindingsTo(b.Vhost, b.Kind, b.Destination) {
		if stored.Source != b.Source || stored.RoutingKey != b.RoutingKey || len(stored.Arguments) != len(b.Arguments) {
			continue
		}
		args, err := Arguments(stored.Arguments)
		if err != nil {
			continue
		}
		if encoded, err := field.AppendTable(nil, args); err == nil && bytes.Equal(encoded, b.Arguments) {
			return *stored
		}
	}
	return b
}
