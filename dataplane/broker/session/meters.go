package session

import (
	"maps"

	"warren/dataplane/info"
	"warren/dataplane/origin"
	"warren/dataplane/traffic"
)

// meters count what one channel does with messages.
type meters struct {
	register *traffic.Register
	vhost    string
	all      *traffic.Meter

	// Of the channel's own goroutine.
	exchanges map[string]*traffic.Meter
	kept      int    // of exchanges, when they were last looked through
	last      string // exchange, whose meter is lastMeter
	lastMeter *traffic.Meter
}

func (m *meters) open(r *traffic.Register, vhost string) {
	*m = meters{register: r, vhost: vhost, all: r.Channel(vhost), exchanges: map[string]*traffic.Meter{}}
}

func (m *meters) close() {
	m.register.Close(m.all)
	for _, x := range m.exchanges {
		m.register.Close(x)
	}
}

func (m *meters) published(exchange string, size, targets int) {
	m.all.Count(info.Published, 1)
	m.all.Count(info.Enqueued, targets)
	m.all.CountSize(size)
	if m.lastMeter == nil || m.last != exchange || m.lastMeter.Forgotten() {
		m.last, m.lastMeter = exchange, m.of(exchange)
	}
	m.lastMeter.Count(info.PublishedIn, 1)
	m.lastMeter.Count(info.Routed, targets)
}

// of finds or opens the meter of an exchange. Whenever the meters have doubled, those of deleted exchanges go.
func (m *meters) of(exchange string) *traffic.Meter {
	if x := m.exchanges[exchange]; x != nil && !x.Forgotten() {
		return x
	}
	if len(m.exchanges) > 2*m.kept {
		maps.DeleteFunc(m.exchanges, func(_ string, x *traffic.Meter) bool { return x.Forgotten() })
		m.kept = len(m.exchanges)
	}
	x := m.register.Exchange(m.vhost, exchange)
	m.exchanges[exchange] = x
	return x
}

// unroutable counts the message that was published last, for the channel and for its exchange.
func (m *meters) unroutable(how info.Deed) {
	m.all.Count(how, 1)
	m.lastMeter.Count(how, 1)
}

func (m *meters) delivered(ds []origin.Delivery) {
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
	m.all.Count(info.Delivered, acked)
	m.all.Count(info.DeliveredNoAck, free)
	m.all.Count(info.Redelivered, again)
}

func (m *meters) got(noAck, again bool) {
	if noAck {
		m.all.Count(info.GotNoAck, 1)
	} else {
		m.all.Count(info.Got, 1)
	}
	if again {
		m.all.Count(info.Redelivered, 1)
	}
}
