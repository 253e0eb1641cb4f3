package property

import (
	"warren/dataplane/message/field"
	"warren/metadata/base/clock"
)

// HeaderTimestamp is the header that holds the time of publishing, in Unix milliseconds.
const HeaderTimestamp = "timestamp_in_ms"

// Stamps configures the additions that RabbitMQ's message interceptors make to a published message: the time, and the name of the node. The
// Overwrite fields say whether they replace the publisher's own values.
type Stamps struct {
	Time, OverwriteTime bool
	Node                string // the value for the header x-routed-by; empty: no such header
	OverwriteNode       bool
}

// Apply returns the properties with the stamps. Unreadable properties are returned unchanged.
func (s Stamps) Apply(properties []byte, now clock.Real) []byte {
	e := Edit(properties)
	set := func(name string, value any, overwrite bool) {
		if _, has := e.Header(name); overwrite || !has {
			e.SetHeader(name, value)
		}
	}
	if s.Time {
		set(HeaderTimestamp, int64(now), s.OverwriteTime)
		if s.OverwriteTime || *e.field(Timestamp) == nil {
			e.Replace(List{Present: Timestamp, Timestamp: field.Timestamp(now.Seconds())})
		}
	}
	if s.Node != "" {
		set("x-routed-by", s.Node, s.OverwriteNode)
	}
	stamped, err := e.Bytes()
	if err != nil {
		return properties
	}
	return stamped
}
