package property

import (
	"bytes"
	"maps"
	"strings"

	"warren/dataplane/message/field"
)

// A message that was published with AMQP 1.0 has these headers (see package door/amqp10/convert). It is stored with the properties of AMQP
// 0-9-1, which cannot express all of it, so the headers keep its original sections for receivers of AMQP 1.0.
const (
	// FormatTag is a string header. Its first byte is the format's version, one of the constants below. Any further bytes are the heads of
	// the body's data sections: the bytes that precede each section's content, with which the original encoding is rebuilt.
	FormatTag = "x-warren-amqp10"
	// SectionPrefix begins the names of the headers that store the other original sections.
	SectionPrefix = "x-amqp-1.0-"
	// HeaderReleases counts how many of a message's requeues to a quorum queue were not failed attempts. The delivery-count of AMQP 1.0
	// counts only failed attempts, and so is x-delivery-count minus this header. The header is never stored.
	HeaderReleases = FormatTag + "-releases"
	// AnnotationPrefix, followed by a header's name, stores the AMQP 1.0 encoding of the value that a consumer's outcome has given to that
	// header. It is empty if the header itself preserves the type.
	AnnotationPrefix = FormatTag + "-typed-"
)

// The versions of FormatTag differ in whether clients of other protocols see the stored sections.
const (
	SectionsHidden byte = 1 + iota
	SectionsShown
)

// IsInternal reports whether a header is one of the above.
func IsInternal(name string) bool {
	return strings.HasPrefix(name, FormatTag) || strings.HasPrefix(name, SectionPrefix)
}

// Visible returns the properties as a client sees them: without BCC, and without the internal headers for AMQP 1.0.
func Visible(properties []byte) []byte {
	properties = Forwardable(properties)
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

// Forwardable is like Visible, for a shovel, a federation link or a migration. Those forward the message, so it keeps its AMQP 1.0 headers.
func Forwardable(properties []byte) []byte {
	properties = withoutBCC(properties)
	if !bytes.Contains(properties, []byte(HeaderReleases)) {
		return properties
	}
	return editHeaders(properties, func(headers field.Table) { delete(headers, HeaderReleases) })
}

// WithHeadersOf returns properties with the headers of other added.
func WithHeadersOf(properties, other []byte) []byte {
	more, _ := HeadersOf(other) // unreadable headers count as none
	return editHeaders(properties, func(headers field.Table) { maps.Copy(headers, more) })
}

// editHeaders applies edit to the headers, and re-encodes the properties. Unreadable properties are returned unchanged.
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
