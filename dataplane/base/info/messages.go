package info

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"warren/metadata/base/clock"
)

// Deed is something that a node counts: what is done with messages, and what comes and goes.
type Deed int

// All deeds. Nodes tell each other their counts in this order: new ones belong at the end.
const (
	Published Deed = iota
	Confirmed
	Returned // unroutable, to the publisher
	Dropped  // unroutable
	Acked
	Delivered
	DeliveredNoAck
	Got
	GotNothing
	GotNoAck
	Redelivered // also counted by how
	PublishedIn // to an exchange
	Routed      // from an exchange to queues
	ConnectionCreated
	ConnectionClosed
	ChannelCreated
	ChannelClosed
	QueueDeclared
	QueueCreated // its master is on the node, as with the next two
	QueueDeleted
	QueuePromoted
	ToConfirm // published by a client that waits for the confirm
	Enqueued  // Routed, of a channel
	Deeds
)

// Names in RabbitMQ's message_stats and churn_rates.
var deedNames = [Deeds]string{
	"publish", "confirm", "return_unroutable", "drop_unroutable", "ack", "deliver", "deliver_no_ack", "get", "get_empty", "get_no_ack",
	"redeliver", "publish_in", "publish_out", "connection_created", "connection_closed", "channel_created", "channel_closed", "queue_declared",
	"queue_created", "queue_deleted", "queue_promoted", "to_confirm", "enqueued",
}

// String returns RabbitMQ's name.
func (d Deed) String() string { return deedNames[d] }

// deliveries are the deeds that RabbitMQ sums up as deliver_get.
var deliveries = []Deed{Delivered, DeliveredNoAck, Got, GotNoAck}

// Messages says how often each deed was done, and how often a second of late. Both are by Deed, and empty where all are zero.
type Messages struct {
	Counts []uint64  `json:"counts"`
	Rates  []float64 `json:"rates"`
	// Since is when anything was done last, or when counting began, to some seconds.
	Since clock.Real `json:"since"`
	// Growth is set for a queue whose master serves.
	Growth *Growth `json:"growth,omitempty"`
}

// Growth is by how many messages a second a queue's lengths have changed of late.
type Growth struct {
	Ready          float64 `json:"ready"`
	Unacknowledged float64 `json:"unacknowledged"`
}

// Count returns how often any of the deeds was done.
func (m Messages) Count(deeds ...Deed) (n uint64) {
	for _, d := range deeds {
		if int(d) < len(m.Counts) {
			n += m.Counts[d]
		}
	}
	return n
}

// Rate returns how often a second any of the deeds was done of late.
func (m Messages) Rate(deeds ...Deed) (r float64) {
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

// Some reports whether anything was counted.
func (m Messages) Some() bool { return len(m.Counts) > 0 }

// Field returns a field of RabbitMQ's message_stats or churn_rates: a count, or a map with its rate.
func (m Messages) Field(name string) (any, bool) {
	count, isRate := strings.CutSuffix(name, "_details")
	deeds := deliveries
	if count != "deliver_get" {
		d := slices.Index(deedNames[:], count)
		if d < 0 {
			return nil, false
		}
		deeds = []Deed{Deed(d)}
	}
	if isRate {
		return map[string]float64{"rate": m.Rate(deeds...)}, true
	}
	return m.Count(deeds...), true
}

// MarshalJSON writes RabbitMQ's message_stats: of publishers and of consumers, where something was counted.
func (m Messages) MarshalJSON() ([]byte, error) {
	var b object
	for _, group := range [][]Deed{{Published, Confirmed, Returned, Dropped}, {Acked, Delivered, DeliveredNoAck, Got, GotNothing, GotNoAck, Redelivered}, {PublishedIn, Routed}} {
		if m.Count(group...) == 0 {
			continue
		}
		if group[0] == Published && m.Count(PublishedIn) > 0 { // of an exchange
			group = group[2:]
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

// Totals are Messages of which RabbitMQ shows everything, even where nothing was counted.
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

// Churn is what came and went.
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

type object struct{ bytes.Buffer }

// add adds a count and its rate.
func (o *object) add(m Messages, name string, deeds ...Deed) {
	if o.Len() > 0 {
		o.WriteByte(',')
	}
	rate, _ := json.Marshal(m.Rate(deeds...)) // a number that is finite
	fmt.Fprintf(o, `"%s":%d,"%s_details":{"rate":%s}`, name, m.Count(deeds...), name, rate)
}

func (o *object) end() []byte { return append(append([]byte{'{'}, o.Bytes()...), '}') }

// Traffic is what the clients of a node have done in one virtual host, or with one exchange of it.
type Traffic struct {
	VHost      string   `json:"vhost"`
	OfExchange bool     `json:"of_exchange"`
	Exchange   string   `json:"exchange"`
	Messages   Messages `json:"messages"`
}

// QueueTraffic is what the consumers of a node have done with all queues of a type, or with the one that it names.
type QueueTraffic struct {
	// Protocol is one of GlobalLabels where the counts are those of a type.
	Protocol string `json:"protocol,omitempty"`

	Type     string   `json:"type"`
	VHost    string   `json:"vhost"`
	Name     string   `json:"name"`
	Messages Messages `json:"messages"`
}

// Dated returns m with the instant of an even time as Since, unless that is 0.
func (m Messages) Dated(since clock.Even, calendar clock.Calendar) Messages {
	if since != 0 {
		m.Since = calendar.Real(since)
	}
	return m
}
