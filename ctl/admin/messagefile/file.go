// Package messagefile writes messages as JSON: for people to look at, and as the lines of an export, which keep every
// byte and can be read again (docs/reference/rules/messages.md, The format of an export).
package messagefile

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strconv"
	"unicode/utf8"

	"warren/ctl/admin"
	"warren/ctl/admin/format"
	"warren/dataplane/door/amqp10/convert"
	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
	"warren/dataplane/queue/selection"
)

// appendString writes valid UTF-8 as JSON that has no control character for a terminal.
func appendString(b []byte, text string) []byte {
	b = append(b, '"')
	for _, r := range text {
		switch {
		case r == '"' || r == '\\':
			b = append(b, '\\', byte(r))
		case r == '\n':
			b = append(b, `\n`...)
		case format.IsControl(r):
			b = fmt.Appendf(b, `\u%04x`, r)
		default:
			b = utf8.AppendRune(b, r)
		}
	}
	return append(b, '"')
}

// appendBytes writes a JSON object whose only key is kind, with value in base64.
func appendBytes(b []byte, kind string, value []byte) []byte {
	return append(base64.StdEncoding.AppendEncode(append(b, `{"`+kind+`":"`...), value), `"}`...)
}

// appendText writes a JSON string, or {"base64":…} if the text is not valid UTF-8.
func appendText(b []byte, text string) []byte {
	if utf8.ValidString(text) {
		return appendString(b, text)
	}
	return appendBytes(b, "base64", []byte(text))
}

// text is a string that is read from either form that appendText writes.
type text string

// UnmarshalJSON implements json.Unmarshaler.
func (t *text) UnmarshalJSON(b []byte) error {
	if b[0] == '"' {
		return json.Unmarshal(b, (*string)(t))
	}
	var encoded map[string][]byte
	if err := json.Unmarshal(b, &encoded); err != nil || len(encoded) != 1 || encoded["base64"] == nil {
		return fmt.Errorf(`%.40s is neither a string nor {"base64":"…"}`, b)
	}
	*t = text(encoded["base64"])
	return nil
}

// Append appends a message to b as one line of an export.
func Append(b []byte, id selection.ID, c *selection.Content) []byte {
	if c.Removal != 0 {
		b = fmt.Appendf(b, `{"id":"%s","removed":"%s","removal":"%s","exchange":`, id, timeText(c.Arrived), c.Removal)
	} else {
		b = fmt.Appendf(b, `{"id":"%s","arrived":"%s","exchange":`, id, timeText(c.Arrived))
	}
	b = appendText(append(appendText(b, c.Exchange), `,"routing_key":`...), c.RoutingKey)
	b = appendProperties(append(b, `,"properties":`...), c.Properties)
	if differs := convert.Differences(c.Properties); len(differs) > 0 {
		b = append(b, `,"amqp10_differs":[`...)
		for _, name := range differs {
			b = append(appendText(b, name), ',')
		}
		b[len(b)-1] = ']'
	}
	return append(appendText(append(b, `,"body":`...), string(c.Body)), "}\n"...)
}

// appendProperties writes a message's properties as a JSON object. If JSON cannot represent them, it writes their encoded bytes in base64.
func appendProperties(before, encoded []byte) []byte {
	if len(encoded) == 0 {
		return append(before, "{}"...)
	}
	p, err := property.Decode(encoded)
	scanned, _ := property.Scan(encoded) // Scan fails only if Decode does
	w, named := writer{out: append(before, '{'), unrepresentable: err != nil}, p.ToMap()
	for i, name := range slices.Sorted(maps.Keys(named)) {
		if i > 0 {
			w.out = append(w.out, ',')
		}
		w.out = append(appendString(w.out, name), ':')
		switch v := named[name].(type) {
		case string:
			w.out = appendText(w.out, v)
		case field.Table:
			w.nested(&field.Decoder{Rest: scanned.Headers}, true, 0) // true: a table, not an array
		default:
			w.number(v)
		}
	}
	if w.unrepresentable {
		return appendBytes(before, "base64", encoded)
	}
	return append(w.out, '}')
}

