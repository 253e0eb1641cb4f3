package info

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"warren/metadata/base/clock"
)

// Operation is a kind of event that a node counts: an operation on a message, or the creation or removal of a connection, channel or queue.
type Operation int

// The kinds of events. Nodes exchange their counts in this order, so new kinds must be added at the end. NumOperations is their number.
const (
	Published Operation = iota
	Confirmed
	Returned // unroutable, and returned to the publisher
	Dropped  // unroutable, and dropped
	Acked
	Delivered
	DeliveredNoAck
	GetOK
	GetEmpty
	GetNoAck
	Redelivered // also counted as one of the deliveries or gets above
	PublishedIn // to an exchange
	Routed      // from an exchange to queues
	ConnectionCreated
	ConnectionClosed
	ChannelCreated
	ChannelClosed
	QueueDeclared
	QueueCreated // counted on the node of the queue's master, like the next two
	QueueDeleted
	QueuePromoted
	ToConfirm // published by a client that waits for the confirm
	Enqueued  // the same as Routed, but counted for a channel
	NumOperations
)

// deedNames are the names of the events in RabbitMQ's message_stats and churn_rates.
var deedNames = [NumOperations]string{
	"publish", "confirm", "return_unroutable", "drop_unroutable", "ack", "deliver", "deliver_no_ack", "get", "get_empty", "get_no_ack",
	"redeliver", "publish_in", "publish_out", "connection_created", "connection_closed", "channel_created", "channel_closed", "queue_declared",
	"queue_created", "queue_deleted", "queue_promoted", "to_confirm", "enqueued",
}

// String returns RabbitMQ's name.
func (d Operation) String() string { return deedNames[d] }

// deliveries are the events that RabbitMQ sums up as deliver_get.
var deliveries = []Operation{Delivered, DeliveredNoAck, GetOK, GetNoAck}

// Messages holds the count and the recent rate per second of each kind of event. Both slices are indexed by Operation, and are empty if all
// values are zero.
type Messages struct {
	Counts []uint64  `json:"counts"`
	Rates  []float64 `json:"rates"`
	// Since is the time of the last event or, without one, when counting began. It is accurate to a few seconds.
	Since clock.Real `json:"since"`
	// Growth is set only for a queue with a running master.
	Growth *LengthRates `json:"growth,omitempty"`
}

// LengthRates is the recent change of a queue's lengths, in messages per second.
type LengthRates struct {
	Ready          float64 `json:"ready"`
	Unacknowledged float64 `json:"unacknowledged"`
}

// Count returns the sum of the counts of the given events.
func (m Messages) Count(deeds ...Operation) (n uint64) {
	for _, d := range deeds {
		if int(d) < len(m.Counts) {
			n += m.Counts[d]
		}
	}
	return n
}

// Rate returns the sum of the recent rates of the given events, per second.
func (m Messages) Rate(deeds ...Operation) (r float64) {
	for _, d := range deeds {
		if int(d) < len(m.Rates) {
			r += m.Rates[d]
		}
	}
	return r
}

// Add adds what another node or object counted.
func (m *Messages) Add(other Messages) {
	for len(m.Counts) < len(other.Counts) {
		m.Counts = append(m.Counts, 0)
	}
	for len(m.Rates) < len(other.Rates) {
		m.Rates = append(m.Rates, 0)
	}
	for i, n := range other.Counts {
		m.Counts[i] += n
	}
	for i, r := range other.Rates {
		m.Rates[i] += r
	}
}

// Any reports whether anything was counted.
func (m Messages) Any() bool { return len(m.Counts) > 0 }

// Field returns a field of RabbitMQ's message_stats or churn_rates: a count, or a map with its rate.
func (m Messages) Field(name string) (any, bool) {
	count, isRate := strings.CutSuffix(name, "_details")
	deeds := deliveries
	if count != "deliver_get" {
		d := slices.Index(deedNames[:], count)
		if d < 0 {
			return nil, false
		}
		deeds = []Operation{Operation(d)}
	}
	if isRate {
		return map[string]float64{"rate": m.Rate(deeds...)}, true
	}
	return m.Count(deeds...), true
}

