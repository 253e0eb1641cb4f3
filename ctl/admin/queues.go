package admin

import "warren/dataplane/base/info"

// Requests about queues. Unless they say otherwise, they fail with CodeNoSuchVHost or CodeNotFound if the queue does not exist.
const (
	// ListQueues lists the queues that the query selects, from all nodes. A virtual host that does not exist has no queues. Queues whose
	// master did not answer are listed without figures (Known is false); if it is up, the list ends with CodeTimeout.
	ListQueues List[QueueQuery, info.Queue] = "list_queues"
	// ListQueueNames names the queues of the given virtual hosts, in the order of those and then by name. It reads only the metadata.
	ListQueueNames List[[]string, QueueName] = "list_queue_names"
	// DescribeQueues lists the named queues with their figures, and leaves out those that do not exist. A master that does not answer is
	// handled as in ListQueues.
	DescribeQueues List[[]QueueName, info.Queue] = "describe_queues"
	// DeleteQueue deletes a queue and returns how many ready messages it had. Errors: CodeNotEmpty (IfEmpty), CodeInUse (IfUnused).
	DeleteQueue Query[QueueDeletion, uint64] = "delete_queue"
	// PurgeQueue removes the ready messages of a queue and returns how many there were.
	PurgeQueue Query[ObjectName, uint64] = "purge_queue"

	// Peek lists messages of a queue, oldest first, and changes nothing. Errors: CodeRefused if the queue is down, CodeUnavailable.
	Peek List[PeekQuery, PeekedMessage] = "peek"

	// SyncQueue synchronises all mirrors of a queue. It returns when they are synchronised, or when the synchronisation was cancelled.
	// Errors: CodeNotMirrored, CodeUnavailable.
	SyncQueue Action[ObjectName] = "sync_queue"
	// CancelSyncQueue ends a synchronisation. Errors: CodeNotSyncing, CodeUnavailable.
	CancelSyncQueue Action[ObjectName] = "cancel_sync_queue"

	// TransferQueue moves a queue's master to the synchronised mirror on a node, without loss, and returns when it is done. Error:
	// CodeRefused with the reason; nothing has changed then.
	TransferQueue Action[QueueOnNode] = "transfer_queue"
	// PlanPromotion says what it would mean to promote a copy of a queue that is down; the node chooses the copy if Node is empty. It
	// changes nothing. Error: CodeRefused.
	PlanPromotion Query[QueueOnNode, PromotionPlan] = "plan_promotion"
	// PromoteQueue carries out a plan from PlanPromotion. Error: CodeRefused if the queue's state has changed since.
	PromoteQueue Action[PromotionPlan] = "promote_queue"
	// Rebalance spreads the masters of mirrored queues over the running nodes. It returns how many masters each node has then, sorted by
	// node, or nothing if no queue is selected. Errors: CodeValidation for a pattern, CodeRefused while another rebalancing is in progress.
	Rebalance List[RebalanceRequest, NodeMasters] = "rebalance"

	// Ring describes the members of a queue's ring.
	Ring Query[ObjectName, RingInfo] = "ring"
	// CriticalQueues lists the queues that would lose their last synchronised copy if this node stopped.
	CriticalQueues Query[None, CriticalReport] = "critical_queues"

	// ListSalvage lists the sets of messages that this node has set aside (quarantined outside their queues), oldest first.
	ListSalvage List[None, QuarantineSet] = "list_salvage"
	// PublishSalvage publishes a set of quarantined messages again, in order, and returns when every message is confirmed. After an error,
	// whose text says how far it came, it may be repeated, and skips the messages already published. Errors: CodeNotFound (the set or its
	// target), CodeInUse (another call publishes it), CodeRefused, CodeUnavailable.
	PublishSalvage Query[SalvageRequest, SalvageResult] = "salvage"
)

