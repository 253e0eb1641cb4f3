package recorder

import (
	"context"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/series"
	"warren/dataplane/base/info"
	"warren/dataplane/base/info/vitals"
	"warren/dataplane/broker/clients"
	"warren/metadata/state"
)

const (
	clientSeriesBytes = 16 << 20 // memory for the samples of connections and channels
	seriesLimit       = 100_000  // samples in an answer
	sweepInterval     = time.Minute
)

// gaugeColumns names the gauges of each kind of object. A sample for the console's charts is a row of numbers: first these gauges
// ("levels"), then one counter for each message operation (info.Operation, such as a publish or an acknowledgement), and then extraColumns.
var gaugeColumns = map[string][]string{
	admin.SeriesNode:  {"mem_used", "fd_used", "sockets_used", "proc_used", "disk_free"},
	admin.SeriesQueue: {"messages_ready", "messages_unacknowledged"},
	admin.SeriesVHost: {"messages_ready", "messages_unacknowledged", admin.UnknownQueues},
}

// extraColumns come after the counters of message operations, so that older stored samples, which lack them, keep their layout.
var extraColumns = map[string][]string{
	admin.SeriesNode:  slices.Concat(admin.VitalCounters, admin.VitalLevels),
	admin.SeriesQueue: {admin.OldestAge, admin.Delayed},
	admin.SeriesVHost: {admin.Delayed},
}

func extraStart(kind string) int { return len(gaugeColumns[kind]) + int(info.NumOperations) }

// sampleOf puts an object's figures in the order of seriesColumns. levels are the values of its gaugeColumns, and late those of its
// extraColumns.
func sampleOf(levels []int64, m info.Messages, late ...int64) []int64 {
	figures := append(make([]int64, 0, len(levels)+int(info.NumOperations)+len(late)), levels...)
	for d := range info.NumOperations {
		figures = append(figures, int64(m.Count(d)))
	}
	figures = append(figures, late...)
	for len(figures) > len(levels) && figures[len(figures)-1] == 0 { // trailing zeros are omitted to save memory
		figures = figures[:len(figures)-1]
	}
	return figures
}

// vitalFigures returns the values of a node's extraColumns.
func vitalFigures(t vitals.Totals) (figures []int64) {
	for _, h := range []vitals.Histogram{t.Confirms, t.DiskCommits, t.MetadataCommits, t.AllRoundTrips} {
		figures = append(figures, int64(h.Count), int64(h.Seconds*1e6))
	}
	figures = append(figures, t.Throttled.Microseconds(), int64(t.Elections))
	if t.Store != nil {
		figures = append(figures, t.Store.Live, t.Store.Dead)
	}
	return figures
}

// seriesKinds tells the store, for each kind of object, which nodes sample it (Scope) and which columns are gauges rather than counters:
// the first Gauges, and those from LateGaugeIndex on. EvictLast objects are the last to be dropped for want of room.
func seriesKinds() map[string]series.Kind {
	return map[string]series.Kind{
		admin.SeriesNode:  {Scope: series.ScopeFixedNode, Gauges: len(gaugeColumns[admin.SeriesNode]), EvictLast: true, LateGaugeIndex: extraStart(admin.SeriesNode) + len(admin.VitalCounters)},
		admin.SeriesQueue: {Scope: series.ScopeMovingNode, Gauges: len(gaugeColumns[admin.SeriesQueue]), LateGaugeIndex: arrivalColumn},
		admin.SeriesVHost: {Scope: series.ScopeAllNodes, Gauges: len(gaugeColumns[admin.SeriesVHost]), EvictLast: true, LateGaugeIndex: extraStart(admin.SeriesVHost)},
	}
}

// seriesColumns returns the names of the columns in the samples of one kind of object.
func seriesColumns(kind string) []string {
	if kind == admin.SeriesConnection {
		return []string{"recv_oct", "send_oct"}
	}
	columns := slices.Clone(gaugeColumns[kind])
	for d := range info.NumOperations {
		columns = append(columns, d.String())
	}
	return append(columns, extraColumns[kind]...)
}

