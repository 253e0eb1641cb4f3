package management

import (
	"context"
	"sync"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// details is the rate of change of a figure, per second. RabbitMQ's API has a field X_details for each figure X.
type details struct {
	Rate float64 `json:"rate"`
}

// gcQueues is RabbitMQ's backlog of statistics about deleted objects that await removal. It is always zero in Warren.
type gcQueues struct {
	ConnectionClosed int `json:"connection_closed"`
	ChannelClosed    int `json:"channel_closed"`
	ConsumerDeleted  int `json:"consumer_deleted"`
	ExchangeDeleted  int `json:"exchange_deleted"`
	QueueDeleted     int `json:"queue_deleted"`
	VHostDeleted     int `json:"vhost_deleted"`
	NodeNodeDeleted  int `json:"node_node_deleted"`
	ChannelConsumer  int `json:"channel_consumer_deleted"`
}

// erlangStatsZeros holds statistics of Erlang's virtual machine and of RabbitMQ's files. They are zero in Warren, but some clients fail if they
// are absent.
type erlangStatsZeros struct {
	GCQueueLength               gcQueues `json:"metrics_gc_queue_length"`
	GCNum                       int      `json:"gc_num"`
	GCNumDetails                details  `json:"gc_num_details"`
	GCBytesReclaimed            int      `json:"gc_bytes_reclaimed"`
	GCBytesReclaimedDetails     details  `json:"gc_bytes_reclaimed_details"`
	ContextSwitches             int      `json:"context_switches"`
	ContextSwitchesDetails      details  `json:"context_switches_details"`
	IOReadCount                 int      `json:"io_read_count"`
	IOReadCountDetails          details  `json:"io_read_count_details"`
	IOReadBytes                 int      `json:"io_read_bytes"`
	IOReadBytesDetails          details  `json:"io_read_bytes_details"`
	IOReadAvgTime               int      `json:"io_read_avg_time"`
	IOReadAvgTimeDetails        details  `json:"io_read_avg_time_details"`
	IOWriteCount                int      `json:"io_write_count"`
	IOWriteCountDetails         details  `json:"io_write_count_details"`
	IOWriteBytes                int      `json:"io_write_bytes"`
	IOWriteBytesDetails         details  `json:"io_write_bytes_details"`
	IOWriteAvgTime              int      `json:"io_write_avg_time"`
	IOWriteAvgTimeDetails       details  `json:"io_write_avg_time_details"`
	IOSyncCount                 int      `json:"io_sync_count"`
	IOSyncCountDetails          details  `json:"io_sync_count_details"`
	IOSyncAvgTime               int      `json:"io_sync_avg_time"`
	IOSyncAvgTimeDetails        details  `json:"io_sync_avg_time_details"`
	IOSeekCount                 int      `json:"io_seek_count"`
	IOSeekCountDetails          details  `json:"io_seek_count_details"`
	IOSeekAvgTime               int      `json:"io_seek_avg_time"`
	IOSeekAvgTimeDetails        details  `json:"io_seek_avg_time_details"`
	IOReopenCount               int      `json:"io_reopen_count"`
	IOReopenCountDetails        details  `json:"io_reopen_count_details"`
	MnesiaRamTxCount            int      `json:"mnesia_ram_tx_count"`
	MnesiaRamTxCountDetails     details  `json:"mnesia_ram_tx_count_details"`
	MnesiaDiskTxCount           int      `json:"mnesia_disk_tx_count"`
	MnesiaDiskTxCountDetails    details  `json:"mnesia_disk_tx_count_details"`
	MsgStoreReadCount           int      `json:"msg_store_read_count"`
	MsgStoreReadCountDetails    details  `json:"msg_store_read_count_details"`
	MsgStoreWriteCount          int      `json:"msg_store_write_count"`
	MsgStoreWriteCountDetails   details  `json:"msg_store_write_count_details"`
	QueueIndexWriteCount        int      `json:"queue_index_write_count"`
	QueueIndexWriteCountDetails details  `json:"queue_index_write_count_details"`
	QueueIndexReadCount         int      `json:"queue_index_read_count"`
	QueueIndexReadCountDetails  details  `json:"queue_index_read_count_details"`
	MemUsedDetails              details  `json:"mem_used_details"`
	FdUsedDetails               details  `json:"fd_used_details"`
	SocketsUsedDetails          details  `json:"sockets_used_details"`
	ProcUsedDetails             details  `json:"proc_used_details"`
	DiskFreeDetails             details  `json:"disk_free_details"`
}

// nodeChurn counts the connections, channels and queues that were created and removed on a node.
type nodeChurn struct {
	ConnectionCreated        uint64  `json:"connection_created"`
	ConnectionCreatedDetails details `json:"connection_created_details"`
	ConnectionClosed         uint64  `json:"connection_closed"`
	ConnectionClosedDetails  details `json:"connection_closed_details"`
	ChannelCreated           uint64  `json:"channel_created"`
	ChannelCreatedDetails    details `json:"channel_created_details"`
	ChannelClosed            uint64  `json:"channel_closed"`
	ChannelClosedDetails     details `json:"channel_closed_details"`
	QueueDeclared            uint64  `json:"queue_declared"`
	QueueDeclaredDetails     details `json:"queue_declared_details"`
	QueueCreated             uint64  `json:"queue_created"`
	QueueCreatedDetails      details `json:"queue_created_details"`
	QueueDeleted             uint64  `json:"queue_deleted"`
	QueueDeletedDetails      details `json:"queue_deleted_details"`
}

func churnOf(m info.Messages) nodeChurn {
	rate := func(d info.Operation) details { return details{m.Rate(d)} }
	return nodeChurn{
		m.Count(info.ConnectionCreated), rate(info.ConnectionCreated),
		m.Count(info.ConnectionClosed), rate(info.ConnectionClosed),
		m.Count(info.ChannelCreated), rate(info.ChannelCreated),
		m.Count(info.ChannelClosed), rate(info.ChannelClosed),
		m.Count(info.QueueDeclared), rate(info.QueueDeclared),
		m.Count(info.QueueCreated), rate(info.QueueCreated),
		m.Count(info.QueueDeleted), rate(info.QueueDeleted),
	}
}

// erlangGCStats holds Erlang's garbage collection statistics, which are zero in Warren.
type erlangGCStats struct {
	MinorGCs        int `json:"minor_gcs"`
	FullsweepAfter  int `json:"fullsweep_after"`
	MinHeapSize     int `json:"min_heap_size"`
	MinBinVHeapSize int `json:"min_bin_vheap_size"`
	MaxHeapSize     int `json:"max_heap_size"`
}

// erlangProcessStats holds the statistics that RabbitMQ reports for an object's Erlang process, which are zero in Warren.
type erlangProcessStats struct {
	GarbageCollection erlangGCStats `json:"garbage_collection"`
	Reductions        int           `json:"reductions"`
	ReductionsDetails details       `json:"reductions_details"`
}

// lengthRates holds the rates at which the length of a queue, or the total of several, changes.
type lengthRates struct {
	MessagesDetails               details `json:"messages_details"`
	MessagesReadyDetails          details `json:"messages_ready_details"`
	MessagesUnacknowledgedDetails details `json:"messages_unacknowledged_details"`
}

func (c *lengthRates) add(m info.Messages) {
	if g := m.Growth; g != nil {
		c.MessagesDetails.Rate += g.Ready + g.Unacknowledged
		c.MessagesReadyDetails.Rate += g.Ready
		c.MessagesUnacknowledgedDetails.Rate += g.Unacknowledged
	}
}

// messageStatsOrNil is nil if nothing was counted: RabbitMQ leaves message_stats out then.
func messageStatsOrNil(m info.Messages) *info.Messages {
	if !m.Any() {
		return nil
	}
	return new(m)
}

// idleSince returns the time of an object's last activity, or nil if it is active or the time is unknown.
func idleSince(m info.Messages) *string {
	if m.Since == 0 || len(m.Rates) > 0 {
		return nil
	}
	text := m.Since.Time().UTC().Format("2006-01-02T15:04:05.000-07:00")
	return &text
}

// activities fetches the counters of all running nodes in parallel. A node that does not answer is not in the result.
func (r *request) activities(ctx context.Context, q admin.ActivityQuery) (map[string]admin.NodeActivity, error) {
	cluster, err := admin.ClusterStatus.Ask(ctx, r.node(), admin.None{})
	if err != nil {
		return nil, err
	}
	return askRunning(ctx, r.api, cluster.Nodes, activityOf(q)), nil
}

// peerTimeout is how long askRunning waits for a node.
const peerTimeout = 3 * time.Second

// askRunning calls ask for all running nodes in parallel, and returns the results by node name. A node that does not answer is left out.
func askRunning[T any](ctx context.Context, a *API, nodes []info.Node, ask func(context.Context, admin.Node) (T, error)) map[string]T {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	all := map[string]T{}
	for _, n := range nodes {
		if !n.Running() {
			continue
		}
		wg.Go(func() {
			answer, err := ask(ctx, a.peer(n.Name))
			if err != nil {
				a.log.Warn("node does not answer", "peer", n.Name, "error", err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			all[n.Name] = answer
		})
	}
	wg.Wait()
	return all
}

// activityOf returns the function that fetches one node's counters, for use with askRunning.
func activityOf(q admin.ActivityQuery) func(context.Context, admin.Node) (admin.NodeActivity, error) {
	return func(ctx context.Context, n admin.Node) (admin.NodeActivity, error) {
		return admin.Activity.Ask(ctx, n, q)
	}
}

// traffic sums the message statistics of all nodes, by virtual host or, with ofExchanges, by exchange. The key is the virtual host and the
// exchange's name.
func (r *request) traffic(ofExchanges bool) (map[[2]string]*info.Messages, error) {
	nodes, err := r.activities(r.Context(), admin.ActivityQuery{TrafficOnly: true})
	sums := map[[2]string]*info.Messages{}
	for _, n := range nodes {
		for _, t := range n.Traffic {
			if t.OfExchange != ofExchanges {
				continue
			}
			key := [2]string{t.VHost, t.Exchange}
			if sums[key] == nil {
				sums[key] = &info.Messages{}
			}
			sums[key].Add(t.Messages)
		}
	}
	return sums, err
}
