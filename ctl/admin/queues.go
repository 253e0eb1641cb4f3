package admin

import "warren/dataplane/base/info"

// Requests about queues. Unless they say otherwise, they fail with CodeNoSuchVHost or CodeNotFound if the queue does not exist.
const (
	// ListQueues lists the queues that the query selects, from all nodes. A virtual host that does not exist has no queues. Queues whose
	// master did not answer are listed without figures (Known is false); if it is up, the list ends with CodeTimeout.
	ListQueues List[QueueQuery, info.Queue] = "list_queues"
	// ListQueueNames names the queues of virtual hosts, in their order and then by name. The metadata answer it alone.
	ListQueueNames List[[]string, QueueName] = "list_queue_names"
	// DescribeQueues lists the queues named, with their figures; those that do not exist are left out. It ends as ListQueues.
	DescribeQueues List[[]QueueName, info.Queue] = "describe_queues"
	// DeleteQueue deletes a queue and returns how many ready messages it had. Errors: CodeNotEmpty (IfEmpty), CodeInUse (IfUnused).
	DeleteQueue Query[QueueDeletion, uint64] = "delete_queue"
	// PurgeQueue removes the ready messages of a queue and returns how many there were.
	PurgeQueue Query[Named, uint64] = "purge_queue"

	// Peek lists messages of a queue, oldest first, and changes nothing. Errors: CodeRefused if the queue is down, CodeUnavailable.
	Peek List[PeekQuery, PeekedMessage] = "peek"

	// SyncQueue synchronises all mirrors of a queue. It returns when they are, or when the synchronisation was cancelled. Errors:
	// CodeNotMirrored, CodeUnavailable.
	SyncQueue Action[Named] = "sync_queue"
	// CancelSyncQueue ends a synchronisation. Errors: CodeNotSyncing, CodeUnavailable.
	CancelSyncQueue Action[Named] = "cancel_sync_queue"

	// TransferQueue moves a queue's master to the synchronised mirror on a node, without loss, and returns when it is done. Error:
	// CodeRefused with the reason; nothing has changed then.
	TransferQueue Action[QueueOnNode] = "transfer_queue"
	// PlanPromotion says what it would mean to promote a copy of a queue that is down; the node chooses the copy if Node is empty. It
	// changes nothing. Error: CodeRefused.
	PlanPromotion Query[QueueOnNode, PromotionPlan] = "plan_promotion"
	// PromoteQueue carries out a plan. Error: CodeRefused if the plan no longer fits.
	PromoteQueue Action[PromotionPlan] = "promote_queue"
	// Rebalance spreads the masters of mirrored queues over the running nodes, and returns how many each node has then, by name; nothing
	// if no queue is chosen. Errors: CodeValidation for a pattern, CodeRefused while another rebalancing is in progress.
	Rebalance List[Rebalancing, NodeMasters] = "rebalance"

	// Ring describes the members of a queue's ring.
	Ring Query[Named, RingInfo] = "ring"
	// CriticalQueues lists the queues that would lose their last synchronised copy if this node stopped.
	CriticalQueues Query[None, Critical] = "critical_queues"

	// ListSalvage lists the sets of messages that copies on this node had to give up, oldest first.
	ListSalvage List[None, AsideSet] = "list_salvage"
	// PublishSalvage publishes such a set again, in order, and returns when every message is confirmed. It may be repeated after an error,
	// whose text says how far it came: what was published before is left out. Errors: CodeNotFound (the set or its target), CodeInUse
	// (another call publishes it), CodeRefused, CodeUnavailable.
	PublishSalvage Query[Salvage, Salvaged] = "salvage"
)

// QueueQuery selects queues. Without Online, Offline and Local all queues of the vhost are meant.
type QueueQuery struct {
	VHost   string `msgpack:"vhost"`
	Name    string `msgpack:"name"`    // only the queue of that name, if not empty
	Online  bool   `msgpack:"online"`  // only those whose master serves
	Offline bool   `msgpack:"offline"` // only those that are down
	Local   bool   `msgpack:"local"`   // only those whose master is on the node asked
	// Figures: the caller wants what only the queue's process knows (messages, consumers, bytes …). Without it a node
	// may answer from metadata alone, and leave the figures zero.
	Figures bool `msgpack:"figures"`
	// MoreVHosts are listed after VHost, and each master's node is waited for once.
	MoreVHosts []string `msgpack:"more_vhosts"`
}

