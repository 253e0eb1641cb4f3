package property

import (
	"math"
	"slices"
	"unicode/utf8"

	"warren/dataplane/message"
	"warren/dataplane/message/field"
)

// HeaderSentBack is a header of a dead letter that an operator has moved back to a queue from which it was dead-lettered. Its value is that
// queue's name.
const HeaderSentBack = "x-sent-back-to"

// restoreKeys returns the routing key with which a message is dead-lettered from a queue, and may edit its headers. A message that was sent
// back arrived with the queue's name as its key, which the dead letter exchange may not route. So it gets the keys of its last death in
// that queue again.
func restoreKeys(m *message.Message, headers field.Table, queue string) (key string) {
	if to, _ := headers[HeaderSentBack].(string); to != queue || m.Exchange != "" || m.RoutingKey != queue {
		return m.RoutingKey
	}
	delete(headers, HeaderSentBack)
	deaths, _ := headers["x-death"].([]any)
	for _, d := range deaths {
		death, _ := d.(field.Table)
		keys, _ := death["routing-keys"].([]any)
		if death["queue"] != queue || len(keys) == 0 || slices.ContainsFunc(keys, notAKey) {
			continue
		}
		if len(keys) > 1 {
			headers["CC"] = keys[1:]
		}
		return keys[0].(string)
	}
	return m.RoutingKey
}

// notAKey reports whether a value from x-death cannot be used as a routing key.
func notAKey(v any) bool {
	key, isText := v.(string)
	return !isText || len(key) > math.MaxUint8 || !utf8.ValidString(key)
}
