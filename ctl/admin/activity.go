package admin

import (
	"time"

	"warren/ctl/admin/history"
	"warren/ctl/admin/series"
	"warren/dataplane/base/info"
	"warren/dataplane/base/info/vitals"
)

// ActivityQuery is the argument of Activity.
type ActivityQuery struct {
	// TrafficOnly lets the node leave out all but NodeActivity.Traffic, since some other fields cost more with each queue.
	TrafficOnly bool `msgpack:"traffic_only,omitempty"`
}

// NodeActivity is what a node has counted since it started.
type NodeActivity struct {
	ClusterID   string        `json:"cluster_id"`
	ClusterName string        `json:"cluster_name"`
	Churn       info.Messages `json:"churn"`   // objects created and removed, such as connections and queues
	Masters     uint64        `json:"masters"` // queues whose masters are here at present
	// Events count what happened to the queues whose masters are here.
	Events []EventCount `json:"events"`
	// Traffic counts the clients' operations on messages, by virtual host and by exchange.
	Traffic []info.Traffic       `json:"traffic"`
	Sizes   info.Sizes           `json:"sizes"`  // published messages by the size of their bodies
	Deaths  []info.DiscardCounts `json:"deaths"` // dropped and dead-lettered messages, by queue type and cause
	// Total, Sockets and Discards count since the node's start, whether or not the virtual hosts, connections and queues still exist.
	Total    info.Messages     `json:"total"`
	Sockets  info.SocketCounts `json:"sockets"`
	Discards info.Discards     `json:"discards"`
	// AbandonedLetters is how many dead letters were deleted with their queues.
	AbandonedLetters uint64 `json:"abandoned_letters,omitempty"`
	// ExpiredWithQueues is how many messages were deleted because their queues expired.
	ExpiredWithQueues uint64 `json:"expired_with_queues,omitempty"`
	// Defects counts the times that a queue or its ring has seen a violation of its protocol.
	Defects uint64 `json:"defects,omitempty"`
	// SecondDiskTimeouts counts the times that a master has given up waiting for a second disk, and has confirmed on one.
	SecondDiskTimeouts uint64 `json:"second_disk_timeouts,omitempty"`
	// Protocols is Traffic by the protocols of the clients.
	Protocols []info.ProtocolTraffic `json:"protocols,omitempty"`
	// QueueTypes counts the consumers' traffic by queue type, and Streams by stream.
	QueueTypes []info.QueueTraffic `json:"queue_types,omitempty"`
	Streams    []info.QueueTraffic `json:"streams,omitempty"`
	// ConfiguredNodes is how many nodes the configuration lists.
	ConfiguredNodes int `json:"configured_nodes,omitempty"`
	// LastBackup is when the cluster's last complete backup was finished, in Unix seconds; 0: never.
	LastBackup int64 `json:"last_backup"`
	// Standbys are the standbys that follow the cluster. Sealed is true if the cluster is sealed, and so admits no clients.
	Standbys []Standby `json:"standbys,omitempty"`
	Sealed   bool      `json:"sealed,omitempty"`
	// LastLoss is when the node last lost messages or may have, in Unix seconds; 0: its history has no loss.
	LastLoss int64 `json:"last_loss,omitempty"`
	// Vitals are the totals of the node's own measurements.
	Vitals vitals.Totals `json:"vitals"`
}

// EventCount is one of a node's counters.
type EventCount struct {
	history.Counter
	Count uint64 `msgpack:"count"`
}

// NodeClients are clients of one node.
type NodeClients struct {
	Connections []info.Connection `json:"connections"`
	Channels    []info.Channel    `json:"channels"`
}

// Kinds of objects that have a series of samples. Nodes and virtual hosts are named without a virtual host; channels and connections have
// the names that their listings show.
const (
	SeriesQueue      = "queue"
	SeriesExchange   = "exchange"
	SeriesVHost      = "vhost"
	SeriesNode       = "node"
	SeriesConnection = "connection"
	SeriesChannel    = "channel"
)

// SeriesQuery asks for the samples of some objects of one kind, from now back to Age ago, at intervals of Step. Step is at least a second.
type SeriesQuery struct {
	Kind  string        `msgpack:"kind"`
	VHost string        `msgpack:"vhost"`
	Names []string      `msgpack:"names"`
	Age   time.Duration `msgpack:"age"`
	Step  time.Duration `msgpack:"step"`
}

// FigureSeries holds an object's samples, newest first. Columns names the figures of a sample as the HTTP API does. Figures that are
// missing at the end of a sample are zero.
type FigureSeries struct {
	Columns []string        `msgpack:"columns"`
	Samples []series.Sample `msgpack:"samples"`
	// Until is the time that the newest sample has, or would have.
	Until int64 `msgpack:"until,omitempty"`
}

// OldestAge is the column of a queue with the age of its oldest message in seconds. It is negative if that is unknown.
const OldestAge = "oldest_message_age"

// UnknownQueues is the column of a virtual host that counts the queues whose lengths are unknown, and so missing from its totals.
const UnknownQueues = "warren_unknown_queues"

// Delayed is the column of a queue or a virtual host with the messages that wait for a retry.
const Delayed = "messages_delayed"

// The last columns of a node. VitalCounters count up, and VitalLevels rise and fall.
var (
	VitalCounters = []string{
		"confirms", "confirms_micros", "disk_commits", "disk_commits_micros", "metadata_commits", "metadata_commits_micros",
		"round_trips", "round_trips_micros", "throttled_micros",
	}
	VitalLevels = []string{"elections", "store_live_bytes", "store_dead_bytes"}
)

// HistoryCursors says which of the cluster's samples, and which of the asked node's events, the asking node has already. Nodes exchange these so
// that each has the cluster's history.
type HistoryCursors struct {
	Series []series.PartCursor `msgpack:"series"`
	Events history.Cursor      `msgpack:"events"`
}

// HistoryOffer answers a HistoryCursors with the samples and events that the asking node lacks.
type HistoryOffer struct {
	Series []series.Offer    `msgpack:"series"`
	Events history.EventPage `msgpack:"events"`
}
