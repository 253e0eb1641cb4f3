package parameter

import (
	"cmp"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"
)

// This file has what is particular to a shovel's end (its source or destination) that uses AMQP 1.0: its address, its URI options, the
// values that it sets in messages, and the validation of its keys.

const amqp10 = "amqp10"

var amqp10Options = []string{
	"hostname", "sasl", "container_id", "idle_time_out", "heartbeat", "max_frame_size", "connection_timeout", "versions",
}

// Sections holds the text values that a shovel sets in the sections of each message for an AMQP 1.0 destination.
type Sections struct {
	Properties  object `json:"dest-properties"`
	Application object `json:"dest-application-properties"`
	Annotations object `json:"dest-message-annotations"`
}

// Empty reports whether nothing is set.
func (s Sections) Empty() bool { return len(s.Properties)+len(s.Application)+len(s.Annotations) == 0 }

// TextProperties returns the keys of Sections.Properties, indexed by their positions in AMQP 1.0's properties section. The positions of
// numeric properties hold "".
func TextProperties() []string {
	return []string{
		"message_id", "user_id", "to", "subject", "reply_to", "correlation_id", "content_type", "content_encoding", "", "",
		"group_id", "", "reply_to_group_id",
	}
}

// Ineffective returns a warning for each key of Properties that a shovel cannot set. Such keys are not refused, because RabbitMQ accepts
// any key.
func (s Sections) Ineffective() (notes []string) {
	for _, key := range slices.Sorted(maps.Keys(s.Properties)) {
		if !slices.Contains(settableProperties(), key) {
			notes = append(notes, fmt.Sprintf("the key %.80q of dest-properties has no effect; a shovel can set %s",
				key, strings.Join(settableProperties(), ", ")))
		}
	}
	return notes
}

// IneffectiveWarnings is Sections.Ineffective for any parameter that Check has accepted.
func IneffectiveWarnings(component, value string) []string {
	if component != ComponentShovel {
		return nil
	}
	s, _ := ParseShovel(value) // an unreadable shovel reports its error when it runs
	return s.Sections.Ineffective()
}

func settableProperties() []string {
	return slices.DeleteFunc(TextProperties(), func(key string) bool { return key == "" })
}

// Protocol returns the protocol of this end of a shovel: amqp091 or amqp10.
func (e End) Protocol() string {
	if e.Address != "" {
		return amqp10
	}
	return "amqp091"
}

// IsQueue reports whether the end names a queue, by its name or by one of RabbitMQ's addresses for queues.
func (e End) IsQueue() bool {
	begins := func(prefix string) bool { return strings.HasPrefix(e.Address, prefix) }
	return e.Queue != nil || begins("/queues/") || begins("/queue/") || begins("/amq/queue/")
}

// MayAddress reports whether the end's AMQP 1.0 address may refer to the named queue.
func (e End) MayAddress(queue string) bool {
	plain, _ := url.PathUnescape(e.Address) // older addresses are not encoded
	return strings.HasSuffix("/"+plain, "/"+queue) || strings.HasSuffix("/"+e.Address, "/"+queue)
}

// setAMQP10Address sets the end's address, which makes it an AMQP 1.0 end unless the address is empty.
func (e *End) setAMQP10Address(address string) {
	e.Address = address
	for i := range e.URIs {
		u := &e.URIs[i]
		u.amqp10 = address != ""
		if vhost, named := strings.CutPrefix(u.Options().Hostname, "vhost:"); named {
			u.VHost, u.HasVHost = vhost, true
		}
	}
}

// setAMQP10Defaults sets the AMQP 1.0 options that follow from the URI's host, virtual host and user. The URI's query may override them.
func (o *Options) setAMQP10Defaults(u URI) {
	o.Hostname, o.SASL, o.IdleTimeout = u.Host, "anon", time.Minute
	if u.VHost != "" {
		o.Hostname = "vhost:" + u.VHost
	}
	if parsed, err := url.Parse(u.text); err == nil && parsed.User != nil { // a token may be given without a user name
		o.SASL = "plain"
	}
}

// amqp10SourceFields returns the keys that a shovel with an AMQP 1.0 source accepts, each with its validator. A validator returns an error
// text, or "".
func amqp10SourceFields() []field {
	count := func(name string, v any) string {
		if v == "queue-length" || deleteAfter(name, v) != "" {
			return mismatchText(name, `a number greater than or equal to 0 or "never"`, v)
		}
		return ""
	}
	return []field{
		{"src-uri", true, amqp10URIs}, {"src-address", true, linkAddress}, {"src-prefetch-count", false, number},
		{"src-delete-after", false, count},
	}
}

func amqp10DestinationFields() []field {
	return []field{
		{"dest-uri", true, amqp10URIs}, {"dest-address", true, linkAddress}, {"dest-add-forward-headers", false, boolean},
		{"dest-add-timestamp-header", false, boolean}, {"dest-application-properties", false, textTable},
		{"dest-message-annotations", false, textTable}, {"dest-properties", false, textProperties},
	}
}

func amqp10URIs(name string, v any) string { return checkURIs(name, v, true) }

func linkAddress(name string, v any) string {
	if v == "" {
		return mismatchText(name, "an address", v)
	}
	return text(name, v)
}

// textTable accepts a JSON object whose values are all strings.
func textTable(name string, v any) string {
	fault := table(name, v)
	all, _ := v.(map[string]any)
	for _, key := range slices.Sorted(maps.Keys(all)) {
		fault = cmp.Or(fault, text(key, all[key]))
	}
	return fault
}

// textProperties accepts a JSON object in which every property that a shovel can set is a string. Other keys are ignored.
func textProperties(name string, v any) string {
	fault := table(name, v)
	all, _ := v.(map[string]any)
	for _, key := range settableProperties() {
		if value, given := all[key]; given {
			fault = cmp.Or(fault, text(key, value))
		}
	}
	return fault
}
