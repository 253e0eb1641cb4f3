package property

import (
	"bytes"
	"maps"
	"strings"

	"warren/dataplane/message/field"
)

// A message that was published with AMQP 1.0 has these headers (see package door/amqp10/convert).
const (
	// FormatTag is a string. Its first byte is the format's version, one of the constants below. The rest, if there is
	// any, are the heads of the body's data sections.
	FormatTag = "x-warren-amqp10"
	// SectionPrefix begins the names of the headers that keep the other sections.
	SectionPrefix = "x-amqp-1.0-"
	// Releases counts how many of a message's returns to a quorum queue were no failed attempts. It is never stored.
	Releases = FormatTag + "-releases"
	// AnnotationPrefix and a header's name keep the encoded value that an outcome has given to that header. It is empty
	// if the header has the same type.
	AnnotationPrefix = FormatTag + "-typed-"
)

// The versions of FormatTag differ in whether clients of other protocols see the kept sections.
const (
	SectionsHidden byte = 1 + iota
	SectionsShown
)

// IsInternal reports whether a header is one of the above.
func IsInternal(name string) bool {
	return strings.HasPrefix(name, FormatTag) || strings.HasPrefix(name, SectionPrefix)
}

// Visible is what a client gets to see of properties: all but BCC and what is kept for AMQP 1.0.
func Visible(properties []byte) []byte {
	properties = Carried(properties)
	if !bytes.Contains(properties, []byte(FormatTag)) {
		return properties
	}
	return editHeaders(properties, func(headers field.Table) {
		tag, _ := headers[FormatTag].(string)
		maps.DeleteFunc(headers, func(name string, _ any) bool {
			return name == FormatTag || strings.HasPrefix(name, AnnotationPrefix)
		})
		if tag != "" && tag[0] == SectionsHidden {
			maps.DeleteFunc(headers, func(name string, _ any) bool { return IsInternal(name) })
		}
	})
}

// Carried is Visible for a shovel, a link or a migration, which takes the message on with its format.
func Carried(properties []byte) []byte {
	properties = withoutBCC(properties)
	if !bytes.Contains(properties, []byte(Releases)) {
		return properties
	}
	return editHeaders(properties, func(headers field.Table) { delete(headers, Releases) })
}

// WithHeadersOf adds the headers of other properties.
func WithHeadersOf(properties, other []byte) []byte {
	more, _ := HeadersOf(other) // none, if they cannot be read
	return editHeaders(properties, func(headers field.Table) { maps.Copy(headers, more) })
}

// editHeaders leaves properties that cannot be read as they are.
func editHeaders(properties []byte, edit func(field.Table)) []byte {
	p, err := Decode(properties)
	if err != nil && len(properties) > 0 {
		return properties
	}
	if p.Headers == nil {
		p.Headers = field.Table{}
	}
	edit(p.Headers)
	p.Present |= Headers
	if len(p.Headers) == 0 {
		p.Present &^= Headers
	}
	edited, err := Append(nil, p)
	if err != nil {
		return properties
	}
	return edited
}
