package session

import (
	"maps"

	"warren/dataplane/base/info"
	"warren/dataplane/base/info/traffic"
	"warren/dataplane/broker/queues/queueproxy"
	"warren/dataplane/origin"
	"warren/metadata/state"
)

// meters holds the statistics counters of one channel: its publishes, deliveries and acknowledgements.
type meters struct {
	register *traffic.Registry
	vhost    string
	all      *traffic.Meter       // the channel's own totals
	types    *traffic.ByQueueType // the totals of the channel's protocol, by the type of the queue
	fansOut  bool                 // the channel feeds MQTT subscribers; its deliveries are counted when they reach them

	// Only the channel's own goroutine uses these fields.
	exchanges map[string]*traffic.Meter
	kept      int    // the length of exchanges after its last clean-up
	last      string // the exchange of the last publish, whose meter is lastMeter
	lastMeter *traffic.Meter
}

// open registers the meters of a new channel.
func (m *meters) open(r *traffic.Registry, vhost, protocol string) {
	label := info.ProtocolLabel(protocol)
	*m = meters{
		register: r, vhost: vhost, all: r.Channel(vhost), exchanges: map[string]*traffic.Meter{},
		types: r.QueueTypesOf(label), fansOut: protocol == info.ProtocolFanOut,
	}
	r.Attribute(m.all, label)
}

func (m *meters) close() {
	m.register.Close(m.all)
	for _, x := range m.exchanges {
		m.register.Close(x)
	}
}

// published counts a message of size bytes that was routed to targets queues, for the channel and for the exchange.
func (m *meters) published(exchange string, size, targets int) {
	m.all.Count(info.Published, 1)
	m.all.Count(info.Enqueued, targets)
	m.all.CountSize(size)
	if m.lastMeter == nil || m.last != exchange || m.lastMeter.IsDetached() {
		m.last, m.lastMeter = exchange, m.of(exchange)
	}
	m.lastMeter.Count(info.PublishedIn, 1)
	m.lastMeter.Count(info.Routed, targets)
}

// of returns the channel's meter for an exchange, which it opens if necessary. Whenever the map has doubled, the meters of deleted
// exchanges are removed.
func (m *meters) of(exchange string) *traffic.Meter {
	if x := m.exchanges[exchange]; x != nil && !x.IsDetached() {
		return x
	}
	if len(m.exchanges) > 2*m.kept {
		maps.DeleteFunc(m.exchanges, func(_ string, x *traffic.Meter) bool { return x.IsDetached() })
		m.kept = len(m.exchanges)
	}
	x := m.register.Exchange(m.vhost, exchange)
	m.exchanges[exchange] = x
	return x
}

// unroutable counts the message that was published last, for the channel and for its exchange.
func (m *meters) unroutable(how info.Operation) {
	m.all.Count(how, 1)
	m.lastMeter.Count(how, 1)
}

// consumed counts n events of the kind d on the messages of a classic or quorum queue.
func (m *meters) consumed(from *queueproxy.Proxy, d info.Operation, n int) {
	queueType := state.Classic
	if from.Quorum() {
		queueType = state.Quorum
	}
	m.all.Count(d, n)
	m.types.Of(string(queueType)).Count(d, n)
}

// read counts n events of the kind d on the messages of a stream.
func (m *meters) read(s *streamConsumer, d info.Operation, n int) {
	m.all.Count(d, n)
	m.types.Of(string(state.Stream)).Count(d, n)
	s.meter.Count(d, n)
}

// delivered counts a queue's deliveries: those with and without acknowledgement, and the redeliveries among them. selfAcked of them go to
// no-ack consumers although the node acknowledges them to the queue, and count as deliveries without acknowledgement.
func (m *meters) delivered(from *queueproxy.Proxy, ds []origin.Delivery, selfAcked int) {
	if m.fansOut {
		return
	}
	var acked, free, again int
	for i := range ds {
		if ds[i].NoAck {
			free++
		} else {
			acked++
		}
		if ds[i].Redelivered {
			again++
		}
	}
	m.consumed(from, info.Delivered, acked-selfAcked)
	m.consumed(from, info.DeliveredNoAck, free+selfAcked)
	m.consumed(from, info.Redelivered, again)
}

// got counts a basic.get that has brought a message; again says that the message was redelivered.
func (m *meters) got(from *queueproxy.Proxy, noAck, again bool) {
	if noAck {
		m.consumed(from, info.GetNoAck, 1)
	} else {
		m.consumed(from, info.GetOK, 1)
	}
	if again {
		m.consumed(from, info.Redelivered, 1)
	}
}
