package metrics

import (
	"math"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// metric defines one Prometheus metric, whose value the function of reads from a T. The tables in this file list the metrics of nodes,
// queues, connections and channels.
type metric[T any] struct {
	family string // the family by which /metrics/detailed selects the metric
	name   string // without the prefix; a counter's name ends in _total
	help   string
	of     func(*T) float64
}

// figures holds what one scrape has read about the node and its cluster.
type figures struct {
	admin.NodeStatus
	admin.NodeActivity
	clients   clientCounts
	cluster   admin.Cluster
	refusals  []admin.Refusal
	prospects []admin.PortReadiness
}

// oneIf returns 1 for true and 0 for false.
func oneIf(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func (f figures) alarm(resource string) float64 {
	for _, r := range f.AlarmResources {
		if r == resource {
			return 1
		}
	}
	return 0
}

// nodeMetrics are the metrics of the whole node that have RabbitMQ's names. They have no labels.
var nodeMetrics = []metric[figures]{
	{"connection_churn_metrics", "connections_opened_total", "Connections opened", func(f *figures) float64 { return float64(f.Churn.Count(info.ConnectionCreated)) }},
	{"connection_churn_metrics", "connections_closed_total", "Connections closed", func(f *figures) float64 { return float64(f.Churn.Count(info.ConnectionClosed)) }},
	{"connection_churn_metrics", "channels_opened_total", "Channels opened", func(f *figures) float64 { return float64(f.Churn.Count(info.ChannelCreated)) }},
	{"connection_churn_metrics", "channels_closed_total", "Channels closed", func(f *figures) float64 { return float64(f.Churn.Count(info.ChannelClosed)) }},
	{"connection_churn_metrics", "queues_declared_total", "Queues declared", func(f *figures) float64 { return float64(f.Churn.Count(info.QueueDeclared)) }},
	{"connection_churn_metrics", "queues_created_total", "Queues created", func(f *figures) float64 { return float64(f.Churn.Count(info.QueueCreated)) }},
	{"connection_churn_metrics", "queues_deleted_total", "Queues deleted", func(f *figures) float64 { return float64(f.Churn.Count(info.QueueDeleted)) }},
	{"", "connections", "Connections that are open", func(f *figures) float64 { return float64(f.Connections) }},
	{"", "channels", "Channels that are open", func(f *figures) float64 { return f.clients.channels }},
	{"", "consumers", "Consumers of this node's clients", func(f *figures) float64 { return f.clients.consumers }},
	{"", "queues", "Queues whose master is on this node", func(f *figures) float64 { return float64(f.Masters) }},
	{"node_coarse_metrics", "process_open_fds", "Open file descriptors", func(f *figures) float64 { return float64(f.FilesUsed) }},
	{"node_coarse_metrics", "process_open_tcp_sockets", "Open TCP sockets", func(f *figures) float64 { return float64(f.SocketsUsed) }},
	{"node_coarse_metrics", "process_resident_memory_bytes", "Memory in use", func(f *figures) float64 { return float64(f.MemoryTotal) }},
	{"node_coarse_metrics", "disk_space_available_bytes", "Free disk space", func(f *figures) float64 {
		if f.DiskUnmeasured != "" {
			return math.NaN()
		}
		return float64(f.DiskFree)
	}},
	{"node_metrics", "process_max_fds", "Limit of open file descriptors", func(f *figures) float64 { return float64(f.FilesLimit) }},
	{"node_metrics", "process_max_tcp_sockets", "Limit of open TCP sockets", func(f *figures) float64 { return float64(f.SocketsLimit) }},
	{"node_metrics", "resident_memory_limit_bytes", "Memory above which publishers are blocked", func(f *figures) float64 { return float64(f.MemoryLimit) }},
	{"node_metrics", "disk_space_available_limit_bytes", "Free disk space below which publishers are blocked", func(f *figures) float64 { return float64(f.DiskFreeLimit) }},
	{"node_metrics", "erlang_uptime_seconds", "Time since the node started", func(f *figures) float64 { return f.Uptime.Seconds() }},
	{"alarms", "alarms_file_descriptor_limit", "1 if new clients wait for file descriptors", func(f *figures) float64 {
		return oneIf(slices.ContainsFunc(f.refusals, func(r admin.Refusal) bool { return r.Kind == admin.RefusalDescriptors }))
	}},
	{"alarms", "alarms_free_disk_space_watermark", "1 if the disk alarm is in effect", func(f *figures) float64 { return f.alarm("disk") }},
	{"alarms", "alarms_memory_used_watermark", "1 if the memory alarm is in effect", func(f *figures) float64 { return f.alarm("memory") }},
}

// leads reports whether the node leads the cluster's metadata.
func (f figures) leads() bool {
	return slices.ContainsFunc(f.cluster.Nodes, func(n info.Node) bool { return n.Name == f.cluster.Node && n.Leader })
}

// warrenMetrics are the metrics of the whole node that RabbitMQ does not have. They have no labels.
var warrenMetrics = []metric[figures]{
	{"warren", "backup_last_success_timestamp_seconds", "When the last complete backup was finished; 0 if there was none",
		func(f *figures) float64 { return float64(f.LastBackup) }},
	{"warren", "standbys", "Standby sites that follow the cluster", func(f *figures) float64 { return float64(len(f.Standbys)) }},
	{"warren", "standby_age_seconds", "Age of the last complete cut of the standby that is furthest behind; 0 without a standby",
		func(f *figures) float64 { return admin.OldestStandby(f.Standbys).Seconds() }},
	{"warren", "standby_unfit", "1 if a follower reports something that would make a take-over fail", func(f *figures) float64 {
		return oneIf(slices.ContainsFunc(f.Standbys, func(s admin.Standby) bool { return s.Problem != "" }))
	}},
	{"warren", "sealed", "1 if the cluster is sealed for a switch of sites", func(f *figures) float64 { return oneIf(f.Sealed) }},
	{"warren", "last_loss_timestamp_seconds", "When the node last lost messages or may have; 0 if its history has no loss",
		func(f *figures) float64 { return float64(f.LastLoss) }},
	{"warren", "metadata_leader", "1 if the node leads the cluster's metadata", func(f *figures) float64 { return oneIf(f.leads()) }},
	{"warren", "paused", "1 if the node serves no clients, because it has no majority", func(f *figures) float64 { return oneIf(f.cluster.Paused != "") }},
	{"warren", "maintenance", "1 if the node is out of service, because it is drained",
		func(f *figures) float64 { return oneIf(f.Maintenance) }},
}

// headMetrics are the metrics of queues whose oldest message has a timestamp. Their sum would mean nothing.
var headMetrics = []metric[info.Queue]{
	{"queue_metrics", "queue_head_message_timestamp", "Timestamp of the oldest message", func(q *info.Queue) float64 { return float64(q.HeadTimestamp) }},
}

// queueMetrics are the metrics of queues: with the labels vhost and queue, or their sum.
var queueMetrics = []metric[info.Queue]{
	{"queue_coarse_metrics", "queue_messages_ready", "Messages ready to be delivered", func(q *info.Queue) float64 { return float64(q.MessagesReady) }},
	{"queue_coarse_metrics", "queue_messages_unacked", "Messages delivered and not yet acknowledged", func(q *info.Queue) float64 { return float64(q.MessagesUnacknowledged) }},
	{"queue_coarse_metrics", "queue_messages_delayed", "Messages that wait for a retry",
		func(q *info.Queue) float64 { return float64(q.MessagesDelayed) }},
	{"queue_coarse_metrics", "queue_messages", "Ready, delayed and unacknowledged messages", func(q *info.Queue) float64 { return float64(q.Messages) }},
	{"queue_consumer_count", "queue_consumers", "Consumers", func(q *info.Queue) float64 { return float64(q.Consumers) }},
	{"queue_metrics", "queue_consumer_utilisation", "Share of the time in which a consumer had room", func(q *info.Queue) float64 { return q.ConsumerCapacity }},
	{"queue_metrics", "queue_consumer_capacity", "Share of the time in which a consumer had room", func(q *info.Queue) float64 { return q.ConsumerCapacity }},
	{"queue_metrics", "queue_process_memory_bytes", "Memory of the queue's index and messages", func(q *info.Queue) float64 { return float64(q.Memory) }},
	{"queue_metrics", "queue_messages_bytes", "Size of ready and unacknowledged messages", func(q *info.Queue) float64 { return float64(q.MessageBytes) }},
	{"queue_metrics", "queue_messages_ready_bytes", "Size of ready messages", func(q *info.Queue) float64 { return float64(q.MessageBytesReady) }},
	{"queue_metrics", "queue_messages_unacked_bytes", "Size of unacknowledged messages", func(q *info.Queue) float64 { return float64(q.MessageBytesUnacknowledged) }},
	{"queue_metrics", "queue_messages_persistent", "Persistent messages", func(q *info.Queue) float64 { return float64(q.MessagesPersistent) }},
	{"queue_metrics", "queue_messages_persistent_bytes", "Size of persistent messages", func(q *info.Queue) float64 { return float64(q.MessageBytesPersistent) }},
	{"queue_metrics", "queue_messages_ram", "Messages in memory", func(q *info.Queue) float64 { return float64(q.MessagesRAM) }},
	{"queue_metrics", "queue_messages_ram_bytes", "Size of messages in memory", func(q *info.Queue) float64 { return float64(q.MessageBytesRAM) }},
	{"queue_metrics", "queue_messages_paged_out", "Messages on disk alone", func(q *info.Queue) float64 { return float64(q.Messages - min(q.Messages, q.MessagesRAM)) }},
	{"queue_metrics", "queue_messages_paged_out_bytes", "Size of messages on disk alone", func(q *info.Queue) float64 { return float64(q.MessageBytes - min(q.MessageBytes, q.MessageBytesRAM)) }},
}

// connectionMetrics are the metrics of connections, sent for each connection or as a sum. As in RabbitMQ, the label that identifies a connection
// is called channel.
var connectionMetrics = []metric[info.Connection]{
	{"connection_metrics", "connection_pending_packets", "Bytes waiting to be sent to the client", func(c *info.Connection) float64 { return float64(c.Pending) }},
	{"connection_metrics", "connection_channels", "Channels", func(c *info.Connection) float64 { return float64(c.Channels) }},
}

// connectionCounters are like connectionMetrics, but are never summed up; see sendSocketTotals.
var connectionCounters = []metric[info.Connection]{
	{"connection_coarse_metrics", "connection_incoming_bytes_total", "Bytes received", func(c *info.Connection) float64 { return float64(c.Received) }},
	{"connection_coarse_metrics", "connection_outgoing_bytes_total", "Bytes sent", func(c *info.Connection) float64 { return float64(c.Sent) }},
	{"connection_metrics", "connection_incoming_packets_total", "Packets received", func(c *info.Connection) float64 { return float64(c.Reads) }},
	{"connection_metrics", "connection_outgoing_packets_total", "Packets sent", func(c *info.Connection) float64 { return float64(c.Writes) }},
}

// channelMetrics are the metrics of channels: with a label channel, or their sum.
var channelMetrics = []metric[info.Channel]{
	{"channel_metrics", "channel_consumers", "Consumers", func(c *info.Channel) float64 { return float64(c.Consumers) }},
	{"channel_metrics", "channel_messages_unacked", "Messages delivered and not yet acknowledged", func(c *info.Channel) float64 { return float64(c.Unacknowledged) }},
	{"channel_metrics", "channel_messages_unconfirmed", "Messages published and not yet confirmed", func(c *info.Channel) float64 { return float64(c.Unconfirmed) }},
	{"channel_metrics", "channel_messages_uncommitted", "Messages of open transactions", func(c *info.Channel) float64 { return float64(c.Uncommitted) }},
	{"channel_metrics", "channel_acks_uncommitted", "Acknowledgements of open transactions", func(c *info.Channel) float64 { return float64(c.AcksOpen) }},
	{"channel_metrics", "consumer_prefetch", "Limit of unacknowledged messages of each consumer", func(c *info.Channel) float64 { return float64(c.Prefetch) }},
	{"channel_metrics", "channel_prefetch", "Limit of unacknowledged messages of all consumers", func(c *info.Channel) float64 { return float64(c.GlobalPrefetch) }},
}

// mirrorMetrics are the metrics of mirrored queues, summed up.
var mirrorMetrics = []metric[info.Queue]{
	{"queue_mirrors", "queues_mirrored", "Mirrored queues whose master is on this node", func(q *info.Queue) float64 { return oneIf(q.Mirrored) }},
	{"queue_mirrors", "queues_at_risk", "Mirrored queues whose backlog would be missing if this node went down now", func(q *info.Queue) float64 {
		return oneIf(q.Mirrored && q.State != "down" && len(q.InSync) == 0)
	}},
	{"queue_mirrors", "queues_short_of_copies", "Mirrored queues with fewer synchronised copies than their policies ask for", func(q *info.Queue) float64 {
		return oneIf(q.Mirrored && q.State != "down" && 1+len(q.InSync) < q.CopiesWanted)
	}},
	{"queue_mirrors", "queues_on_one_disk", "Mirrored queues whose confirms rest on one disk, although their policies ask for more copies", func(q *info.Queue) float64 {
		return oneIf(q.Confirms == info.ConfirmsOneDisk && q.CopiesWanted > 1)
	}},
	{"queue_mirrors", "queues_not_confirming", "Queues that hold back or refuse publishes because too few copies are synchronised", func(q *info.Queue) float64 {
		return oneIf(q.Confirms == info.ConfirmsWaiting || q.Confirms == info.ConfirmsRefused)
	}},
	{"queue_mirrors", "queues_quorum", "Quorum queues whose leader is on this node", func(q *info.Queue) float64 { return oneIf(q.Type == "quorum") }},
	{"queue_mirrors", "queue_dead_letters_waiting", "Dead letters and delayed messages that wait for their targets", func(q *info.Queue) float64 { return float64(q.MessagesDLX) }},
	{"queue_mirrors", "queue_mirrors", "Mirrors", func(q *info.Queue) float64 { return float64(len(q.Mirrors)) }},
	{"queue_mirrors", "queue_mirrors_synchronised", "Mirrors that are synchronised", func(q *info.Queue) float64 { return float64(len(q.InSync)) }},
	{"queue_mirrors", "syncs_running", "Queues that synchronise their mirrors", func(q *info.Queue) float64 { return oneIf(q.Syncing) }},
	{"queue_mirrors", "sync_remaining_bytes", "Backlog that synchronisations have yet to copy", func(q *info.Queue) float64 { return float64(q.SyncBytesToGo) }},
	{"queue_mirrors", "queue_messages_lost", "Messages that a queue lacks after disk faults and promotions of unsynchronised mirrors, until another copy brings them back; " +
		"a loss of unknown size counts at least as one",
		func(q *info.Queue) float64 { return max(float64(q.KnownLost()), oneIf(q.LostMore)) }},
	{"queue_mirrors", "queue_messages_in_doubt", "Possibly confirmed messages in quarantine, until their node has given them back or they are salvaged",
		func(q *info.Queue) float64 { return float64(q.InDoubt) }},
}

// outageMetrics are also sent for queues whose master's node is not running.
var outageMetrics = []metric[info.Queue]{
	{"queue_mirrors", "queues_down", "Queues that wait for a node to return or for an operator", func(q *info.Queue) float64 { return oneIf(q.State == "down") }},
}

// worstOfMirrors are the metrics for which a sum over the queues would mean nothing, so the greatest value is sent instead.
var worstOfMirrors = []metric[info.Queue]{
	{"queue_mirrors", "mirror_lag_operations", "Operations of the master that the slowest mirror has not received yet", func(q *info.Queue) float64 { return float64(q.MirrorLag) }},
	{"queue_mirrors", "mirror_lag_seconds", "For how long the slowest mirror is behind its master", func(q *info.Queue) float64 { return q.MirrorLagSeconds }},
	{"queue_mirrors", "mirror_window_ratio", "Share of the flow-control window in use; at 1 publishers wait", func(q *info.Queue) float64 { return q.MirrorWindow }},
	{"queue_mirrors", "sync_seconds_to_go", "Time that synchronisations still need; NaN while one has no rate yet", syncSecondsToGo},
}

func syncSecondsToGo(q *info.Queue) float64 {
	if q.Syncing && q.SyncRate == 0 {
		return math.NaN()
	}
	return q.SyncTimeToGo
}

// eventHelp holds the help texts of the counters of queue events, by the event's name.
var eventHelp = map[string]string{
	"promotions": "Queues whose master came to this node", "lossy_promotions": "Promotions of unsynchronised mirrors on this node",
	"mirrors_dropped": "Mirrors that left queues whose masters are on this node", "mirrors_synchronised": "Mirrors that were synchronised from this node",
	"messages_lost": "Messages that were lost, also if another copy gave them back later; a loss of unknown size counts as what is known of it, and at least as one",
}
