package metrics

import (
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// seriesCost is about how many bytes of memory one series needs until the response is sent.
const seriesCost = 100

// clientCounts holds the metrics of a node's connections and channels. Their descriptions are counted as they arrive and then dropped,
// since a node near its memory limit cannot keep those of many clients.
type clientCounts struct {
	channels, consumers     float64
	connections             map[string]float64 // by info.ProtocolLabel
	publishing, consumersOf map[string]float64 // by info.GlobalLabel
	ofConnections           clientTable[info.Connection]
	ofChannels              clientTable[info.Channel]
}

// clientTable holds the values of the wanted metrics of connections or channels. It has a column for each metric, and either a row for each
// object or one row of sums.
type clientTable[T any] struct {
	metrics   []metric[T]
	perObject bool
	names     []labels
	values    []float64 // row after row
}

func newClientTable[T any](s selection, all []metric[T]) clientTable[T] {
	t := clientTable[T]{perObject: s.perObject}
	t.metrics = slices.DeleteFunc(slices.Clone(all), func(m metric[T]) bool { return !s.wants(m.family) })
	if !t.perObject {
		t.names, t.values = []labels{nil}, make([]float64, len(t.metrics))
	}
	return t
}

// add adds an object's values: as a new row, or to the row of sums.
func (t *clientTable[T]) add(one *T, pid info.PID) {
	if t.perObject && len(t.metrics) > 0 {
		t.names = append(t.names, label("channel", pid.String()))
		t.values = append(t.values, make([]float64, len(t.metrics))...)
	}
	row := t.values[len(t.values)-len(t.metrics):]
	for i, m := range t.metrics {
		row[i] += m.of(one)
	}
}

func (t *clientTable[T]) send(c *collector) {
	for column, m := range t.metrics {
		c.found.series(c.prefix()+m.name, m.help, len(t.names), func(i int) (float64, labels) {
			return t.values[i*len(t.metrics)+column], t.names[i]
		})
	}
}

// sendSocketTotals sends connectionCounters for all connections that the node has had, unless each connection gets its own series.
func (c *collector) sendSocketTotals(s info.SocketCounts) {
	total := info.Connection{Received: s.Received, Reads: s.Reads, Sent: s.Sent, Writes: s.Writes}
	sendCounters(c, c.prefix(), connectionCounters, nil, total, nil)
}

// countClients lists the node's connections and channels in batches, and accumulates their metrics.
func (c *collector) countClients() (clientCounts, error) {
	ofConnections := connectionMetrics
	if c.perObject {
		ofConnections = slices.Concat(connectionCounters, connectionMetrics)
	}
	n := clientCounts{
		connections: map[string]float64{}, publishing: map[string]float64{}, consumersOf: map[string]float64{},
		ofConnections: newClientTable(c.selection, ofConnections), ofChannels: newClientTable(c.selection, channelMetrics),
	}
	series := func() int { return len(n.ofConnections.values) + len(n.ofChannels.values) }
	err := admin.ClientsOfNode.Each(c.ctx, c.node, admin.None{}, func(some admin.NodeClients) error {
		before := series()
		for i := range some.Connections {
			conn := &some.Connections[i]
			n.connections[info.ProtocolLabel(conn.Protocol)]++
			n.ofConnections.add(conn, conn.PID)
		}
		for i := range some.Channels {
			ch := &some.Channels[i]
			protocol := info.GlobalLabel(info.ProtocolLabel(ch.Connection.Protocol))
			n.channels++
			n.consumers += float64(ch.Consumers)
			n.publishing[protocol] += oneIf(ch.MessageStats.Count(info.Published) > 0)
			n.consumersOf[protocol] += float64(ch.Consumers)
			n.ofChannels.add(ch, ch.PID)
		}
		return c.listing.Add(c.ctx, int64(series()-before)*seriesCost)
	})
	return n, err
}