// QueueQuery selects queues. Without Online, Offline and Local all queues of the vhost are meant.
type QueueQuery struct {
	VHost   string `msgpack:"vhost"`
	Name    string `msgpack:"name"`    // only the queue of that name, if not empty
	Online  bool   `msgpack:"online"`  // only those whose master serves
	Offline bool   `msgpack:"offline"` // only those that are down
	Local   bool   `msgpack:"local"`   // only those whose master is on the node asked
	// Figures asks for the numbers that only the queue's process knows (messages, consumers, bytes …). Without it, a node may answer from
	// the metadata alone, and leave the figures zero.
	Figures bool `msgpack:"figures"`
	// MoreVHosts are further virtual hosts to list after VHost. One request for all of them waits for each master's node only once.
	MoreVHosts []string `msgpack:"more_vhosts"`
}

// QueueDeletion says which queue to delete and under what conditions.
type QueueDeletion struct {
	VHost    string `msgpack:"vhost"`
	Name     string `msgpack:"name"`
	IfEmpty  bool   `msgpack:"if_empty"`
	IfUnused bool   `msgpack:"if_unused"`
	// ForGood destroys the queue at once, so that it cannot be undeleted.
	ForGood bool `msgpack:"for_good,omitempty"`
	// TellUncounted asks for UnknownCount instead of 0 if the queue is down.
	TellUncounted bool `msgpack:"tell_uncounted,omitempty"`
}

// UnknownCount stands for an unknown number of messages.
const UnknownCount = ^uint64(0)

// QueueName names a queue.
type QueueName struct {
	VHost string `msgpack:"vhost"`
	Name  string `msgpack:"name"`
}

// QueueOnNode names a queue and a node.
type QueueOnNode struct {
	VHost string `msgpack:"vhost"`
	Name  string `msgpack:"name"`
	Node  string `msgpack:"node"`
}

// CriticalReport lists the queues that stopping a node would endanger. Alone means that the cluster has no other node, so no queue is safe.
type CriticalReport struct {
	Alone  bool        `msgpack:"alone"`
	Queues []QueueName `msgpack:"queues"`
	// Types has the type of each queue.
	Types []string `msgpack:"types,omitempty"`
	// Refusing says of each queue whether it would keep running with fewer copies than its ha-min-in-sync, and so refuse publishes.
	Refusing []bool `msgpack:"refusing,omitempty"`
	// Costs lists the reasons that forbid the stop, as clauses for a message. Cluster is the subset that concerns the cluster as a whole.
	Costs   []string `msgpack:"costs,omitempty"`
	Cluster []string `msgpack:"cluster,omitempty"`
	// Unmirrored says what the stop costs the queues that are meant to have one copy. That does not forbid the stop.
	Unmirrored []string `msgpack:"unmirrored,omitempty"`
	// Unchecked says in clauses what could not be found out. That does not forbid the stop.
	Unchecked []string `msgpack:"unchecked,omitempty"`
	// Last means that all other nodes have shut down cleanly, so the whole cluster is being stopped.
	Last bool `msgpack:"last,omitempty"`
}

// PromotionPlan describes the promotion of one copy of a queue that is down. Vouched means that no confirmed message would be lost.
// Messages is how many the copy holds, or -1 if unknown. ID, Epoch and Incarnation tie the plan to the state in which it was made.
type PromotionPlan struct {
	VHost       string `msgpack:"vhost"`
	Name        string `msgpack:"name"`
	Node        string `msgpack:"node"`
	LastMaster  string `msgpack:"last_master"`
	Vouched     bool   `msgpack:"vouched"`
	Messages    int    `msgpack:"messages"`
	ID          uint64 `msgpack:"id"`
	Epoch       uint64 `msgpack:"epoch"`
	Incarnation uint64 `msgpack:"incarnation"`
	// Returns means that the messages which only other copies hold will return to the queue automatically.
	Returns bool `msgpack:"returns,omitempty"`
}

// RebalanceRequest selects queues by regular expressions. An empty one matches every name.
type RebalanceRequest struct {
	VHostPattern string `msgpack:"vhost_pattern"`
	QueuePattern string `msgpack:"queue_pattern"`
	// Type selects a queue type; "" and "all" select every type.
	Type string `msgpack:"type,omitempty"`
}

// NodeMasters counts the masters of replicated queues on a node. Quorum is how many of them belong to quorum queues and streams.
type NodeMasters struct {
	Node    string `msgpack:"node"`
	Masters int    `msgpack:"masters"`
	Quorum  int    `msgpack:"quorum,omitempty"`
	// Stayed says why the node keeps masters that should have moved; "" if it keeps none.
	Stayed string `msgpack:"stayed,omitempty"`
}