// storeOf returns the store for a kind of samples. Connections and channels have a separate store that is not shared, because they end with
// their node.
func (r *Recorder) storeOf(kind string) *series.Store {
	if kind == admin.SeriesConnection || kind == admin.SeriesChannel {
		return r.clientSeries
	}
	return r.past.Series
}

// series answers with this node's own share of the figures.
func (r *Recorder) series(_ context.Context, queries []admin.SeriesQuery) ([]admin.FigureSeries, error) {
	return r.readSeries(queries, (*series.Store).ReadOwn)
}

// clusterSeries answers with the figures of the whole cluster, from this node's copy of the shared samples.
func (r *Recorder) clusterSeries(_ context.Context, queries []admin.SeriesQuery) ([]admin.FigureSeries, error) {
	ofClients := func(q admin.SeriesQuery) bool { return r.storeOf(q.Kind) == r.clientSeries }
	if r.cfg.Config.Witness || slices.ContainsFunc(queries, ofClients) {
		return nil, admin.Errorf(admin.CodeUnsupported, "%s has no copy of these samples", r.cfg.Node)
	}
	return r.readSeries(queries, (*series.Store).Read)
}

type seriesReader func(*series.Store, series.Range, string, []series.Key) []series.Sample

// readSeries checks that the queries ask for a reasonable number of samples, and answers each with read.
func (r *Recorder) readSeries(queries []admin.SeriesQuery, read seriesReader) ([]admin.FigureSeries, error) {
	total := 0
	for _, q := range queries {
		if q.Step < time.Second || q.Age < 0 {
			return nil, admin.Errorf(admin.CodeBadRequest,
				"samples must be at least a second apart, and their age must not be negative")
		}
		total += int(q.Age / q.Step)
	}
	if total > seriesLimit {
		return nil, admin.Errorf(admin.CodeBadRequest, "%d samples requested; the limit is %d", total, seriesLimit)
	}
	// The nodes sample by the cluster's time, so that their samples add up whatever their clocks say.
	calendar := r.n.Calendar().Rounded(2 * series.Tiers()[0].Step)
	now := calendar.Read(r.n.Time())
	began := calendar.Real(now.Even.Add(-time.Since(r.began).Milliseconds()))
	out := make([]admin.FigureSeries, len(queries))
	for i, q := range queries {
		keys := make([]series.Key, len(q.Names))
		for i, name := range q.Names {
			keys[i] = series.Key{Kind: q.Kind, VHost: q.VHost, Name: name}
		}
		span := series.Range{Now: int64(now.Real), Age: q.Age, Step: q.Step, Calendar: calendar, Began: int64(began)}
		out[i] = admin.FigureSeries{Columns: seriesColumns(q.Kind), Until: span.Newest()}
		out[i].Samples = read(r.storeOf(q.Kind), span, q.Kind, keys)
		if q.Kind == admin.SeriesQueue {
			addAges(&out[i], calendar)
		}
	}
	return out, nil
}

// awaitSamplingRound waits for the next round of sampling, which begins at a multiple of the finest step, plus delay. It returns false once the
// node ends.
func (r *Recorder) awaitSamplingRound(delay time.Duration) bool {
	step := series.Tiers()[0].Step.Milliseconds()
	select {
	case <-time.After(time.Duration(step-int64(r.n.Time().Add(-delay.Milliseconds()))%step) * time.Millisecond):
		return true
	case <-r.ctx.Done():
		return false
	}
}

// earlyMargin keeps a timer that is a little fast, by the cluster's time, from sampling a round twice.
const earlyMargin = 20 * time.Millisecond

