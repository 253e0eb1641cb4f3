package property

import (
	"warren/dataplane/message/field"
	"warren/metadata/base/clock"
)

// HeaderTimestamp has the time of a stamp in Unix milliseconds.
const HeaderTimestamp = "timestamp_in_ms"

// Stamps are what RabbitMQ's message interceptors write into a message that is published.
type Stamps struct {
	Time, OverwriteTime bool
	Node                string // empty: none
	OverwriteNode       bool
}

// Apply returns the properties with the stamps. Those that cannot be read stay as they are.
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
