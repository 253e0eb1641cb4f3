package admin

import (
	"time"

	"warren/dataplane/broker/queues/contents"
	"warren/dataplane/mirror/snapshot"
	"warren/metadata/base/clock"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// The requests of warren backup (docs/design/backup.md). Those with a snapshot.Address may be sent to any node. They fail with
// CodeUnavailable while the copy that they are about cannot answer.
const (
	// BackupCluster describes the cluster, including every change that was acknowledged before the request. Error: CodeUnavailable.
	BackupCluster Query[None, BackupClusterInfo] = "backup_cluster"
	// BackupQueues lists the durable queues, as up to date as BackupCluster.
	BackupQueues List[None, BackupQueue] = "backup_queues"
	// BackupExpired lists the IDs of the durable queues that have most recently expired by their own rule, such as x-expires.
	BackupExpired Query[None, []uint64] = "backup_expired"
	// BackupFates says of each of the given queues whether it was deleted or erased, as up to date as BackupCluster. It leaves out the
	// queues about which there is nothing to say.
	BackupFates List[BackupFatesRequest, QueueFate] = "backup_fates"
	// BackupObjects lists the applications' definitions in the order of a restore, as up to date as BackupCluster.
	BackupObjects List[None, BackupObject] = "backup_objects"
	// BackupDefine creates objects of a backup in one change. What the cluster refuses is left out, and is in the report.
	BackupDefine Query[BackupDefinitions, BackupDefineResult] = "backup_define"
	// BackupDefaults lists the objects that the first virtual host has unchanged from default_limits, default_policies and default_users,
	// as long as it has no queue.
	BackupDefaults List[None, BackupObject] = "backup_defaults"
	// BackupDeletedRights lists the permissions and topic permissions that the deleted virtual hosts had at their deletion, as long as the
	// cluster remembers the deletion.
	BackupDeletedRights List[None, BackupObject] = "backup_deleted_rights"
	// BackupOverridden has a sentence for each user, permission and policy in which a node's load_definitions would win over a backup.
	BackupOverridden List[BackupOverriddenRequest, string] = "backup_overridden"
	// BackupPutUser gives a user the password and the tags of a backup's object. The user keeps all permissions.
	BackupPutUser Action[BackupObject] = "backup_put_user"

	// BackupSurvey lists the messages that copies of queues hold. BackupMark returns the present end positions of those copies, beyond
	// which messages do not belong to the backup. BackupRead reads one block of messages.
	BackupSurvey List[snapshot.SurveyRequest, snapshot.Survey] = "backup_survey"
	BackupMark   List[snapshot.MarkRequest, snapshot.Mark]     = "backup_mark"
	BackupRead   Query[snapshot.ReadRequest, snapshot.Block]   = "backup_read"
	// BackupEnd frees the resources of a backup's session on a node.
	BackupEnd Query[snapshot.Address, None] = "backup_end"
	// BackupRestore is one step of a restore. Error: CodeRefused if it can never succeed.
	BackupRestore Query[snapshot.RestoreRequest, snapshot.Progress] = "backup_restore"
)

// Global parameters in which warren backup keeps its records. They are about one cluster, so exports of definitions leave them out.
const (
	// BackupParameters is the prefix of their names.
	BackupParameters = "warren_backup_"
	// LastBackupParameter holds a LastBackup.
	LastBackupParameter = BackupParameters + "last"
	// PredecessorsParameter lists the IDs of the clusters whose backups were restored into this one as a whole, and
	// those backups as CLUSTER/BACKUP.
	PredecessorsParameter = BackupParameters + "predecessors"
	// RestoreParameters is the prefix of the records of unfinished restores.
	RestoreParameters = parameter.RestoreRecords
)

// LastBackup is the newest complete backup of all virtual hosts of a cluster.
type LastBackup struct {
	ID       string   `json:"id"`
	Time     int64    `json:"time"` // when it was finished, in Unix seconds
	Queues   int      `json:"queues"`
	Messages uint64   `json:"messages"`
	VHosts   []string `json:"vhosts,omitempty"` // empty: all
}

// BackupClusterInfo is what a backup or a restore needs to know of a cluster.
type BackupClusterInfo struct {
	ID   string `msgpack:"id"`
	Name string `msgpack:"name"`
	// Node is the one that answered.
	Node string `msgpack:"node"`
	// Addresses are the inter-node addresses, by node.
	Addresses map[string]string `msgpack:"addresses"`
	VHosts    []string          `msgpack:"vhosts"`
	// Time is the cluster's monotonic clock, and Calendar converts that clock's values to real time.
	Time     clock.Even     `msgpack:"time,omitempty"`
	Calendar clock.Calendar `msgpack:"calendar,omitempty"`
	// Away are the virtual hosts that are being adopted, and whose messages are in the old cluster or are moving.
	Away []string `msgpack:"away,omitempty"`
	// Adopting is true if any adoption is unfinished, whichever cluster has its messages.
	Adopting bool `msgpack:"adopting,omitempty"`
	// Unfinished are the backups whose restores into this cluster have begun and not ended.
	Unfinished []string `msgpack:"unfinished,omitempty"`
	// DefaultType is the default_queue_type in the configuration of Node.
	DefaultType string     `msgpack:"default_type"`
	Seal        state.Seal `msgpack:"seal"` // whether the cluster is sealed, and so admits no clients
	// KeepsSurplus is always true. The backup tools refuse a cluster without it, which is of a release before 0.7.0.
	KeepsSurplus bool `msgpack:"keeps_surplus,omitempty"`
	// Version is that of Node. LoadsDefinitions and StaticShovels are from its configuration.
	Version          string `msgpack:"version"`
	LoadsDefinitions bool   `msgpack:"loads_definitions"`
	StaticShovels    int    `msgpack:"static_shovels"`
	// KeepDeleted is warren.keep_deleted in the configuration of Node. It is nil until the feature flag warren_0_9 is enabled, because the
	// cluster cannot report purges and deletions before.
	KeepDeleted *time.Duration `msgpack:"keep_deleted,omitempty"`
	// CanHold is true if all nodes obey state.Parameter.Held.
	CanHold bool `msgpack:"can_hold,omitempty"`
	// Predecessors is the value of PredecessorsParameter.
	Predecessors []string `msgpack:"predecessors"`
	// Defaults is BackupDefaults of a cluster that is not in use yet, and otherwise empty.
	Defaults []BackupObject `msgpack:"defaults,omitempty"`
}

// BackupObject is one thing in the metadata, such as a user or a binding; see package catalog.
type BackupObject struct {
	Kind  string `msgpack:"kind"`
	VHost string `msgpack:"vhost"`
	Name  string `msgpack:"name"`
	// Detail tells objects of one kind and name apart.
	Detail string `msgpack:"detail"`
	// Commands create it. Each is laid out as in the Raft log, which every later version reads.
	Commands [][]byte `msgpack:"commands"`
}

// BackupDefinitions are objects that a restore is to create. The fields from Survey on ask what the restore of messages would then do, so
// that the tool can warn of full queues and disks before it sends a message.
type BackupDefinitions struct {
	// Packed are the objects, as catalog.Pack compresses them.
	Packed []byte `msgpack:"packed"`
	// DryRun and MapNodes are as in DefinitionsFile.
	DryRun   bool              `msgpack:"dry_run"`
	MapNodes map[string]string `msgpack:"map_nodes"`
	// OverDefaults makes the objects replace those that are still a new cluster's defaults. Other existing objects stay as they are.
	OverDefaults bool `msgpack:"over_defaults"`
	// Survey asks for the queues' limits after the change, and makes the report name the queues that will refuse publishes. VHosts and
	// Queue, if set, restrict the survey to those virtual hosts and that name.
	Survey bool     `msgpack:"survey"`
	VHosts []string `msgpack:"vhosts"`
	Queue  string   `msgpack:"queue"`
	// Origins, packed like Packed, are the queues that get restored messages, and the objects that publish by themselves. See
	// BackupDefineResult.Reached.
	Origins []byte `msgpack:"origins"`
	// Senders are the queues that get restored messages. See BackupDefineResult.Targets.
	Senders []QueueName `msgpack:"senders"`
	// Sizes say how many bytes each copy of the Senders gets. See BackupDefineResult.Disks.
	Sizes []int64 `msgpack:"sizes,omitempty"`
}

// BackupOverriddenRequest is the argument of BackupOverridden. Any node forwards the request to Node.
type BackupOverriddenRequest struct {
	Node string `msgpack:"node"`
	// Packed are all objects of the backup, as catalog.Pack compresses them.
	Packed []byte `msgpack:"packed"`
}

// BackupDefineResult is the answer to BackupDefine.
type BackupDefineResult struct {
	Report ImportReport `msgpack:"report"`
	// Refused names all objects that are left out. The report may not have room for all of them.
	Refused []string `msgpack:"refused"`
	// Kept names the objects that the cluster has in another form, which stay as they are. A dry run does not look for them.
	Kept []string `msgpack:"kept"`
	// Limited answers Survey: at most MaxImportLines queues that have a limit once the objects are created.
	Limited []BackupQueue `msgpack:"limited"`
	// Moving answers Survey with the queues that will have a dead letter exchange, or hold delayed messages.
	Moving []QueueName `msgpack:"moving"`
	// Targets answers Senders with all queues that their messages can reach without a client's doing.
	Targets []BackupQueue `msgpack:"targets"`
	// Reached answers Origins.
	Reached []BackupLimitedTarget `msgpack:"reached"`
	// Disks answers Sizes, by node.
	Disks map[string]BackupDisk `msgpack:"disks,omitempty"`
}

// BackupDisk compares the bytes that a restore adds to a node (Gets) with the node's free space above its disk_free_limit (Room). Room is
// valid only if Known.
type BackupDisk struct {
	Gets  int64 `msgpack:"gets"`
	Room  int64 `msgpack:"room"`
	Known bool  `msgpack:"known"`
}

// BackupLimitedTarget is a queue of the cluster that has messages and a length limit, and that messages of BackupDefinitions.Origins can reach.
type BackupLimitedTarget struct {
	Queue BackupQueue `msgpack:"queue"`
	// Known is true if the queue has reported how many Messages it has, and how many Bytes their bodies have.
	Known    bool   `msgpack:"known"`
	Messages uint64 `msgpack:"messages"`
	Bytes    uint64 `msgpack:"bytes"`
	// ByAll holds the indexes of the origins whose every message can arrive here. ByLetters holds those from which only dead letters can:
	// messages that expire or exceed the origin's limit.
	ByAll     []int `msgpack:"by_all"`
	ByLetters []int `msgpack:"by_letters"`
	// Copies maps an origin's index to the number of routes by which one message can arrive, if there are several.
	Copies map[int]int `msgpack:"copies"`
}

// BackupQueue is a durable queue, and where it can be read.
type BackupQueue struct {
	ID    uint64 `msgpack:"id"`
	VHost string `msgpack:"vhost"`
	Name  string `msgpack:"name"`
	Type  string `msgpack:"type"`
	Down  bool   `msgpack:"down"`
	// Moves is true if the queue passes messages on: it has a dead letter exchange, holds delayed messages, or is the source of a shovel.
	Moves bool `msgpack:"moves"`
	// Beyond MaxLength messages or MaxBytes of bodies, the queue drops its oldest messages. nil: it has no such limit.
	MaxLength *int64 `msgpack:"max_length"`
	MaxBytes  *int64 `msgpack:"max_bytes"`
	// At FullLength messages or FullBytes of bodies, it refuses publishes instead.
	FullLength *int64 `msgpack:"full_length"`
	FullBytes  *int64 `msgpack:"full_bytes"`
	// TTL is the queue's message-ttl, and MaxAge a stream's max-age, in milliseconds. nil: it has none.
	TTL    *int64 `msgpack:"ttl"`
	MaxAge *int64 `msgpack:"max_age"`
	// RetryMax is for how many milliseconds a message waits for a retry at most.
	RetryMax int64 `msgpack:"retry_max,omitempty"`
	// Term identifies the period in which the present master has served. Unlike the queue's epoch number, it is not used again when a
	// cluster starts from old disks. LossEpoch is the epoch that began with the last promotion that cost messages, or 0.
	Term      string `msgpack:"term"`
	LossEpoch uint64 `msgpack:"loss_epoch"`
	// PurgedAt is the time of the queue's last purge or deletion of selected messages, or 0.
	PurgedAt clock.Even `msgpack:"purged_at,omitempty"`
	// Master and Mirrors are the copies that hold all present messages. Behind counts the other copies that are up or joining.
	Master  BackupCopy   `msgpack:"master"`
	Mirrors []BackupCopy `msgpack:"mirrors"`
	Behind  int          `msgpack:"behind"`
	// Sources are the places from which messages may return to the queue. It is nil if there are none.
	Sources *contents.Sources `msgpack:"sources,omitempty"`
}

// BackupFatesRequest are the arguments of BackupFates.
type BackupFatesRequest struct {
	Queues []BackedUpQueue `msgpack:"queues"`
}

// BackedUpQueue names a queue of an earlier backup, which may no longer exist.
type BackedUpQueue struct {
	ID    uint64 `msgpack:"id"`
	VHost string `msgpack:"vhost"`
	Name  string `msgpack:"name"`
}

// QueueFate is what has become of a queue of an earlier backup. The manifests of backups store it.
type QueueFate struct {
	ID uint64 `json:"id" msgpack:"id"`
	// Destroyed means that the queue was deleted for good.
	Destroyed bool `json:"destroyed,omitempty" msgpack:"destroyed,omitempty"`
	// ErasedUntil is the time up to which an operator has erased the messages that the queue had removed.
	ErasedUntil clock.Even `json:"erased_until,omitempty" msgpack:"erased_until,omitempty"`
	// Lost means that the queue is gone although nobody has deleted it, for instance because the cluster was started from older disks.
	Lost bool `json:"lost,omitempty" msgpack:"lost,omitempty"`
	// DeletedAt is set while the cluster keeps the deleted queue for an undeletion. The other fields describe the queue at that time.
	// A queue that was purged, and then deleted without being kept, has only Empty and PurgedAt.
	DeletedAt clock.Even `json:"deleted_at,omitempty" msgpack:"deleted_at,omitempty"`
	Empty     bool       `json:"empty,omitempty" msgpack:"empty,omitempty"`
	PurgedAt  clock.Even `json:"purged_at,omitempty" msgpack:"purged_at,omitempty"`
	LossEpoch uint64     `json:"loss_epoch,omitempty" msgpack:"loss_epoch,omitempty"`
}

// BackupCopy identifies one copy of a queue: its node, and the metadata index at which it joined.
type BackupCopy struct {
	Node      string `msgpack:"node"`
	JoinIndex uint64 `msgpack:"join_index"`
}

// RemedyTooFewCopies is the advice in a report's lines about queues that will refuse publishes.
const RemedyTooFewCopies = "add nodes, or lower ha-min-in-sync with rabbitmqctl set_policy"
