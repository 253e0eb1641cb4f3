package stream

import (
	"slices"

	"warren/dataplane/base/memory"
	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/dataplane/storage/backingqueue"
)

// These are the message headers of streams.
const (
	OffsetHeader = "x-stream-offset"
	FilterHeader = "x-stream-filter-value"
)

// Limit bounds a batch.
type Limit struct {
	Messages int `msgpack:"n"`
	// Bytes ends the batch, which may exceed it by its last message.
	Bytes int64 `msgpack:"b"`
	// Body is the length of the largest body that may be read.
	Body int64 `msgpack:"l"`
}

// Limits of every batch.
const (
	BatchMessages = 256
	BatchBytes    = 256 << 10
	// scanMessages and scanBytes limit how much is read for one batch, in case its filter matches few messages.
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
	value, has := property.Header(m.Properties, FilterHeader).(string)
	return f.Unfiltered && value == "" || has && slices.Contains(f.Values, value) // as in RabbitMQ, an empty value counts as none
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
	return property.WithIntegerHeader(m, OffsetHeader, Offset(r.Position))
}

// Batch is a piece of a stream. The next one begins at position Next.
type Batch struct {
	Records []Record `msgpack:"r"`
	Next    uint64   `msgpack:"n"`
	// NeededBytes is the size of the body at Next, so that the reader can reserve memory for it. It is set if that body exceeded Limit.Body, or
	// if it is large and follows a large one.
	NeededBytes int64 `msgpack:"l,omitempty"`
}

// Read collects a batch of messages from the position from on. It stops before safe, the first position that consumers may not read yet,
// and at any position that the copy does not hold.
func Read(log backingqueue.Cursor, from, safe uint64, filter *Filter, limit Limit) (Batch, error) {
	b := Batch{Next: from}
	// taken and scanned count the bytes that the filter has accepted and that were read. last is the size of the last body that was read.
	var taken, scanned, last int64
	for range scanMessages {
		if b.Next >= safe {
			break
		}
		most := limit.Body
		// The batch is full. After a large body the next one is probably large too, so its size is looked up for the reader.
		if len(b.Records) >= min(limit.Messages, BatchMessages) || taken >= min(limit.Bytes, BatchBytes) || scanned >= scanBytes {
			if !memory.IsLarge(last) {
				break
			}
			most = -1 // read only the next body's size, for NeededBytes
		}
		// GetWithin does not read a body of more than most bytes, but returns the body's size as beyond.
		e, beyond, held, err := log.GetWithin(b.Next, most)
		if err != nil {
			return Batch{Next: from}, err
		}
		// The batch ends at a missing message, at a body beyond the limit, or after the look-up of a size.
		if !held || beyond > 0 || most < 0 {
			if most >= 0 || memory.IsLarge(beyond) {
				b.NeededBytes = beyond
			}
			break
		}
		b.Next++
		m := &e.Message
		size := int64(len(m.Properties) + len(m.Body))
		last, scanned = int64(len(m.Body)), scanned+size
		if filter.takes(m) {
			taken += size
			b.Records = append(b.Records, Record{e.Seq, m.Exchange, m.RoutingKey, m.Properties, m.Body})
		}
	}
	return b, nil
}

// Bytes is the length of the properties and bodies of the batch.
func (b *Batch) Bytes() (bytes int64) {
	for i := range b.Records {
		bytes += int64(len(b.Records[i].Properties) + len(b.Records[i].Body))
	}
	return bytes
}