// RingInfo is everything that "rabbitmqctl ring" and "rabbitmqctl why" show of one queue: its problems, its members, and what the metadata
// would decide if its master's node went down now.
type RingInfo struct {
	// Backlog explains why messages wait in the queue. It is nil if there is nothing to explain.
	Backlog *BacklogDiagnosis `msgpack:"backlog,omitempty" json:"backlog,omitempty"`
	// Problems are further problems, such as slow confirms or rejected messages.
	Problems []QueueProblem `msgpack:"troubles,omitempty" json:"troubles,omitempty"`
	// Findings are the findings of warren doctor about the queue.
	Findings []QueueFinding `msgpack:"findings,omitempty" json:"findings,omitzero"`
	// Exclusive is true if the queue belongs to a connection, and so is never mirrored.
	Exclusive bool `msgpack:"exclusive,omitempty" json:"-"`
	// Ineffective has a sentence for each argument, policy key and policy that has no effect on the queue.
	Ineffective []string `msgpack:"ineffective" json:"-"`
	// Overruled names the arguments over which a policy wins, and the keys of policies over which an argument wins.
	Overruled []string `msgpack:"overruled,omitempty" json:"overruled,omitempty"`
	// Declarations has sentences about the queue's former declarations (those from before alter_queue, which it still accepts), and about
	// the clients whose declarations it refuses.
	Declarations []string `msgpack:"declarations" json:"-"`
	// ConfirmWhen says what the policy key confirm-when does for the queue, or would do. It is empty if the key does not matter.
	ConfirmWhen string `msgpack:"confirm_when,omitempty" json:"-"`
	// FormerDeclarations is the number of former declarations that the queue admits.
	FormerDeclarations int `msgpack:"former" json:"former_declarations"`
	// LimitIncrease, Delayed, NextRetry and LastRetry are as in info.Figures.
	LimitIncrease info.LimitIncrease `msgpack:"surplus" json:"-"`
	Delayed       uint64             `msgpack:"delayed,omitempty" json:"-"`
	NextRetry     int64              `msgpack:"next_retry,omitempty" json:"-"`
	LastRetry     int64              `msgpack:"last_retry,omitempty" json:"-"`
	// GroupBy is the policy's group-by. Groups is nil unless the queue has groups, and Keys unless its master has described the keys.
	GroupBy string          `msgpack:"group_by,omitempty" json:"group_by,omitempty"`
	Groups  *info.Groups    `msgpack:"groups,omitempty" json:"groups,omitempty"`
	Keys    *info.KeyReport `msgpack:"keys,omitempty" json:"keys,omitempty"`
	// SyncWaitsFor is as in info.Figures.
	SyncWaitsFor string `msgpack:"sync_waits_for,omitempty" json:"sync_waits_for,omitempty"`
	// OwnMode is true if Mode comes from the queue's arguments, even if a policy applies to the queue.
	OwnMode bool `msgpack:"own_mode,omitempty" json:"-"`

	Policy     string       `msgpack:"policy" json:"policy"`   // name; empty: none
	Mode       string       `msgpack:"mode" json:"mode"`       // ha-mode; empty: not mirrored
	Count      int          `msgpack:"count" json:"count"`     // the number of copies, for ha-mode exactly
	Nodes      []string     `msgpack:"nodes" json:"nodes"`     // the nodes, for ha-mode nodes
	ManualSync bool         `msgpack:"by_hand" json:"by_hand"` // ha-sync-mode is manual
	Status     string       `msgpack:"status" json:"status"`   // running, down
	Master     string       `msgpack:"master" json:"master"`   // the last master, if the queue is down
	Epoch      uint64       `msgpack:"epoch" json:"epoch"`
	View       uint64       `msgpack:"view" json:"view"`
	Members    []RingMember `msgpack:"members" json:"members"` // in the order of the ring, then those outside of it
	OnFailure  Successor    `msgpack:"on_failure" json:"on_failure"`
	OnShutdown Successor    `msgpack:"on_shutdown" json:"on_shutdown"`
	// Outage says what the queue waits for. It is nil unless the queue is down, and in the answers of release 0.8.0.
	Outage *Outage `msgpack:"outage,omitempty" json:"outage,omitempty"`
	// Recoverers are the nodes whose copies may restart a queue that is down.
	Recoverers []string `msgpack:"recoverers" json:"recoverers"`
	// AwaitedNodes are the nodes whose possibly incomplete copies the queue waits for, because its other copies are empty.
	AwaitedNodes []string `msgpack:"awaited" json:"awaited,omitempty"`
	// Recovered is true if the queue was declared before a recovery of its cluster.
	Recovered bool `msgpack:"recovered" json:"recovered,omitempty"`
	// LateMessages is how many of the Lost messages have returned too late, and were quarantined.
	LateMessages uint64 `msgpack:"late,omitempty" json:"late,omitempty"`
	// SalvageCommand is the command that publishes the LateMessages again. It is empty if no reachable node has them.
	SalvageCommand string `msgpack:"salvage,omitempty" json:"-"`
	// PendingGiveBack is a clause about the nodes that will return the LateMessages automatically. It is empty if no reachable node will.
	PendingGiveBack string `msgpack:"owing,omitempty" json:"-"`
	// FreeNode is the node that gets a temporary mirror as soon as a confirm waits for a second disk. It is empty if there is none.
	FreeNode string `msgpack:"free_node,omitempty" json:"-"`
	// LossEpoch is the epoch that began with the last promotion that cost messages, or 0. Lost is the number of lost messages, LostMore
	// says that there may be others, and LostPositions names their positions, as in info.Queue. These three are valid only if LossKnown
	// says that the master answered.
	LossEpoch uint64 `msgpack:"loss_epoch" json:"loss_epoch"`
	LossKnown bool   `msgpack:"loss_known" json:"loss_known"`
	Lost      uint64 `msgpack:"lost" json:"lost"`
	LostMore  bool   `msgpack:"lost_more" json:"lost_more"`

	LostPositions string `msgpack:"lost_positions" json:"lost_positions"`

	// Type is the queue's type. A confirm needs MinCopies synchronised copies. If Voters is not 0, MinCopies is a majority of that number.
	Type      string `msgpack:"type" json:"type"`
	MinCopies int    `msgpack:"min_copies" json:"min_copies"`
	Voters    int    `msgpack:"voters" json:"voters"`

	// VisibilityWarning says what the node that answers does not know; see ClusterVisibility.
	VisibilityWarning string `msgpack:"doubt" json:"doubt,omitempty"`

	// Zones says for each zone of the cluster what its failure would do. Misplaced means that rebalancing would spread the copies over the
	// zones better.
	Zones     []ZoneFailureEffect `msgpack:"zones" json:"zones,omitempty"`
	Misplaced bool                `msgpack:"misplaced" json:"misplaced,omitempty"`
}