// QueueDeletion says which queue to delete and under what conditions.
type QueueDeletion struct {
	VHost    string `msgpack:"vhost"`
	Name     string `msgpack:"name"`
	IfEmpty  bool   `msgpack:"if_empty"`
	IfUnused bool   `msgpack:"if_unused"`
	// TellUncounted asks for Uncounted instead of 0 if the queue is down.
	TellUncounted bool `msgpack:"tell_uncounted,omitempty"`
}

// Uncounted stands for a number of messages that nobody knows.
const Uncounted = ^uint64(0)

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

// Critical are the queues that CriticalQueues found. Alone: the cluster has no other node, so none is safe.
type Critical struct {
	Alone  bool        `msgpack:"alone"`
	Queues []QueueName `msgpack:"queues"`
	// Types has the type of each queue.
	Types []string `msgpack:"types,omitempty"`
	// Refusing says of each queue whether it would run on below its ha-min-in-sync.
	Refusing []bool `msgpack:"refusing,omitempty"`
	// Costs says in clauses what forbids the stop. Cluster is the part of it that concerns the cluster as a whole.
	Costs   []string `msgpack:"costs,omitempty"`
	Cluster []string `msgpack:"cluster,omitempty"`
	// Unmirrored says what the stop costs the queues that are meant to have one copy. That does not forbid it.
	Unmirrored []string `msgpack:"unmirrored,omitempty"`
	// Unchecked says in clauses what could not be found out. That does not forbid the stop.
	Unchecked []string `msgpack:"unchecked,omitempty"`
	// Last: all other nodes have stopped in good order, so the whole cluster is being stopped.
	Last bool `msgpack:"last,omitempty"`
	// Counted is always true. The tools of 0.7.0 ask for it.
	Counted bool `msgpack:"counted,omitempty"`
}

// PromotionPlan is one possible promotion. Vouched: nothing that was confirmed is lost. Messages: how many the copy holds, -1
// if that could not be found out. ID, Epoch and Incarnation tie it to the state in which it was made.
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
	// Returns: the messages that only other copies hold go back into the queue without an operator.
	Returns bool `msgpack:"returns,omitempty"`
}

// Rebalancing chooses queues by regular expressions; "" is every name.
type Rebalancing struct {
	VHostPattern string `msgpack:"vhost_pattern"`
	QueuePattern string `msgpack:"queue_pattern"`
	// Type is that of the queues; "" and "all" are every type.
	Type string `msgpack:"type,omitempty"`
}

// NodeMasters is how many masters of replicated queues a node has. Quorum of them are those of quorum queues and streams.
type NodeMasters struct {
	Node    string `msgpack:"node"`
	Masters int    `msgpack:"masters"`
	Quorum  int    `msgpack:"quorum,omitempty"`
	// Stayed says why the node keeps masters that should have moved; "" if it keeps none.
	Stayed string `msgpack:"stayed,omitempty"`
}

