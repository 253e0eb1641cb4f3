package stream

import (
	"slices"

	"warren/dataplane/amqp"
	"warren/dataplane/backingqueue"
	"warren/dataplane/message"
)

// Headers of messages.
const (
	OffsetHeader = "x-stream-offset"
	FilterHeader = "x-stream-filter-value"
)

// Limits of one batch. It has at least one message, however large that is.
const (
	batchMessages = 256
	batchBytes    = 256 << 10
	// scanMessages and scanBytes end a batch whose filter lets little through.
	scanMessages = 4096
	scanBytes    = 4 << 20
)

// Filter chooses messages by their FilterHeader. A nil Filter takes all.
type Filter struct {
	Values []string `msgpack:"v"`
	// Unfiltered also takes the messages that have no filter value.
	Unfiltered bool `msgpack:"u"`
}

func (f *Filter) takes(m *message.Message) bool {
	if f == nil {
		return true
	}
	value, has := amqp.Header(m.Properties, FilterHeader).(string)
	if !has {
		return f.Unfiltered
	}
	return slices.Contains(f.Values, value)
}

// Record is one message of a stream.
type Record struct {
	Position   uint64 `msgpack:"p"`
	Exchange   string `msgpack:"x"`
	RoutingKey string `msgpack:"k"`
	Properties []byte `msgpack:"h"`
	Body       []byte `msgpack:"b"`
}

// Message is the record as a consumer gets it, with its offset as a header.
func (r *Record) Message() message.Message {
	m := message.Message{Exchange: r.Exchange, RoutingKey: r.RoutingKey, Properties: r.Properties, Body: r.Body, Persistent: true}
	return amqp.WithIntegerHeader(m, OffsetHeader, Offset(r.Position))
}

// Batch is a piece of a stream. The next one begins at position Next.
type Batch struct {
	Records []Record `msgpack:"r"`
	Next    uint64   `msgpack:"n"`
}

// Read collects the messages from one position on that lie before safe. It stops at a position that the copy does not hold.
func Read(log backingqueue.Cursor, from, safe uint64, filter *Filter) (Batch, error) {
	b := Batch{Next: from}
	var taken, scanned int
	for range scanMessages {
		if b.Next >= safe || len(b.Records) == batchMessages || taken >= batchBytes || scanned >= scanBytes {
			break
		}
		e, held, err := log.Get(b.Next)
		if err != nil {
			return Batch{Next: from}, err
		}
		if !held {
			break
		}
		b.Next++
		m := &e.Message
		size := len(m.Properties) + len(m.Body)
		if scanned += size; filter.takes(m) {
			taken += size
			b.Records = append(b.Records, Record{e.Seq, m.Exchange, m.RoutingKey, m.Properties, m.Body})
		}
	}
	return b, nil
}
