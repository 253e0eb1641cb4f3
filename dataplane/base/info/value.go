package info

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"unicode/utf8"
)

// PID names a process of a node in RabbitMQ's form, <node.creation.id.serial>, which scripts parse. The zero PID means "none". Creation is
// the node's incarnation. ID and Serial distinguish the processes of one node.
type PID struct {
	Node     string `json:"node"`
	Creation uint64 `json:"creation"`
	ID       uint64 `json:"id"`
	Serial   uint64 `json:"serial"`
}

// String returns the PID in RabbitMQ's form, or "" for the zero PID.
func (p PID) String() string {
	if p == (PID{}) {
		return ""
	}
	return fmt.Sprintf("<%s.%d.%d.%d>", p.Node, p.Creation, p.ID, p.Serial)
}

// Alarm is a resource that a node is short of.
type Alarm struct {
	Node     string `json:"node"`
	Text     string `json:"text"`
	Resource string `json:"resource"`
}

// Resources of an Alarm. A lack of file descriptors blocks no publisher.
const (
	ResourceMemory      = "memory"
	ResourceDisk        = "disk"
	ResourceDescriptors = "file descriptors"
)

// NodeText is a text about a node.
type NodeText struct {
	Node string `json:"node"`
	Text string `json:"text"`
}

// Arguments is an AMQP table: the arguments of a declaration or the properties of a client.
type Arguments []Argument

// Argument is one entry of an AMQP table.
type Argument struct {
	Name  string `json:"name"`
	Value Value  `json:"value"`
}

// Get returns the value for a name. If the name is missing, the value's Kind is empty.
func (a Arguments) Get(name string) Value {
	for _, one := range a {
		if one.Name == name {
			return one.Value
		}
	}
	return Value{}
}

// Field returns an argument's value as JSON shows it, so that the HTTP API can select and sort by it.
func (a Arguments) Field(name string) (any, bool) {
	v := a.Get(name)
	return v.plain(), v.Kind != ""
}

// Kind is the AMQP type of a Value, by RabbitMQ's name for it (AMQP 0-9-1, 4.2.5.5, and RabbitMQ's errata).
type Kind string

// Kinds, and which field of Value holds the value.
const (
	KindLongStr   Kind = "longstr"   // Text
	KindBool      Kind = "bool"      // Bool
	KindByte      Kind = "byte"      // Int
	KindShort     Kind = "short"     // Int
	KindSignedInt Kind = "signedint" // Int
	KindLong      Kind = "long"      // Int
	KindTimestamp Kind = "timestamp" // Int, seconds since 1970
	KindFloat     Kind = "float"     // Float
	KindDouble    Kind = "double"    // Float
	KindTable     Kind = "table"     // Table
	KindArray     Kind = "array"     // List
	KindBinary    Kind = "binary"    // Text
	KindVoid      Kind = "void"      // nothing
)

// Value is one AMQP field value. In JSON it is the value alone, without its type.
type Value struct {
	Kind  Kind      `json:"kind"`
	Int   int64     `json:"int,omitempty"`
	Float float64   `json:"float,omitempty"`
	Bool  bool      `json:"bool,omitempty"`
	Text  string    `json:"text,omitempty"`
	List  []Value   `json:"list,omitempty"`
	Table Arguments `json:"table,omitempty"`
}

// MarshalJSON returns an object, {} for no arguments.
func (a Arguments) MarshalJSON() ([]byte, error) {
	var b bytes.Buffer
	b.WriteByte('{')
	for i, arg := range a {
		if i > 0 {
			b.WriteByte(',')
		}
		if err := appendJSON(&b, arg.Name); err != nil {
			return nil, err
		}
		b.WriteByte(':')
		if err := appendJSON(&b, arg.Value); err != nil {
			return nil, err
		}
	}
	b.WriteByte('}')
	return b.Bytes(), nil
}

// UnmarshalJSON reads an object. Whole numbers become longs, others doubles. null and an empty list are no arguments, as in files that
// RabbitMQ writes.
func (a *Arguments) UnmarshalJSON(b []byte) error {
	dec := json.NewDecoder(bytes.NewReader(b))
	dec.UseNumber()
	var v any
	if err := dec.Decode(&v); err != nil {
		return err
	}
	*a = nil
	switch v := v.(type) {
	case nil:
		return nil
	case []any:
		if len(v) == 0 {
			return nil
		}
	case map[string]any:
		*a = argumentsOf(v)
		return nil
	}
	return fmt.Errorf("arguments must be an object, not %s", b)
}