// RingMember describes the copy of a queue on one node. Received and Persisted count the operations that it has from the present master,
// and are valid only if it Answered.
type RingMember struct {
	Node         string `msgpack:"node" json:"node"`
	NodeStatus   string `msgpack:"node_status" json:"node_status"` // running, draining, stopped, down
	State        string `msgpack:"state" json:"state"`             // up, away, joining
	Synchronised bool   `msgpack:"synchronised" json:"synchronised"`
	Age          uint64 `msgpack:"age" json:"age"`           // when it joined; lower is older
	Replaces     string `msgpack:"replaces" json:"replaces"` // the node it stands in for
	Answered     bool   `msgpack:"answered" json:"answered"`
	Received     uint64 `msgpack:"received" json:"received"`
	Persisted    uint64 `msgpack:"persisted" json:"persisted"`
	// Missing is how many messages from before its joining an unsynchronised mirror lacks. MayLackMore means that it may lack others too.
	Missing     int   `msgpack:"missing" json:"missing"`
	MayLackMore bool  `msgpack:"more" json:"more"`
	Window      int64 `msgpack:"window" json:"window"` // bytes in flight at this member, out of WindowLimit; for flow control
	WindowLimit int64 `msgpack:"window_limit" json:"window_limit"`

	Zone string `msgpack:"zone" json:"zone,omitempty"`
	// Empty means that the queue is down, and this member has returned without any message.
	Empty bool `msgpack:"empty" json:"empty,omitempty"`
	// ExclusionReason is a clause that says why the master has taken the member out of the ring.
	ExclusionReason string `msgpack:"left_out,omitempty" json:"left_out,omitempty"`
	// Temporary means that the member is a temporary stand-in, which gets new messages and no backlog.
	Temporary bool `msgpack:"temporary,omitempty" json:"temporary,omitempty"`
	// Holder means that the copy may have confirmed messages that the queue lacks.
	Holder bool `msgpack:"holder,omitempty" json:"holder,omitempty"`
	// AutoSync means that the master synchronises the member automatically.
	AutoSync bool `msgpack:"filled,omitempty" json:"-"`
	// Cancelled says that an operator has cancelled the member's synchronisation.
	Cancelled bool `msgpack:"cancelled,omitempty" json:"-"`
}