// recordSeries notes the figures of everything on this node every few seconds.
func (r *Recorder) recordSeries() {
	sampler, swept := new(queueSampler), time.Now()
	for r.awaitSamplingRound(earlyMargin) {
		if !r.n.CaughtUp() { // the cluster's time is not known yet
			continue
		}
		now := int64(r.n.Time())
		r.sampleAll(now, sampler)
		r.noteReturns()
		r.clientSeries.Sweep(now, func(series.Key) bool { return false })
		if time.Since(swept) >= sweepInterval {
			r.past.Series.Sweep(now, r.exists)
			swept = time.Now()
		}
	}
}

// exists says whether the object of a series still exists in the metadata.
func (r *Recorder) exists(k series.Key) (found bool) {
	r.n.View(func(s *state.State) {
		switch k.Kind {
		case admin.SeriesQueue:
			_, found = s.Queue(k.VHost, k.Name)
		case admin.SeriesExchange:
			_, found = s.Exchange(k.VHost, k.Name)
			if k.Name == "" {
				_, found = s.Vhost(k.VHost)
			}
		case admin.SeriesVHost:
			_, found = s.Vhost(k.Name)
		default: // the cluster's rates need the samples of a node that has left
			found = true
		}
	})
	return found
}

// serving returns the sorted names of the nodes that host queues and clients (series.Span.Serving). It returns nil if this node is not one
// of them.
func (r *Recorder) serving() (names []string) {
	if !r.n.Up() || r.n.PauseReason() != "" || r.cfg.Config.Witness {
		return nil
	}
	r.n.View(func(s *state.State) {
		for _, n := range s.Nodes() {
			if n.Status.Up() && !n.Witness {
				names = append(names, n.Name)
			}
		}
	})
	slices.Sort(names)
	return names
}

// sampleAll takes one round of samples: of the queues, exchanges, virtual hosts, connections and channels, and of the node.
func (r *Recorder) sampleAll(now int64, sampler *queueSampler) {
	add := func(kind, vhost, name string, figures []int64) {
		r.storeOf(kind).Add(now, series.Key{Kind: kind, VHost: vhost, Name: name}, figures)
	}
	serving := r.serving()
	// lengths has the queue lengths by virtual host, and all says that the round has left no queue out.
	lengths, all := r.recordQueues(now, serving, sampler, add)
	for _, t := range r.n.Traffic.Sums() {
		if t.OfExchange {
			add(admin.SeriesExchange, t.VHost, t.Exchange, sampleOf(nil, t.Messages))
			continue
		}
		add(admin.SeriesVHost, "", t.VHost, lengths[t.VHost].sample(t.Messages))
		delete(lengths, t.VHost)
	}
	for vhost, l := range lengths { // virtual hosts that have had no clients since the node started
		add(admin.SeriesVHost, "", vhost, l.sample(info.Messages{}))
	}
	if s := r.n.Clients.Server(); s != nil {
		s.Summaries(func(c clients.Client) {
			add(admin.SeriesConnection, "", c.Connection.Name(), []int64{int64(c.Connection.Received), int64(c.Connection.Sent)})
			for _, ch := range c.Channels {
				ch.Connection = c.Connection
				add(admin.SeriesChannel, "", ch.Name(), sampleOf(nil, ch.MessageStats))
			}
		})
	}
	if s, err := r.from.Status(r.ctx, admin.None{}); err == nil && s.DiskUnmeasured == "" {
		// A node whose figures are unknown gets no sample.
		levels := []int64{int64(s.MemoryTotal), int64(s.FilesUsed), int64(s.SocketsUsed), int64(s.Goroutines), int64(s.DiskFree)}
		add(admin.SeriesNode, "", r.cfg.Node, sampleOf(levels, r.n.Traffic.Messages(r.n.Traffic.Node), vitalFigures(r.n.Totals())...))
	}
	r.past.Series.EndRound(now, serving, all)
	r.clientSeries.EndRound(now, serving, true)
}
