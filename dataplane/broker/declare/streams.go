package declare

import (
	"fmt"
	"math"

	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/message/field"
	"warren/dataplane/message/property"
	"warren/dataplane/queue"
	streams "warren/dataplane/stream"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// Arguments of streams and of their consumers.
const (
	maxAge          = "x-max-age"
	segmentSize     = "x-stream-max-segment-size-bytes"
	filterSize      = "x-stream-filter-size-bytes"
	streamFilter    = "x-stream-filter"
	matchUnfiltered = "x-stream-match-unfiltered"
)

// RabbitMQ's limits.
const (
	maxSegmentSize = 3_000_000_000
	minFilterSize  = 16
	maxFilterSize  = 255
)

func checkMaxAge(v any, _ door.Table) string {
	text, ok := v.(string)
	if !ok {
		return wrongTypeFault(v)
	}
	if _, ok := policy.ParseAge(text); !ok {
		return "invalid_max_age"
	}
	return ""
}

// checkStream refuses the segment and filter sizes that RabbitMQ refuses. As in RabbitMQ, this is the last check of a declaration.
func checkStream(args door.Table) error {
	if n, _ := field.Integer(args[segmentSize]); n > maxSegmentSize {
		return door.Errorf(door.PreconditionFailed, "Exceeded max value for %s", segmentSize)
	}
	if n, given := field.Integer(args[filterSize]); given && (n < minFilterSize || n > maxFilterSize) {
		return door.Errorf(door.PreconditionFailed, "Invalid value for  %s", filterSize)
	}
	return nil
}

// retention is how much of a stream is kept. A policy overrides an argument, as in RabbitMQ.
func retention(args door.Table, policies policy.Definition) (r queue.Retention) {
	text, ok := policies.String("max-age")
	if !ok {
		text, _ = args[maxAge].(string)
	}
	r.MaxAge.Value, r.MaxAge.Set = policy.ParseAge(text)
	r.MaxBytes.Value, r.MaxBytes.Set = policies.Int("max-length-bytes")
	if !r.MaxBytes.Set {
		r.MaxBytes.Value, r.MaxBytes.Set = field.Integer(args["x-max-length-bytes"])
	}
	return r
}

// offsetHeader implements queue.Log.
type offsetHeader struct{}

func (offsetHeader) PositionOf(m *message.Message) (uint64, bool) {
	offset, ok := field.Integer(property.Header(m.Properties, streams.OffsetHeader))
	return streams.Position(offset), ok
}

// streamNotes returns a note for each of RabbitMQ's stream settings that is set, but has no effect in Warren.
func streamNotes(args door.Table, policies policy.Definition) (notes []Note) {
	for _, n := range []Note{
		{segmentSize, "retention removes single messages, not segments"},
		{filterSize, "filters compare each message's value, and need no Bloom filter"},
	} {
		if m := (mergedSetting{key: n.Argument, args: args, policies: policies}); m.limit().Set {
			notes = append(notes, Note{m.policyKey(), n.Reason})
		}
	}
	return notes
}

// StreamConsumer checks a basic.consume from a stream, and returns the consumer's start position and filter. globalPrefetch says whether
// its channel has a global prefetch limit. The error is a *door.Error.
func StreamConsumer(q *state.Queue, r door.Consume, globalPrefetch bool) (streams.Start, *streams.Filter, error) {
	start, ok := streamStart(r.Arguments)
	start.AwaitCopies = r.Arguments[streams.AwaitCopies] == true
	filter, err := filterOf(q, r.Arguments)
	switch where := fmt.Sprintf("queue '%s' in vhost '%s'", q.Name, q.Vhost); {
	case !ok:
		kind, text := rendered(r.Arguments[streams.OffsetHeader])
		if kind == "longstr" {
			text = erlangBinary(text)
		}
		err = invalidArgument(streams.OffsetHeader, q.Name, q.Vhost, fmt.Sprintf("{invalid_stream_offset_arg,{%s,%s}}", kind, text))
	case r.Prefetch == 0:
		err = door.Errorf(door.PreconditionFailed, "consumer prefetch count is not set for '%s'", where)
	case r.NoAck:
		err = NotForStreams("automatic acknowledgement", q)
	case globalPrefetch:
		err = door.Errorf(door.NotImplemented, "%s does not support global qos", where)
	}
	return start, filter, err
}

// NotForStreams returns the refusal for the operation what if q is a stream, and nil otherwise. It is for operations that would remove
// messages or deliver them without flow control.
func NotForStreams(what string, q *state.Queue) error {
	if q.Type != state.Stream {
		return nil
	}
	return door.Errorf(door.NotImplemented, "%s not supported by stream queues queue '%s' in vhost '%s'", what, q.Name, q.Vhost)
}

// streamStart reads a consumer's start position from x-stream-offset: first, last, next, a timestamp, an age or an offset. ok is false for
// any other value.
func streamStart(args door.Table) (start streams.Start, ok bool) {
	v, given := args[streams.OffsetHeader]
	if raw, isBytes := v.([]byte); isBytes {
		v = string(raw)
	}
	if seconds, isTime := v.(door.Timestamp); isTime {
		return streams.Start{Kind: streams.AtTime, Value: int64(min(seconds, math.MaxInt64/1000)) * 1000}, true
	}
	switch text, isText := v.(string); {
	case !given || text == "next":
		return streams.Start{Kind: streams.Next}, true
	case text == "last":
		return streams.Start{Kind: streams.Last}, true
	case text == "first":
		return streams.Start{Kind: streams.AtOffset}, true
	case isText:
		start.Kind = streams.Ago
		start.Value, ok = policy.ParseAge(text)
	default:
		start.Kind = streams.AtOffset
		start.Value, ok = field.Integer(v)
	}
	return start, ok
}

// filterOf returns a stream consumer's filter, or nil if it has none. It refuses values of the wrong type, for which RabbitMQ would deliver
// messages that the consumer did not ask for.
func filterOf(q *state.Queue, args door.Table) (*streams.Filter, error) {
	given, filters := args[streamFilter]
	if !filters {
		return nil, nil
	}
	values, isList := given.([]any)
	if !isList {
		values = []any{given}
	}
	f := &streams.Filter{}
	for _, v := range values {
		text, ok := v.(string)
		if !ok {
			return nil, invalidArgument(streamFilter, q.Name, q.Vhost, wrongTypeFault(v))
		}
		f.Values = append(f.Values, text)
	}
	if v, given := args[matchUnfiltered]; given {
		if fault := checkBool(v, nil); fault != "" {
			return nil, invalidArgument(matchUnfiltered, q.Name, q.Vhost, fault)
		}
		f.Unfiltered = v == true
	}
	return f, nil
}
