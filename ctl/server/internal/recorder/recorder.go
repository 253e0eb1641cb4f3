// Package recorder fills a running node's charts and history. Package historystore explains how they are shared and stored.
//
// A "sample" is a row of numbers about one object, such as a queue, and a "series" is an object's samples over time. Each node samples its
// own objects every few seconds, in a "round". The "history" is the log of events, such as a failover or an alarm. A node's "past" is its
// copy of both, which includes what it has fetched from the other nodes, so that the charts outlive any node.
package recorder

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/history"
	"warren/ctl/admin/series"
	"warren/ctl/monitor/historystore"
	"warren/ctl/server/launch"
	"warren/dataplane/base/info"
	"warren/dataplane/broker"
)

// Recorder records a node's samples and events, exchanges them with the other nodes, and stores them.
type Recorder struct {
	cfg  launch.Config
	n    *broker.Node
	from Sources
	// attached is set once n and from are valid. Observe needs it, because it may run concurrently with Attach.
	attached atomic.Bool

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	past         *historystore.Store
	clientSeries *series.Store
	counters     *history.Counters // counts of events since began
	began        time.Time
}

// Sources are the functions from which a Recorder reads the data that the broker does not provide.
type Sources struct {
	Status       func(context.Context, admin.None) (admin.NodeStatus, error)
	Shovels      func() []info.Shovel
	Links        func() []info.FederationLink
	Certificates func() []admin.Certificate
	Peer         func(name string) admin.Node
}

// New returns a Recorder on which Observe can be called while the node is still being opened. All other methods need Attach first.
func New(cfg launch.Config) *Recorder {
	r := &Recorder{cfg: cfg, counters: history.NewCounters(), began: time.Now()}
	r.past = historystore.New(cfg.Node, r.began, seriesKinds())
	r.clientSeries = series.New(series.PartID{Node: cfg.Node, Began: r.began.UnixMilli()}, nil, clientSeriesBytes)
	r.ctx, r.cancel = context.WithCancel(context.Background())
	return r
}

// Attach gives the Recorder its node.
func (r *Recorder) Attach(n *broker.Node, from Sources) {
	r.n, r.from = n, from
	r.attached.Store(true)
}

// Start records until Close.
func (r *Recorder) Start() {
	for _, loop := range []func(){
		r.recordSeries, r.followEvents, r.followConditions, r.followExpiries, r.fetchPeerHistory, r.persistHistory,
	} {
		r.wg.Go(loop)
	}
}

// Close ends the recording, and waits until it is stored.
func (r *Recorder) Close() {
	r.cancel()
	r.wg.Wait()
}

// Handlers answer the requests for what was recorded.
func (r *Recorder) Handlers() []admin.Handler {
	return append(r.past.Handlers(), admin.HandleList(admin.History, r.history), admin.HandleList(admin.Series, r.series),
		admin.HandleList(admin.ClusterSeries, r.clusterSeries))
}

// Counts returns the number of events of each kind since the node's start, and the time of its last loss of messages in Unix seconds.
func (r *Recorder) Counts() (counts []admin.EventCount, lastLoss int64) {
	for c, n := range r.counters.Read() {
		counts = append(counts, admin.EventCount{Counter: c, Count: n})
	}
	return counts, r.past.Events.LastLoss(r.cfg.Node) / 1000
}
