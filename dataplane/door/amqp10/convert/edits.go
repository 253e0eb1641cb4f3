package convert

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"warren/dataplane/message/amqp10text"
	"warren/dataplane/message/amqp10wire"
	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
)

// This file applies an operator's edits to a message that was published with AMQP 1.0. Such a message stores its properties and headers
// twice: in the readable form of AMQP 0-9-1, and as the original encoded sections, which are "kept" in special headers. An operator who
// exports a message to a file (package messagefile) edits only the readable form, so the kept sections have to be updated.

// sharedProperties are the positions of the properties that both protocols have, by their names in AMQP 0-9-1.
var sharedProperties = map[string]int{
	"message_id": amqp10wire.MessageID, "correlation_id": amqp10wire.CorrelationID, "reply_to": amqp10wire.ReplyTo, "content_type": amqp10wire.ContentType,
	"content_encoding": amqp10wire.ContentEncoding, "app_id": amqp10wire.GroupID, "timestamp": amqp10wire.CreationTime, "user_id": amqp10wire.UserID,
}

// headerPrefix distinguishes the name of a header from that of a property in a list of differences.
const headerPrefix = "header:"

// edits updates the kept sections of a message to match its other headers and its properties.
type edits struct {
	stored property.List
	// shouldUpdate is called for each difference, and reports whether the section should be updated.
	shouldUpdate func(name string) bool
	out          *property.Editor
}

// Differences lists the properties and headers of a message that differ from its kept sections. The broker itself causes some differences,
// for example under Options.NoHeaders.
func Differences(properties []byte) (names []string) {
	_, _ = edit(properties, func(name string) bool { // nothing is changed
		names = append(names, name)
		return false
	})
	slices.Sort(names)
	return slices.Compact(names)
}

// PropertiesWithoutHeaders lists the application properties of a message if none of them has a corresponding header, as under
// Options.NoHeaders, and returns nil otherwise. The result replaces Differences for an exported file that does not record them.
func PropertiesWithoutHeaders(properties []byte) (names []string) {
	p, _ := decodeIfSectionsKept(properties)
	for name := range Table(keptSection(&p, amqp10wire.KindApplicationProperties).ApplicationProperties) {
		if _, has := p.Headers[name]; has {
			return nil
		}
		names = append(names, headerPrefix+name)
	}
	return names
}

// ApplyEdits updates the kept sections, so that receivers of AMQP 1.0 see the edits too. before lists the Differences from before the edit,
// which are preserved. A section without an edit keeps its bytes.
func ApplyEdits(properties []byte, before []string) ([]byte, error) {
	return edit(properties, func(name string) bool { return !slices.Contains(before, name) })
}

// EditedBody re-encodes the body as an AMQP 1.0 string value, if an edit has replaced its encoded sections with plain text. Any other body
// is returned unchanged.
func EditedBody(properties, body []byte) []byte {
	p, _ := decodeIfSectionsKept(properties)
	// Encoded sections begin with the byte 0, so a body that begins otherwise is plain text.
	if p.Headers[property.FormatTag] == nil || p.Type != encodedBody || len(body) == 0 || body[0] == 0 || !utf8.Valid(body) {
		return body
	}
	return amqp10wire.Append(nil, amqp10wire.Described{Descriptor: uint64(amqp10wire.KindValue), Value: string(body)})
}

// AMQP10OnlyProperties returns the properties and application properties that only receivers of AMQP 1.0 see, in the notation of JSON.
func AMQP10OnlyProperties(properties []byte) map[string]string {
	p, ok := decodeIfSectionsKept(properties)
	if !ok {
		return nil
	}
	all, section := map[string]string{}, keptSection(&p, amqp10wire.KindProperties).Properties
	for name, position := range map[string]int{
		"to": amqp10wire.To, "subject": amqp10wire.Subject, "absolute_expiry_time": amqp10wire.AbsoluteExpiryTime, "group_sequence": amqp10wire.GroupSequence,
		"reply_to_group_id": amqp10wire.ReplyToGroupID,
	} {
		if section[position] != nil {
			all[name] = amqp10text.Scalar(section[position])
		}
	}
	for _, e := range keptSection(&p, amqp10wire.KindApplicationProperties).ApplicationProperties {
		name, _ := amqp10wire.Text(e.Key)
		if v, ok := Field(e.Value); !ok || !sameField(v, p.Headers[name]) {
			all["property "+name] = amqp10text.Scalar(e.Value)
		}
	}
	return all
}

// decodeIfSectionsKept decodes the properties, and reports whether they may contain kept sections.
func decodeIfSectionsKept(properties []byte) (p property.List, ok bool) {
	if !bytes.Contains(properties, []byte(property.FormatTag)) && !bytes.Contains(properties, []byte(property.SectionPrefix)) {
		return p, false
	}
	p, err := property.Decode(properties)
	return p, err == nil
}

// edit returns the properties with updated kept sections. The callback gets the name of each difference, and decides whether it is applied.
func edit(properties []byte, shouldUpdate func(string) bool) ([]byte, error) {
	p, ok := decodeIfSectionsKept(properties)
	if !ok {
		return properties, nil
	}
	e := edits{stored: p, shouldUpdate: shouldUpdate, out: property.Edit(properties)}
	// As in Render, a message without the format tag has only the sections that its headers keep.
	tag, _ := p.Headers[property.FormatTag].(string)
	if m := keptSection(&p, amqp10wire.KindProperties); tag != "" || m != noSections {
		e.properties(m.Properties)
	}
	annotations := keptSection(&p, amqp10wire.KindMessageAnnotations).Annotations
	if m := keptSection(&p, amqp10wire.KindApplicationProperties); tag != "" || m != noSections {
		e.applicationProperties(m.ApplicationProperties, annotations)
	}
	if now, changed := e.updateEntries(annotations, mapsToHeader); changed {
		e.storeSection(amqp10wire.KindMessageAnnotations, amqp10wire.KindMessageAnnotations.Of(now))
	}
	return e.out.Bytes()
}

