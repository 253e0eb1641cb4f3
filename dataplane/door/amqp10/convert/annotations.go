package convert

import (
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"warren/dataplane/door"
	"warren/dataplane/message/amqp10wire"
	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
)

// The message annotations of AMQP 1.0 that have a special meaning in RabbitMQ.
const (
	basicType    = "x-basic-type"
	exchangeName = "x-exchange"
	routingKey   = "x-routing-key"
	extraKeys    = "x-cc"
	receivedTime = "x-opt-rabbitmq-received-time"
	deaths       = "x-opt-deaths"
)

// AddAnnotations stores message annotations as headers. It skips those that describe a single delivery, so that a client can republish a
// message that it has received.
func AddAnnotations(headers door.Table, annotations amqp10wire.Map) {
	for _, e := range annotations {
		name, _ := amqp10wire.Text(e.Key)
		v, ok := Field(e.Value)
		switch {
		case !ok:
		case name == extraKeys:
			headers["CC"] = v
		case name == receivedTime:
			if at, isTime := e.Value.(amqp10wire.Timestamp); isTime {
				headers[property.HeaderTimestamp] = int64(at)
			}
		case mapsToHeader(name):
			headers[name] = v
		}
	}
}

// mapsToHeader reports whether an annotation maps directly to the header of the same name.
func mapsToHeader(name string) bool {
	switch name {
	case exchangeName, routingKey, deaths, "x-death", deliveryCount, extraKeys, receivedTime:
		return false
	}
	return strings.HasPrefix(name, "x-") && !strings.HasPrefix(name, "x-basic-") && len(name) <= maxShort &&
		!property.IsInternal(name)
}

// KeepTypes adds headers that preserve the AMQP 1.0 types of annotations. Without them, a symbol would come back as a string, for example.
// Call it after AddAnnotations if the original section is not stored, as for the annotations of a consumer's outcome; see
// [property.AnnotationPrefix].
func KeepTypes(headers door.Table, annotations amqp10wire.Map) {
	for _, e := range annotations {
		name, _ := amqp10wire.Text(e.Key)
		if key := property.AnnotationPrefix + name; mapsToHeader(name) && len(key) <= maxShort {
			// An empty value says that the annotation's own header preserves its type. Otherwise the value is the annotation's encoding.
			headers[key] = ""
			if !reflect.DeepEqual(Value(headers[name]), e.Value) {
				headers[key] = string(amqp10wire.Append(nil, e.Value))
			}
		}
	}
}

// restoreTypes adds the typed annotations that KeepTypes has stored to set, except those whose headers have changed since.
func restoreTypes(headers door.Table, set map[string]any) {
	for key, keptSection := range headers {
		name, typed := strings.CutPrefix(key, property.AnnotationPrefix)
		if encoded, _ := keptSection.(string); typed && encoded != "" && mapsToHeader(name) {
			v, _, err := amqp10wire.Decode([]byte(encoded))
			if header, has := Field(v); err == nil && (!has || reflect.DeepEqual(header, headers[name])) {
				set[text(name)] = v
			}
		}
	}
}

// deliveryAnnotations returns the annotations for a delivery: the message's own, overridden by set, which holds those that the broker adds,
// and by the headers that were added or changed since the publish. Unchanged annotations keep their original types.
func deliveryAnnotations(own, applicationProperties amqp10wire.Map, headers door.Table, set map[string]any) amqp10wire.Map {
	// published has the headers that the original sections yield, so that later changes can be told from them.
	var published door.Table
	if len(own)+len(applicationProperties) > 0 {
		published = Table(applicationProperties)
		AddAnnotations(published, own)
	}
	for name, v := range headers {
		switch was, had := published[name]; {
		case property.IsInternal(name) || set[name] != nil || had && reflect.DeepEqual(was, v):
		case name == "CC":
			set[extraKeys] = Value(v)
		case name == "x-death":
			set[deaths] = deathsOf(v)
		case name == property.HeaderTimestamp:
			if at, ok := field.Integer(v); ok {
				set[receivedTime] = amqp10wire.Timestamp(at)
			}
		case strings.HasPrefix(name, "x-"):
			set[text(name)] = Value(v)
		}
	}
	restoreTypes(headers, set)
	all := slices.DeleteFunc(own, func(e amqp10wire.Entry) bool {
		name, _ := amqp10wire.Text(e.Key)
		_, replaced := set[name]
		return replaced
	})
	for _, name := range slices.Sorted(maps.Keys(set)) {
		all = append(all, amqp10wire.Entry{Key: amqp10wire.Symbol(name), Value: set[name]})
	}
	return all
}

// deathsOf converts the header x-death to the annotation x-opt-deaths. The header records only the first time of each kind of death, so
// that also serves as the last time.
func deathsOf(header any) amqp10wire.Array {
	var all []amqp10wire.Map
	for _, item := range amqp10wire.Items(header) {
		t, _ := item.(door.Table)
		var death amqp10wire.Map
		add := func(name amqp10wire.Symbol, v any) { death = append(death, amqp10wire.Entry{Key: name, Value: v}) }
		textOf := func(v any) string {
			s, _ := v.(string)
			return text(s)
		}
		if ttl, err := strconv.ParseUint(textOf(t["original-expiration"]), 10, 32); err == nil {
			add("ttl", uint32(ttl))
		}
		count, _ := field.Integer(t["count"])
		var keys []string
		for _, key := range amqp10wire.Items(t["routing-keys"]) {
			keys = append(keys, textOf(key))
		}
		add("queue", textOf(t["queue"]))
		add("reason", amqp10wire.Symbol(textOf(t["reason"])))
		add("count", uint64(count))
		add("first-time", Value(t["time"]))
		add("last-time", Value(t["time"]))
		add("exchange", textOf(t["exchange"]))
		add("routing-keys", amqp10wire.ArrayOf(keys...))
		all = append(all, death)
	}
	return amqp10wire.ArrayOf(all...)
}
