package traffic

import (
	"cmp"
	"slices"
	"sync"

	"warren/dataplane/base/info"
)

// ByQueueType counts the deliveries and acknowledgements of the node's consumers for each type of queue. Its methods may be called from any
// goroutine.
type ByQueueType struct{ classic, quorum, stream, qos0 Meter }

// Of returns the meter of a queue type, named as in x-queue-type.
func (b *ByQueueType) Of(queueType string) *Meter {
	switch queueType {
	case "quorum":
		return &b.quorum
	case "stream":
		return &b.stream
	case info.TypeQoS0:
		return &b.qos0
	}
	return &b.classic
}

// QueueTypesOf returns the meters of a protocol; see info.ProtocolLabel.
func (r *Registry) QueueTypesOf(protocol string) *ByQueueType {
	return r.queueTypes[info.GlobalLabel(protocol)]
}

// QueueTypes returns the counts, without rates, for each protocol of info.GlobalLabels and each queue type that the protocol supports.
func (r *Registry) QueueTypes() (all []info.QueueTraffic) {
	for i, protocol := range info.GlobalLabels() {
		last := info.TypeQoS0
		// The first label is AMQP 0-9-1, which has streams. The others are MQTT, which has subscribers without a queue instead.
		if i == 0 {
			last = "stream"
		}
		for _, name := range []string{"classic", "quorum", last} {
			all = append(all, info.QueueTraffic{Protocol: protocol, Type: name, Messages: r.queueTypes[protocol].Of(name).countsOnly()})
		}
	}
	return all
}

func (m *Meter) countsOnly() info.Messages {
	t := m.tally()
	return info.Messages{Counts: trimZeros(t[:])}
}

// Streams counts the messages that the node's consumers read from each stream, because a stream's master does not learn of these reads. Its
// methods may be called from any goroutine.
type Streams struct{ meters sync.Map }

type streamName struct{ vhost, name string }

// Of returns the meter of a stream. The meter need not be closed.
func (s *Streams) Of(vhost, name string) *Meter {
	m, _ := s.meters.LoadOrStore(streamName{vhost, name}, &Meter{})
	return m.(*Meter)
}

// Forget drops the meter of a stream that was deleted.
func (s *Streams) Forget(vhost, name string) { s.meters.Delete(streamName{vhost, name}) }

// All returns the counts of the streams that were read here, without rates.
func (s *Streams) All() (all []info.QueueTraffic) {
	for key, m := range s.meters.Range {
		n := key.(streamName)
		all = append(all, info.QueueTraffic{Type: "stream", VHost: n.vhost, Name: n.name, Messages: m.(*Meter).countsOnly()})
	}
	slices.SortFunc(all, func(a, b info.QueueTraffic) int {
		return cmp.Or(cmp.Compare(a.VHost, b.VHost), cmp.Compare(a.Name, b.Name))
	})
	return all
}