// Successor describes the copy that would be promoted if the master's node went away. Node is empty if there is none. Loss means that the
// copy is not synchronised, Refuse that the queue would have too few copies to confirm a publish, and Deleted that the queue would be
// deleted. NoMajority means that too few voters would be left, and NoService that no node would accept clients.
type Successor struct {
	Node string `msgpack:"node" json:"node"`
	Loss bool   `msgpack:"loss" json:"loss"`
	// Returns means that the messages which Node lacks would come back with a complete copy.
	Returns bool `msgpack:"returns,omitempty" json:"returns,omitempty"`

	Refuse     bool `msgpack:"refuse" json:"refuse"`
	Deleted    bool `msgpack:"deleted" json:"deleted"`
	NoMajority bool `msgpack:"no_majority" json:"no_majority"`
	NoService  bool `msgpack:"no_service" json:"no_service"`
}

// QuarantineSet is a set of one queue's messages that a node has quarantined outside the queue. VHost and Queue are empty if the node does not
// know them. Reason is empty if the release that set the messages aside stored none. Time is in Unix seconds.
type QuarantineSet struct {
	Name      string `msgpack:"name"`
	VHost     string `msgpack:"vhost"`
	Queue     string `msgpack:"queue"`
	ID        uint64 `msgpack:"id"`
	Time      int64  `msgpack:"time"`
	Reason    string `msgpack:"reason"`
	Messages  int    `msgpack:"messages"`
	Bytes     int64  `msgpack:"bytes"` // of bodies
	Published int    `msgpack:"published"`
	Path      string `msgpack:"path"`
	// Owed means that the node returns the set to its queue automatically.
	Owed bool `msgpack:"owed,omitempty"`
	// OfDeletedQueue means that the queue was deleted while the node was away. AccountedFor then means that each of the messages had left the
	// queue by that time, or is in a kept copy of it.
	OfDeletedQueue bool `msgpack:"of_deleted_queue,omitempty"`
	AccountedFor   bool `msgpack:"accounted_for,omitempty"`
}

// SalvageRequest says which set of quarantined messages to publish again, and where: to Queue, or to Exchange with RoutingKey (if empty, each
// message's own), or else to the queue that the set came from. An empty VHost means the set's own. Restart begins again with the first
// message. Keep keeps the set afterwards.
type SalvageRequest struct {
	Set        string `msgpack:"set"`
	VHost      string `msgpack:"vhost"`
	Queue      string `msgpack:"queue"`
	Exchange   string `msgpack:"exchange"`
	RoutingKey string `msgpack:"routing_key"`
	Restart    bool   `msgpack:"restart"`
	Keep       bool   `msgpack:"keep"`
	// AllowOverflow lets the messages push others out of a full queue.
	AllowOverflow bool `msgpack:"allow_overflow,omitempty"`
}

// SalvageResult is the result of PublishSalvage. Published counts the messages of this call, and Before those of earlier calls. Kept means that
// the set still exists. Damage has a line for each part of the set that could not be read.
type SalvageResult struct {
	Published int    `msgpack:"published"`
	Before    int    `msgpack:"before"`
	Kept      bool   `msgpack:"kept"`
	Damage    string `msgpack:"damage"`
	Target    string `msgpack:"target"`
}