func argumentsOf(object map[string]any) Arguments {
	args := Arguments{}
	for _, name := range slices.Sorted(maps.Keys(object)) {
		args = append(args, Argument{name, valueOf(object[name])})
	}
	return args
}

// valueOf converts a decoded JSON value to an AMQP value.
func valueOf(v any) Value {
	switch v := v.(type) {
	case string:
		return Value{Kind: KindLongStr, Text: v}
	case bool:
		return Value{Kind: KindBool, Bool: v}
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return Value{Kind: KindLong, Int: n}
		}
		f, _ := v.Float64() // infinite beyond its range; declarations refuse that
		return Value{Kind: KindDouble, Float: f}
	case []any:
		list := Value{Kind: KindArray, List: make([]Value, len(v))}
		for i, e := range v {
			list.List[i] = valueOf(e)
		}
		return list
	case map[string]any:
		return Value{Kind: KindTable, Table: argumentsOf(v)}
	}
	return Value{Kind: KindVoid}
}

// MarshalJSON returns the value without its type.
func (v Value) MarshalJSON() ([]byte, error) {
	var b bytes.Buffer
	err := appendJSON(&b, v.plain())
	return b.Bytes(), err
}

func (v Value) plain() any {
	switch v.Kind {
	case KindBool:
		return v.Bool
	case KindFloat, KindDouble:
		return JSONNumber(v.Float)
	case KindTable:
		return v.Table
	case KindArray:
		return append([]Value{}, v.List...)
	case KindLongStr, KindBinary:
		return JSONText(v.Text)
	case KindVoid:
		return nil
	}
	return v.Int
}

// JSONNumber returns f, or its name as a string if it is not finite. JSON cannot represent such a number, and a single one would make the
// encoding of a whole list fail.
func JSONNumber[F float32 | float64](f F) any {
	switch {
	case math.IsNaN(float64(f)):
		return "NaN"
	case math.IsInf(float64(f), 1):
		return "Infinity"
	case math.IsInf(float64(f), -1):
		return "-Infinity"
	}
	return f
}

// JSONText returns text unchanged if it is UTF-8. JSON cannot hold other bytes, so they are written in base64, in RabbitMQ's form: with a
// prefix, and in lines of 76 characters.
func JSONText(text string) string {
	if utf8.ValidString(text) {
		return text
	}
	lines := slices.Collect(slices.Chunk(base64.StdEncoding.AppendEncode(nil, []byte(text)), 76))
	return "Not UTF-8, base64 is: " + string(bytes.Join(lines, []byte("\n")))
}

// appendJSON encodes v without escaping <, > and &.
func appendJSON(b *bytes.Buffer, v any) error {
	enc := json.NewEncoder(b)
	enc.SetEscapeHTML(false)
	if err := enc.Encode(v); err != nil {
		return fmt.Errorf("encode an AMQP value as JSON: %w", err)
	}
	b.Truncate(b.Len() - 1) // the newline
	return nil
}

// Tags are words that RabbitMQ writes as a list, and reads as a list or as one string in which commas separate them.
type Tags []string

// MarshalJSON returns a list, [] for no tags.
func (t Tags) MarshalJSON() ([]byte, error) { return json.Marshal(append([]string{}, t...)) }

// UnmarshalJSON reads a list or a string.
func (t *Tags) UnmarshalJSON(b []byte) error {
	var text string
	if json.Unmarshal(b, &text) != nil {
		err := json.Unmarshal(b, (*[]string)(t))
		// The decoder does not add the key to an error that an UnmarshalJSON method returns.
		if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
			wrong.Field = strings.TrimSuffix("tags."+wrong.Field, ".")
		}
		return err
	}
	*t = nil
	for tag := range strings.SplitSeq(text, ",") {
		tag = strings.TrimSpace(tag)
		if tag != "" {
			*t = append(*t, tag)
		}
	}
	return nil
}

// JSON is encoded JSON text, which is embedded unchanged in a larger JSON document.
type JSON string

// MarshalJSON returns the text.
func (j JSON) MarshalJSON() ([]byte, error) { return []byte(j), nil }

// UnmarshalJSON keeps the text.
func (j *JSON) UnmarshalJSON(b []byte) error {
	*j = JSON(b)
	return nil
}

// Read decodes the text.
func (j JSON) Read(v any) error { return json.Unmarshal([]byte(j), v) }

// Field returns a member of a JSON object, so that the HTTP API can select it.
func (j JSON) Field(name string) (any, bool) {
	var members map[string]JSON
	if j.Read(&members) != nil {
		return nil, false
	}
	member, found := members[name]
	return member, found
}