func (e *edits) storeSection(kind amqp10wire.Kind, section amqp10wire.Described) {
	e.out.SetHeader(keptSections[kind], string(amqp10wire.Append(nil, section)))
}

// properties updates the kept properties section where the readable properties differ from it.
func (e *edits) properties(section amqp10wire.Properties) {
	// published is the readable form that the kept section gave at the publish. What differs from it now has been changed since.
	published := property.List{Headers: field.Table{}}
	storeProperties(&published, &section)
	was, now, changed := namedWithHeaderIDs(&published, &published), namedWithHeaderIDs(&e.stored, &published), false
	for name, position := range sharedProperties {
		if !sameField(was[name], now[name]) && e.shouldUpdate(name) {
			section[position], changed = editedProperty(position, section[position], now[name]), true
		}
	}
	if changed {
		e.storeSection(amqp10wire.KindProperties, amqp10wire.KindProperties.With(section[:]...))
	}
}

// namedWithHeaderIDs returns the properties of p by name, including the IDs that were stored as headers at the publish because they are no short
// strings.
func namedWithHeaderIDs(p, published *property.List) field.Table {
	named := p.ToMap()
	for name, header := range map[string]string{"message_id": "x-message-id", "correlation_id": "x-correlation-id"} {
		if named[name] == nil && published.Headers[header] != nil {
			named[name] = p.Headers[header]
		}
	}
	return named
}

// editedProperty converts an edited value to the AMQP 1.0 type of the property at a position.
func editedProperty(position int, was, now any) any {
	s, isText := now.(string)
	address, _ := was.(string)
	switch {
	case !isText:
	case position == amqp10wire.UserID:
		return []byte(s)
	case position == amqp10wire.ContentType, position == amqp10wire.ContentEncoding:
		return amqp10wire.Symbol(text(s))
	// A plain queue name becomes a queue address, unless the publisher gave a reply-to that was no queue address either.
	case position == amqp10wire.ReplyTo && !strings.HasPrefix(s, "/") && (address == "" || replyQueue(address) != address):
		return QueueAddress(s)
	}
	return withOriginalType(was, now)
}

// applicationProperties updates the kept application properties for changed, removed and added headers.
func (e *edits) applicationProperties(section, annotations amqp10wire.Map) {
	// shared selects the application properties that have a header of their own. An annotation of the same name hides the property.
	shared := func(name string) bool {
		hidden := mapsToHeader(name) && annotations.Get(name) != nil
		return name != "CC" && name != "BCC" && !property.IsInternal(name) && len(name) <= maxShort && !hidden
	}
	now, changed := e.updateEntries(section, shared)
	had := map[any]bool{property.HeaderTimestamp: true} // this header maps to an annotation
	for _, entry := range section {
		name, _ := amqp10wire.Text(entry.Key)
		had[name] = true
	}
	for _, entry := range Map[string](simpleHeaders(e.stored.Headers)) {
		if name, _ := amqp10wire.Text(entry.Key); !had[name] && e.shouldUpdate(headerPrefix+name) {
			now, changed = append(now, entry), true
		}
	}
	if changed {
		e.storeSection(amqp10wire.KindApplicationProperties, amqp10wire.KindApplicationProperties.Of(now))
	}
}

// updateEntries updates or removes the entries of a section whose headers were changed or removed. shared selects the entries that have headers.
func (e *edits) updateEntries(section amqp10wire.Map, shared func(name string) bool) (now amqp10wire.Map, changed bool) {
	now = amqp10wire.Map{}
	for _, entry := range section {
		name, named := amqp10wire.Text(entry.Key)
		was, hasForm := Field(entry.Value)
		header, present := e.stored.Headers[name]
		// An entry whose type no header can hold (hasForm is false) is unchanged as long as it has no header.
		same := present == hasForm && (!present || sameField(was, header))
		switch {
		case !named || !shared(name) || same || !e.shouldUpdate(headerPrefix+name):
			now = append(now, entry)
		case present:
			now, changed = append(now, amqp10wire.Entry{Key: entry.Key, Value: withOriginalType(entry.Value, header)}), true
		default:
			changed = true
		}
	}
	return now, changed
}

func sameField(a, b any) bool {
	x, _ := field.AppendValue(nil, a) // both values are valid in a field table
	y, _ := field.AppendValue(nil, b)
	return bytes.Equal(x, y)
}

// withOriginalType converts a new value to the type of the old one, if that is a type that headers cannot express.
func withOriginalType(was, now any) any {
	s, isText := now.(string)
	switch was.(type) {
	case amqp10wire.Symbol:
		if isText {
			return amqp10wire.Symbol(text(s))
		}
	case amqp10wire.UUID:
		if isText {
			return identifier(s)
		}
	case uint64:
		if n, err := strconv.ParseUint(fmt.Sprint(now), 10, 64); err == nil {
			return n
		}
	}
	return Value(now)
}