// RingInfo is a queue's ring: its members, and what the metadata would decide if its master's node went down now.
type RingInfo struct {
	// Backlog is nil if there is nothing to explain.
	Backlog *Backlog `msgpack:"backlog,omitempty" json:"backlog,omitempty"`
	// Troubles are slow confirms, and work that fails.
	Troubles []Trouble `msgpack:"troubles,omitempty" json:"troubles,omitempty"`
	// Findings are those of the doctor that mark the queue. A node before 0.7.0 sends none.
	Findings []QueueFinding `msgpack:"findings,omitempty" json:"findings,omitzero"`
	// Exclusive: the queue belongs to a connection, and is never mirrored.
	Exclusive bool `msgpack:"exclusive,omitempty" json:"-"`
	// Ineffective has a sentence for each argument, policy key and policy that has no effect on the queue.
	Ineffective []string `msgpack:"ineffective" json:"-"`
	// Surplus, Delayed, NextRetry and LastRetry are as in info.Figures.
	Surplus   info.Surplus `msgpack:"surplus" json:"-"`
	Delayed   uint64       `msgpack:"delayed,omitempty" json:"-"`
	NextRetry int64        `msgpack:"next_retry,omitempty" json:"-"`
	LastRetry int64        `msgpack:"last_retry,omitempty" json:"-"`
	// SyncWaitsFor is as in info.Figures.
	SyncWaitsFor string `msgpack:"sync_waits_for,omitempty" json:"sync_waits_for,omitempty"`
	// OwnMode: Mode comes from the queue's arguments, although a policy may apply to it.
	OwnMode bool `msgpack:"own_mode,omitempty" json:"-"`

	Policy     string       `msgpack:"policy" json:"policy"`   // name; empty: none
	Mode       string       `msgpack:"mode" json:"mode"`       // ha-mode; empty: not mirrored
	Count      int          `msgpack:"count" json:"count"`     // exactly
	Nodes      []string     `msgpack:"nodes" json:"nodes"`     // nodes
	ByHand     bool         `msgpack:"by_hand" json:"by_hand"` // ha-sync-mode is manual
	Status     string       `msgpack:"status" json:"status"`   // running, down
	Master     string       `msgpack:"master" json:"master"`   // of a queue that is down, the last one
	Epoch      uint64       `msgpack:"epoch" json:"epoch"`
	View       uint64       `msgpack:"view" json:"view"`
	Members    []RingMember `msgpack:"members" json:"members"` // in the order of the ring, then those outside of it
	OnFailure  Successor    `msgpack:"on_failure" json:"on_failure"`
	OnShutdown Successor    `msgpack:"on_shutdown" json:"on_shutdown"`
	// Recoverers are the nodes that may go on with a queue that is down.
	Recoverers []string `msgpack:"recoverers" json:"recoverers"`
	// Awaited are the nodes with copies that may be incomplete, for which a queue waits whose other copies are empty.
	Awaited []string `msgpack:"awaited" json:"awaited,omitempty"`
	// Recovered: the queue is older than a recovery of its cluster.
	Recovered bool `msgpack:"recovered" json:"recovered,omitempty"`
	// Late is how many of Lost have returned too late, and were quarantined.
	Late uint64 `msgpack:"late,omitempty" json:"late,omitempty"`
	// Salvage is the command that publishes those again; "" if no node that answers has them.
	Salvage string `msgpack:"salvage,omitempty" json:"-"`
	// Owing is a clause about the nodes that give those back without an operator; "" if no node that answers does.
	Owing string `msgpack:"owing,omitempty" json:"-"`
	// FreeNode is the node that gets a temporary stand-in as soon as a confirm waits for a second disk; "" if there is none.
	FreeNode string `msgpack:"free_node,omitempty" json:"-"`
	// LossEpoch is the term that began with the last promotion that cost messages, 0: none did. Lost, LostMore and LostPositions as in
	// info.Queue, if LossKnown: the master answered.
	LossEpoch uint64 `msgpack:"loss_epoch" json:"loss_epoch"`
	LossKnown bool   `msgpack:"loss_known" json:"loss_known"`
	Lost      uint64 `msgpack:"lost" json:"lost"`
	LostMore  bool   `msgpack:"lost_more" json:"lost_more"`

	LostPositions string `msgpack:"lost_positions" json:"lost_positions"`

	// Type is that of the queue. A confirm needs MinCopies synchronised copies, which are a majority of Voters if that is not 0.
	Type      string `msgpack:"type" json:"type"`
	MinCopies int    `msgpack:"min_copies" json:"min_copies"`
	Voters    int    `msgpack:"voters" json:"voters"`

	// Doubt says what the node that answers does not know; see Knowledge.
	Doubt string `msgpack:"doubt" json:"doubt,omitempty"`

	// Zones has an entry for each zone of the cluster. Misplaced: rebalancing would spread the copies over them better.
	Zones     []ZoneFate `msgpack:"zones" json:"zones,omitempty"`
	Misplaced bool       `msgpack:"misplaced" json:"misplaced,omitempty"`
}