// byteOrderMark is what some editors put at the beginning of a file.
const byteOrderMark = "\uFEFF"

// Parse reads a message from one line of an export. Only the body is required.
func Parse(line []byte) (c selection.Content, err error) {
	var l struct {
		ID, Arrived      string
		Removed, Removal string
		Exchange         text
		RoutingKey       text `json:"routing_key"`
		Properties       map[string]json.RawMessage
		Body             *text
		Differs          []text `json:"amqp10_differs"`
	}
	if !utf8.Valid(line) {
		return c, errors.New(`it is not UTF-8; write other bytes as {"base64":"…"}`)
	}
	d := json.NewDecoder(bytes.NewReader(bytes.TrimPrefix(line, []byte(byteOrderMark))))
	d.DisallowUnknownFields()
	if err := d.Decode(&l); errors.Is(err, io.ErrUnexpectedEOF) {
		return c, errors.New("it ends within the message; each message must be on one line, as 'jq -c' writes it")
	} else if err != nil {
		return c, fmt.Errorf("it is not the JSON object of a message: %w", admin.PlainJSON(err))
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return c, errors.New("something follows the message")
	}
	if l.Body == nil {
		return c, errors.New("the message has no body")
	}
	c = selection.Content{Exchange: string(l.Exchange), RoutingKey: string(l.RoutingKey), Body: []byte(*l.Body)}
	if c.Properties, err = parseProperties(l.Properties); err != nil {
		return c, err
	}
	// The user may have edited the line, and receivers of AMQP 1.0 must see those edits too.
	c.Body = convert.EditedBody(c.Properties, c.Body)
	c.Properties, err = convert.ApplyEdits(c.Properties, exportedDifferences(l.ID, l.Differs, c.Properties))
	return c, err
}

// exportedDifferences names the differences between a message's AMQP 0-9-1 and AMQP 1.0 forms that existed already when it was exported,
// and so are not the user's edits. A file exported by a release before 0.6, which is recognised by IDs without a cluster tag, does not list
// them. For such a file, the application properties count as the differences if none of them has a header.
func exportedDifferences(id string, named []text, properties []byte) (names []string) {
	if headerless := convert.PropertiesWithoutHeaders(properties); len(headerless) > 0 {
		if parsed, err := selection.ParseID(id); err == nil && !parsed.HasClusterTag() {
			return headerless
		}
	}
	for _, name := range named {
		names = append(names, string(name))
	}
	return names
}

// blankProperties maps each property's name to a value of its type.
var blankProperties = property.List{Present: math.MaxUint16}.ToMap()

// parseProperties is the reverse of appendProperties: it returns the properties in AMQP's encoding.
func parseProperties(given map[string]json.RawMessage) (encoded []byte, err error) {
	if raw := given["base64"]; raw != nil && len(given) == 1 {
		err = json.Unmarshal(raw, &encoded)
		return encoded, err
	}
	named := field.Table{}
	var headers []byte
	for name, raw := range given {
		switch blankProperties[name].(type) {
		case nil:
			err = errors.New("there is no such property")
		case string:
			var t text
			err = t.UnmarshalJSON(raw)
			named[name] = string(t)
		case field.Table:
			headers, err = parseTable(raw)
		case field.Timestamp:
			var n uint64
			n, err = strconv.ParseUint(string(bytes.Trim(raw, `"`)), 10, 64)
			named[name] = field.Timestamp(n)
		default:
			named[name], err = strconv.ParseInt(string(raw), 10, 64)
		}
		if errors.As(err, new(*strconv.NumError)) {
			err = fmt.Errorf("%.40s is no whole number", raw)
		}
		if err != nil {
			return nil, fmt.Errorf("property %.40q: %w", name, err)
		}
	}
	p, err := property.FromMap(named)
	if err != nil {
		return nil, err
	}
	e := property.Edit(nil)
	e.Replace(p)
	e.ReplaceHeaders(headers)
	return e.Bytes()
}
