package reconcile

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"maps"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/message/field"
	"warren/metadata/state"
)

// This file describes how two versions of an object differ.

// fieldName names a property of an object, or one of its arguments or keys. The two are kept apart, because an argument may be called "type".
type fieldName struct {
	isKey bool
	name  string
}

// fields holds the values of an object as JSON text.
type fields map[fieldName]string

// usualValues are the properties that the description of a new object leaves out.
var usualValues = fields{
	{name: "type"}: `"classic"`, {name: "durable"}: "true", {name: "auto_delete"}: "false", {name: "internal"}: "false",
	{name: "priority"}: "0", {name: "tags"}: "[]", {name: "description"}: `""`, {name: "default_queue_type"}: `""`,
	{name: "tracing"}: "false", {name: "protected_from_deletion"}: "false",
}

// secretFields are the properties whose values never appear in a report. A global parameter's value is among them, because applications
// store anything there.
var secretFields = []fieldName{{name: "password"}, {name: "value"}}

// hidden replaces a secret value.
const hidden = `"(hidden)"`

// properties makes fields of alternating names and values.
func properties(pairs ...any) fields {
	f := fields{}
	for pair := range slices.Chunk(pairs, 2) {
		f[fieldName{name: pair[0].(string)}] = jsonText(pair[1])
	}
	return f
}

func (f fields) withArguments(arguments info.Arguments) fields {
	for _, a := range arguments {
		f[fieldName{true, a.Name}] = jsonText(a.Value)
	}
	return f
}

// withKeys adds the members of a JSON object. Any other JSON value, such as a set of upstreams, becomes the property "definition".
func (f fields) withKeys(text string) fields {
	var members map[string]json.RawMessage
	if json.Unmarshal([]byte(text), &members) != nil {
		f[fieldName{name: "definition"}] = canonical(text)
	}
	for key, value := range members {
		f[fieldName{true, key}] = canonical(string(value))
	}
	return f
}

func (f fields) withLimits(limits *state.Limits) fields {
	if limits != nil {
		for _, l := range limits.Limits {
			f[fieldName{true, l.Name}] = jsonText(l.Value)
		}
	}
	return f
}

// queueFields describes a queue. The type is a property, whether an argument names it or not.
func queueFields(t state.QueueType, durable, autoDelete bool, arguments info.Arguments) fields {
	f := properties("type", t.String(), "durable", durable, "auto_delete", autoDelete).withArguments(arguments)
	delete(f, fieldName{true, state.ArgQueueType})
	return f
}

// declarationFields describes what an alteration can change of a queue.
func declarationFields(q *state.Queue) fields {
	return queueFields(q.DeclaredType(), q.Durable, q.AutoDelete, field.DescribeTable(q.Arguments))
}

func exchangeFields(x info.Exchange) fields {
	return properties("type", x.Type, "durable", x.Durable, "auto_delete", x.AutoDelete, "internal", x.Internal).withArguments(x.Arguments)
}

// fieldsOf describes a record of objectsOf. It returns nil for nil.
func fieldsOf(record any) fields {
	switch r := record.(type) {
	case userRecord:
		f := properties("tags", info.Tags(r.user.Tags)).withLimits(r.limits)
		if len(r.user.PasswordHash) > 0 {
			f[fieldName{name: "password"}] = base64.StdEncoding.EncodeToString(r.user.PasswordHash)
		}
		return f
	case *state.Global:
		if r.Name == state.ClusterNameParameter {
			return fields{{name: "name"}: r.Value}
		}
		return fields{{name: "value"}: canonical(r.Value)}
	case *state.Vhost:
		return properties("description", r.Description, "tags", info.Tags(r.Tags), "default_queue_type", r.DefaultQueueType,
			"tracing", r.Tracing, "protected_from_deletion", r.Protected)
	case *state.Limits:
		return fields{}.withLimits(r)
	case *state.Permission:
		return properties("configure", r.Configure, "write", r.Write, "read", r.Read)
	case *state.TopicPermission:
		return properties("write", r.Write, "read", r.Read)
	case *state.Parameter:
		return fields{}.withKeys(r.Value)
	case *state.Policy:
		return properties("pattern", r.Pattern, "apply-to", r.ApplyTo, "priority", r.Priority).withKeys(r.Definition.JSON())
	case *state.Exchange:
		return exchangeFields(info.Exchange{
			Type: r.Type, Durable: r.Durable, AutoDelete: r.AutoDelete, Internal: r.Internal, Arguments: field.DescribeTable(r.Arguments),
		})
	case *state.Queue:
		f := declarationFields(r)
		f[fieldName{name: "protected_from_deletion"}] = jsonText(r.Protected)
		return f
	case *state.Binding:
		return fields{}.withArguments(field.DescribeTable(r.Arguments))
	}
	return nil
}

// differingFields returns the names of the fields whose values differ: the properties, and then the keys, each sorted by name.
func differingFields(before, after fields) []fieldName {
	all := fields{}
	maps.Copy(all, before)
	maps.Copy(all, after)
	maps.DeleteFunc(all, func(name fieldName, _ string) bool { return before[name] == after[name] })
	return slices.SortedFunc(maps.Keys(all), func(a, b fieldName) int {
		switch {
		case a.isKey == b.isKey:
			return cmp.Compare(a.name, b.name)
		case a.isKey:
			return 1
		}
		return -1
	})
}

// describe returns the change of an object whose fields go from before to after. before is nil for a new object, and after for a removed
// one. Of a removed object, only a binding's arguments are described, because they tell it from other bindings.
func describe(o object, before, after fields) admin.ApplyChange {
	c := admin.ApplyChange{Action: admin.ActionChange, VHost: o.vhost, Kind: o.kind, Name: o.label(), Fields: []admin.FieldChange{}}
	switch {
	case before == nil:
		c.Action = admin.ActionAdd
	case after == nil:
		c.Action = admin.ActionRemove
	}
	if after == nil && o.kind != kindBinding {
		return c
	}
	for _, name := range differingFields(before, after) {
		if before != nil || usualValues[name] != after[name] {
			c.Fields = append(c.Fields, admin.FieldChange{Name: name.name, Before: shown(name, before[name]), After: shown(name, after[name])})
		}
	}
	return c
}

// shown returns the value of a field as a report may show it.
func shown(name fieldName, value string) string {
	if value != "" && slices.Contains(secretFields, name) {
		return hidden
	}
	return value
}