// RingMember is one node's place in a queue. Received and Persisted count operations of the master's stream in its
// present term, if it Answered.
type RingMember struct {
	Node         string `msgpack:"node" json:"node"`
	NodeStatus   string `msgpack:"node_status" json:"node_status"` // running, draining, stopped, down
	State        string `msgpack:"state" json:"state"`             // up, away, joining
	Synchronised bool   `msgpack:"synchronised" json:"synchronised"`
	Age          uint64 `msgpack:"age" json:"age"`           // when it entered; lower is older
	Replaces     string `msgpack:"replaces" json:"replaces"` // the node it stands in for
	Answered     bool   `msgpack:"answered" json:"answered"`
	Received     uint64 `msgpack:"received" json:"received"`
	Persisted    uint64 `msgpack:"persisted" json:"persisted"`
	// Missing is how many messages that are older than its joining a mirror lacks that is not synchronised, More that it may lack
	// others.
	Missing     int   `msgpack:"missing" json:"missing"`
	More        bool  `msgpack:"more" json:"more"`
	Window      int64 `msgpack:"window" json:"window"` // bytes that it has in hand, of WindowLimit; see broker.Watermark
	WindowLimit int64 `msgpack:"window_limit" json:"window_limit"`

	Zone string `msgpack:"zone" json:"zone,omitempty"`
	// Empty: the queue is down, and this member has returned without any message.
	Empty bool `msgpack:"empty" json:"empty,omitempty"`
	// LeftOut says in a clause why the master has taken it out of the ring.
	LeftOut string `msgpack:"left_out,omitempty" json:"left_out,omitempty"`
	// Temporary: the member is a temporary stand-in, which takes new messages and no backlog.
	Temporary bool `msgpack:"temporary,omitempty" json:"temporary,omitempty"`
	// Holder: the copy may have confirmed messages that the queue lacks.
	Holder bool `msgpack:"holder,omitempty" json:"holder,omitempty"`
	// Filled: the master synchronises the member without an operator.
	Filled bool `msgpack:"filled,omitempty" json:"-"`
	// Cancelled says that an operator has cancelled the member's synchronisation.
	Cancelled bool `msgpack:"cancelled,omitempty" json:"-"`
}

// Successor is who would be promoted: nobody if Node is empty. Loss: it is not synchronised. Refuse: the queue would have too few
// copies to confirm a publish. NoMajority and NoService are as in StopOutcome.
type Successor struct {
	Node string `msgpack:"node" json:"node"`
	Loss bool   `msgpack:"loss" json:"loss"`
	// Returns: the messages that Node lacks come back with a complete copy.
	Returns bool `msgpack:"returns,omitempty" json:"returns,omitempty"`

	Refuse     bool `msgpack:"refuse" json:"refuse"`
	Deleted    bool `msgpack:"deleted" json:"deleted"`
	NoMajority bool `msgpack:"no_majority" json:"no_majority"`
	NoService  bool `msgpack:"no_service" json:"no_service"`
}

// AsideSet is a set of messages of one queue that a copy of it had to give up. VHost and Queue are empty if the node does not know
// them, Reason if the release that set it aside has stored none. Time is in Unix seconds.
type AsideSet struct {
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
	// Owed: the node gives the set back to its queue without an operator, once the feature flag warren_0_8 is enabled.
	Owed bool `msgpack:"owed,omitempty"`
}

// Salvage says what to publish again, and where: Queue, or Exchange with RoutingKey ("": each message's own), or else the queue that
// the set is of. VHost "" is the set's. Restart: from the first message. Keep: the set is not removed afterwards.
type Salvage struct {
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

// Salvaged says what came of it: Published now, Before by earlier calls. Kept: the set is still there. Damage: what of it could not
// be read, one line each.
type Salvaged struct {
	Published int    `msgpack:"published"`
	Before    int    `msgpack:"before"`
	Kept      bool   `msgpack:"kept"`
	Damage    string `msgpack:"damage"`
	Target    string `msgpack:"target"`
}
