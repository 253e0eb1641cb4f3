package admin

import (
	"time"

	"warren/dataplane/base/info"
)

// Requests about the life of nodes and of the cluster. A node whose application is stopped answers Status, ClusterStatus, Stop, StartApp,
// StopApp, Reset, JoinCluster, and requests about its process and its log; everything else is refused with CodeUnavailable.
const (
	// Status describes this node. It never asks another one.
	Status Query[None, NodeStatus] = "status"
	// ClusterStatus describes the cluster as this node knows it. It works without a Raft leader.
	ClusterStatus Query[None, Cluster] = "cluster_status"
	// ListListeners lists the open listeners of all running nodes, sorted by node. The HTTP listeners of nodes that do not answer are
	// missing.
	ListListeners List[None, info.Listener] = "list_listeners"

	// Stop begins to stop the node in good order, handing its masters over, and returns at once.
	Stop Action[None] = "stop"
	// StopApp and StartApp begin to stop and to start the application, and return at once; Status tells when it is done. The connection
	// ends soon after. Both do nothing if the node is in that state already.
	StopApp  Action[None] = "stop_app"
	StartApp Action[None] = "start_app"
	// Reset takes the node out of its cluster and deletes its data. Errors: CodeRefused while the application runs, CodeUnreachable.
	Reset Action[ResetQuery] = "reset"
	// JoinCluster makes the node a member of the cluster of the node named. Errors: CodeRefused while the application runs or if it is the
	// node itself, CodeAlreadyExists if it is a member, CodeUnreachable with one reason a line.
	JoinCluster Action[ObjectName] = "join_cluster"
	// ForgetNode takes another node out of the cluster. Errors: CodeNotFound, CodeInUse while it is up, CodeUnsafe.
	ForgetNode Action[Removal] = "forget_cluster_node"
	// OnlyCopies lists the queues whose only copy is on the named node, and that would be deleted with it.
	OnlyCopies Query[ObjectName, []QueueName] = "only_copies"
	// Drain puts this node into maintenance and Revive takes it out again. Both return when it is done.
	Drain  Action[None] = "drain"
	Revive Action[None] = "revive"
	// MarkRetiring keeps this node, which is drained, in maintenance over a restart.
	MarkRetiring Action[None] = "mark_retiring"
	// EnableFeature enables a feature flag. The name "all" enables all flags that every node supports. Error: CodeNotFound if this node
	// does not know the flag.
	EnableFeature Action[ObjectName] = "enable_feature_flag"
)

// ResetQuery says how to reset a node. Force resets it without asking the other members.
type ResetQuery struct {
	Force bool `msgpack:"force"`
}

// Cluster is the cluster as one node sees it. Nodes are sorted by name.
type Cluster struct {
	Node         string          `msgpack:"node"` // the node that answered
	ClusterName  string          `msgpack:"cluster_name"`
	Nodes        []info.Node     `msgpack:"nodes"`
	Alarms       []info.Alarm    `msgpack:"alarms"`
	Unreachable  []info.NodeText `msgpack:"unreachable"` // which nodes the answering one cannot reach, and why
	Listeners    []info.Listener `msgpack:"listeners"`   // without those for HTTP of other nodes: see ListListeners
	FeatureFlags []FeatureFlag   `msgpack:"feature_flags"`
	HasLeader    bool            `msgpack:"has_leader"` // the metadata group has a leader that this node knows
	Paused       string          `msgpack:"paused"`     // why this node serves no clients; empty: it serves
	Waiting      string          `msgpack:"waiting"`    // why a starting node is not up yet, if it knows
	Sealed       string          `msgpack:"sealed"`     // why the whole cluster serves no clients; empty: it has no seal

	Knowledge ClusterVisibility `msgpack:"knowledge"` // how far this node's statements can be trusted
}

// FeatureFlag is a capability that is enabled or disabled for the whole cluster.
type FeatureFlag struct {
	Name        string `msgpack:"name"`
	State       string `msgpack:"state"` // enabled, disabled
	Stability   string `msgpack:"stability"`
	Description string `msgpack:"description"`
}