// MarshalJSON writes RabbitMQ's message_stats. The fields of publishers, consumers and exchanges each form a group, which is omitted if all
// its counts are zero.
func (m Messages) MarshalJSON() ([]byte, error) {
	var b object
	for _, group := range [][]Operation{{Published, Confirmed, Returned, Dropped}, {Acked, Delivered, DeliveredNoAck, GetOK, GetEmpty, GetNoAck, Redelivered}, {PublishedIn, Routed}} {
		if m.Count(group...) == 0 {
			continue
		}
		if group[0] == Published && m.Count(PublishedIn) > 0 { // the counts belong to an exchange
			group = group[2:] // leaves only Returned and Dropped
		}
		for _, d := range group {
			b.add(m, d.String(), d)
		}
		if group[0] == Acked {
			b.add(m, "deliver_get", deliveries...)
		}
	}
	return b.end(), nil
}

// Totals are Messages whose JSON has all fields, even those that are zero, as in RabbitMQ's overview.
type Totals Messages

// Field is Messages.Field.
func (t Totals) Field(name string) (any, bool) { return Messages(t).Field(name) }

// MarshalJSON writes RabbitMQ's message_stats of an overview.
func (t Totals) MarshalJSON() ([]byte, error) {
	var b object
	for d := Published; d <= Redelivered; d++ {
		b.add(Messages(t), d.String(), d)
	}
	b.add(Messages(t), "deliver_get", deliveries...)
	b.add(Messages{}, "disk_reads")
	b.add(Messages{}, "disk_writes")
	return b.end(), nil
}

// Churn counts the connections, channels and queues that were created and removed.
type Churn Messages

// Field is Messages.Field.
func (c Churn) Field(name string) (any, bool) { return Messages(c).Field(name) }

// MarshalJSON writes RabbitMQ's churn_rates.
func (c Churn) MarshalJSON() ([]byte, error) {
	var b object
	for d := ConnectionCreated; d <= QueueDeleted; d++ {
		b.add(Messages(c), d.String(), d)
	}
	return b.end(), nil
}

// object builds a JSON object from counts and their rates.
type object struct{ bytes.Buffer }

// add adds a count and its rate.
func (o *object) add(m Messages, name string, deeds ...Operation) {
	if o.Len() > 0 {
		o.WriteByte(',')
	}
	rate, _ := json.Marshal(m.Rate(deeds...)) // cannot fail, because rates are finite
	fmt.Fprintf(o, `"%s":%d,"%s_details":{"rate":%s}`, name, m.Count(deeds...), name, rate)
}

func (o *object) end() []byte { return append(append([]byte{'{'}, o.Bytes()...), '}') }

// Traffic counts the message operations of a node's clients in one virtual host, or on one of its exchanges.
type Traffic struct {
	VHost      string   `json:"vhost"`
	OfExchange bool     `json:"of_exchange"`
	Exchange   string   `json:"exchange"`
	Messages   Messages `json:"messages"`
}

// QueueTraffic counts the operations of a node's consumers on all queues of a type or, if Name is set, on one queue.
type QueueTraffic struct {
	// Protocol is one of GlobalLabels if the counts cover a queue type.
	Protocol string `json:"protocol,omitempty"`

	Type     string   `json:"type"`
	VHost    string   `json:"vhost"`
	Name     string   `json:"name"`
	Messages Messages `json:"messages"`
}

// WithWallClock returns m with Since set to the wall-clock time that corresponds to since. If since is 0, m is unchanged.
func (m Messages) WithWallClock(since clock.Even, calendar clock.Calendar) Messages {
	if since != 0 {
		m.Since = calendar.Real(since)
	}
	return m
}

// SocketCounts counts the bytes of clients' connections, without the overhead of TLS, and the reads and writes that carried them.
type SocketCounts struct {
	Received uint64 `json:"received"`
	Reads    uint64 `json:"reads"`
	Sent     uint64 `json:"sent"`
	Writes   uint64 `json:"writes"`
}
