package convert

import (
	"encoding/hex"
	"fmt"
	"maps"
	"math"
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"

	"warren/dataplane/door"
	"warren/dataplane/message/amqp10wire"
)

// maxShort is the maximum length of a short string of AMQP 0-9-1, the type of names and of most properties.
const maxShort = math.MaxUint8

// Field converts a value of AMQP 1.0 to a value of a field table. It reports false for a type that a table cannot hold.
func Field(v any) (any, bool) {
	switch v := v.(type) {
	case amqp10wire.Symbol:
		return string(v), true
	case float32:
		return v, isFinite(float64(v))
	case float64:
		return v, isFinite(v)
	case uint64:
		return int64(v), true
	case amqp10wire.Timestamp:
		return door.Timestamp(v / 1000), true
	case amqp10wire.UUID:
		return urn(v), true
	case amqp10wire.Map:
		return Table(v), true
	case []any, amqp10wire.Array:
		list := []any{}
		for _, item := range amqp10wire.Items(v) {
			if f, ok := Field(item); ok {
				list = append(list, f)
			}
		}
		return list, true
	case amqp10wire.Raw, amqp10wire.Described:
		return nil, false
	}
	return v, true
}

// isFinite is false for NaN and infinities, which make the Python client pika close its connection. RabbitMQ omits them too.
func isFinite(f float64) bool { return !math.IsNaN(f) && !math.IsInf(f, 0) }

// Table converts a map to a field table, and omits the entries that a table cannot hold.
func Table(m amqp10wire.Map) door.Table {
	t := make(door.Table, len(m))
	for _, e := range m {
		name, named := amqp10wire.Text(e.Key)
		if v, ok := Field(e.Value); ok && named && len(name) <= maxShort {
			t[name] = v
		}
	}
	return t
}

// Value converts a value of a field table to one of AMQP 1.0. It is the inverse of Field.
func Value(field any) any {
	switch v := field.(type) {
	case string:
		if !utf8.ValidString(v) || strings.Contains(v, "\x00") {
			return []byte(v)
		}
	case door.Timestamp:
		return amqp10wire.Timestamp(v * 1000)
	case door.Decimal:
		return float64(int32(v.Value)) / math.Pow10(int(v.Scale))
	case door.Table:
		return Map[amqp10wire.Symbol](v)
	case []any:
		list := make([]any, len(v))
		for i := range v {
			list[i] = Value(v[i])
		}
		return list
	}
	return field
}

// Map converts a field table to a map with sorted keys of the type Key. It is the inverse of Table.
func Map[Key string | amqp10wire.Symbol](t door.Table) amqp10wire.Map {
	m := make(amqp10wire.Map, 0, len(t))
	for _, name := range slices.Sorted(maps.Keys(t)) {
		m = append(m, amqp10wire.Entry{Key: Key(text(name)), Value: Value(t[name])})
	}
	return m
}

// text replaces invalid UTF-8 in a string from another protocol, because clients of AMQP 1.0 fail on it.
func text(s string) string { return strings.ToValidUTF8(s, "\uFFFD") }

const urnPrefix = "urn:uuid:"

func urn(u amqp10wire.UUID) string {
	return fmt.Sprintf("%s%x-%x-%x-%x-%x", urnPrefix, u[:4], u[4:6], u[6:8], u[8:10], u[10:])
}

// identifier converts a message ID or correlation ID to AMQP 1.0. A UUID URN becomes a UUID.
func identifier(id string) any {
	if digits, isURN := strings.CutPrefix(id, urnPrefix); isURN {
		b, _ := hex.DecodeString(strings.ReplaceAll(digits, "-", "")) // the comparison below catches invalid digits
		if len(b) == len(amqp10wire.UUID{}) && strings.EqualFold(urn(amqp10wire.UUID(b)), id) {
			return amqp10wire.UUID(b)
		}
	}
	return Value(id)
}

// Escape percent-encodes a name for an address.
func Escape(name string) string { return strings.ReplaceAll(url.QueryEscape(name), "+", "%20") }

// QueueAddress is the address of a queue.
func QueueAddress(name string) string { return "/queues/" + Escape(name) }

// replyQueue extracts the queue's name from a queue address. Any other address is returned unchanged.
func replyQueue(address string) string {
	if escaped, ok := strings.CutPrefix(address, "/queues/"); ok {
		if name, err := url.PathUnescape(escaped); err == nil {
			return name
		}
	}
	return strings.TrimPrefix(address, "/queue/")
}