// NodeStatus is a node's report about itself. Sizes are in bytes.
type NodeStatus struct {
	Name        string        `msgpack:"name"`
	Version     string        `msgpack:"version"`
	RabbitMQ    string        `msgpack:"rabbitmq_version"` // the version announced to AMQP clients
	GoVersion   string        `msgpack:"go_version"`
	OS          string        `msgpack:"os"`
	PID         int           `msgpack:"pid"`
	Uptime      time.Duration `msgpack:"uptime"`
	Running     bool          `msgpack:"running"` // serves clients; false while it starts, pauses or stops
	State       string        `msgpack:"state"`   // starting, running, paused, stopped (after stop_app)
	Maintenance bool          `msgpack:"maintenance"`
	Suspended   bool          `msgpack:"suspended"` // by SuspendListeners
	Witness     bool          `msgpack:"witness"`
	Waiting     string        `msgpack:"waiting"` // why a starting node is not up yet, if it knows
	// Forming is true if the node started empty with a list of peers, and is still starting.
	Forming bool `msgpack:"forming,omitempty"`

	// Plugins are the enabled ones of info.ProtocolPlugins. ClosedPorts gives the reason for each of their ports that cannot be opened.
	Plugins     []string `msgpack:"plugins,omitempty"`
	ClosedPorts []string `msgpack:"closed_ports,omitempty"`
	// ClosedHTTPPorts says the same of the ports for the HTTP API and the metrics.
	ClosedHTTPPorts []string `msgpack:"closed_http_ports,omitempty"`
	// QueueLimit is the node's cluster_queue_limit; 0: none, or unknown.
	QueueLimit int `msgpack:"queue_limit,omitempty"`
	// MQTT is zero if the node's version has no MQTT.
	MQTT MQTTStatus `msgpack:"mqtt"`

	Knowledge ClusterVisibility `msgpack:"knowledge"` // how far this node's statements about the cluster can be trusted

	Processors       int           `msgpack:"processors"`
	UnreachableAfter time.Duration `msgpack:"unreachable_after"` // the silence after which another node counts as unreachable
	AuthMechanisms   []string      `msgpack:"auth_mechanisms"`
	GuardsKeyFiles   bool          `msgpack:"guards_key_files,omitempty"` // only administrators may name the node's keys in a URI
	AlarmResources   []string      `msgpack:"alarm_resources"`            // memory, disk

	DataDir     string   `msgpack:"data_dir"`
	RaftDir     string   `msgpack:"raft_dir"`
	ConfigFiles []string `msgpack:"config_files"`
	LogFiles    []string `msgpack:"log_files"`
	LogFaults   []string `msgpack:"log_faults,omitempty"` // the log files that cannot be written, with the cause
	// DataNotes describe data that the start has found but does not use. DataMisplaced warns that the node's own data are outside the
	// container's volume.
	DataNotes     []string `msgpack:"data_notes,omitempty"`
	DataMisplaced string   `msgpack:"data_misplaced,omitempty"`
	Alarms        []string `msgpack:"alarms"`

	MemoryTotal     uint64        `msgpack:"memory_total"`
	MemoryBreakdown []MemoryShare `msgpack:"memory_breakdown"`
	// MemoryPlan is nil if the node's version does not report one.
	MemoryPlan *MemoryPlan `msgpack:"memory_plan,omitempty"`
	// MemoryLimitSetting is the high watermark as configured ("0.4 of available memory", "2147483648"), and MemoryLimit its value in bytes.
	// They are empty and 0 if no limit is enforced.
	MemoryLimitSetting string `msgpack:"memory_limit_setting"`
	MemoryLimit        uint64 `msgpack:"memory_limit"`
	FilesUsed          uint64 `msgpack:"files_used"`
	FilesLimit         uint64 `msgpack:"files_limit"`
	SocketsUsed        uint64 `msgpack:"sockets_used"`
	SocketsLimit       uint64 `msgpack:"sockets_limit"`
	DiskFree           uint64 `msgpack:"disk_free"`
	DiskUnmeasured     string `msgpack:"disk_unmeasured"` // why DiskFree is unknown; "" if it is known
	DiskFreeLimit      uint64 `msgpack:"disk_free_limit"`
	// DiskReclaimable is how many bytes of removed messages are still to be freed during a disk alarm. It is 0 without an alarm.
	DiskReclaimable uint64 `msgpack:"disk_reclaimable,omitempty"`
	// Kept is nil if the disk could not be measured, or the node's release does not report it.
	Kept *Kept `msgpack:"kept,omitempty"`

	DiskFilling *DiskForecast `msgpack:"disk_filling,omitempty"` // nil: no alarm is foreseen

	Goroutines  uint64 `msgpack:"goroutines"`
	Connections uint64 `msgpack:"connections"`
	// Clients is Connections without those from within the node, as of shovels. It is nil if the node's version does not report it.
	Clients *uint64 `msgpack:"clients,omitempty"`
	Queues  uint64  `msgpack:"queues"`
	VHosts  uint64  `msgpack:"vhosts"`

	Listeners []info.Listener `msgpack:"listeners"`

	// LimitedConnections counts the node's connections to each virtual host that has max-connections.
	LimitedConnections map[string]int64 `msgpack:"limited_connections,omitempty"`
	// LimitedUsers counts the connections and channels on the node of each user who has limits.
	LimitedUsers map[string]UserConnectionCounts `msgpack:"limited_users,omitempty"`
}

// UserConnectionCounts counts a user's open connections and channels.
type UserConnectionCounts struct {
	Connections int64 `msgpack:"connections"`
	Channels    int64 `msgpack:"channels"`
}

// MemoryShare is one part of the memory a node uses.
type MemoryShare struct {
	Name  string `msgpack:"name"`
	Bytes uint64 `msgpack:"bytes"`
}

// Kept is what a node keeps so that removals and deletions can be undone. Sizes are in bytes.
type Kept struct {
	RemovedMessages uint64 `msgpack:"m" json:"removed_messages"`
	RemovedBytes    uint64 `msgpack:"b" json:"removed_message_bytes"`
	// DeletedQueueBytes is the size of the messages of deleted queues.
	DeletedQueueBytes uint64 `msgpack:"q" json:"deleted_queue_bytes"`
	// DiskBytes is the space that would be free without all this, and that the node frees before its disk alarm.
	DiskBytes uint64 `msgpack:"d" json:"disk_bytes"`
}

// DiskUsable returns the free disk space together with the space that the node gives up when it needs more.
func (s NodeStatus) DiskUsable() uint64 {
	if s.Kept == nil {
		return s.DiskFree
	}
	return s.DiskFree + s.Kept.DiskBytes
}

// KnownDiskFree returns DiskFree for output such as JSON, or nil if it is unknown.
func (s NodeStatus) KnownDiskFree() any {
	if s.DiskUnmeasured != "" {
		return nil
	}
	return s.DiskFree
}
