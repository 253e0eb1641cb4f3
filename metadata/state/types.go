package state

import (
	"warren/metadata/base/clock"
	"warren/metadata/policy"
)

// NodeStatus is a node's status as the cluster has recorded it.
type NodeStatus uint8

const (
	// NodeRunning: its incarnation is up; it may carry masters and mirrors.
	NodeRunning NodeStatus = iota + 1
	// NodeDraining: it is up and in maintenance; it keeps its copies, but gets no new mirrors (metadata.md, Placement).
	NodeDraining
	// NodeStopped: it shut down cleanly (NodesDown with ReasonShutdown).
	NodeStopped
	// NodeDown: it was declared down (NodesDown with ReasonFailure).
	NodeDown
)

// String returns the word that operators see in listings.
func (s NodeStatus) String() string {
	switch s {
	case NodeRunning:
		return "running"
	case NodeDraining:
		return "draining"
	case NodeStopped:
		return "stopped"
	case NodeDown:
		return "down"
	}
	return "unknown"
}

// Up says whether an incarnation with this status counts as up.
func (s NodeStatus) Up() bool { return s == NodeRunning || s == NodeDraining }

// Addresses are where a node can be reached, each host:port.
type Addresses struct {
	AMQP      string `msgpack:"a"`
	Internode string `msgpack:"i"`
	AMQPS     string `msgpack:"t,omitempty"` // AMQP over TLS; for lists only
}

// Versions lists the software version of a node, and the protocol versions and feature flags that it supports (upgrades.md).
type Versions struct {
	Software    string   `msgpack:"s"`
	ProtocolMin uint32   `msgpack:"l"`
	ProtocolMax uint32   `msgpack:"h"`
	Features    []string `msgpack:"f"` // sorted
}

// Node is one node of the cluster. Immutable.
type Node struct {
	Name        string     `msgpack:"n"`
	Incarnation uint64     `msgpack:"i"` // number of the node's newest life; grows with every NodeUp
	Addresses   Addresses  `msgpack:"a"`
	Versions    Versions   `msgpack:"v"`
	Status      NodeStatus `msgpack:"s"`
	Since       uint64     `msgpack:"x"` // Raft index of the last change of Status
	Fenced      bool       `msgpack:"f"` // down or stopped: the process is known to be gone
	// Replaced is an earlier incarnation that this one has superseded although it may still be running, or 0.
	Replaced uint64 `msgpack:"rp,omitempty"`
	Witness  bool   `msgpack:"w"` // votes, carries no queues
	// Draining means that an operator has put the node into maintenance. It stays set while the node is not up.
	Draining bool `msgpack:"dr,omitempty"`
	// Departing is the Raft index of the MarkDeparting with which the node's removal began, or 0.
	Departing uint64 `msgpack:"de,omitempty"`
	// Zone is the node's failure domain: nodes of one zone may fail together (SetZone).
	Zone string `msgpack:"z,omitempty"`
}

// Vhost is a virtual host. Immutable.
type Vhost struct {
	Name string `msgpack:"n"`
	// PolicyVersion is the index of the last change of a policy or operator policy of this vhost.
	PolicyVersion uint64 `msgpack:"p"`
	// ObjectVersion is the index of the last creation of a queue or exchange in this vhost.
	ObjectVersion uint64 `msgpack:"o"`
	Description   string `msgpack:"d,omitempty"`
	// Tags are for the operators; the broker does not look at them.
	Tags []string `msgpack:"t,omitempty"`
	// DefaultQueueType names the type of queues that are declared without one; "": the node's default_queue_type decides.
	DefaultQueueType string `msgpack:"q,omitempty"`
	// Protected: it cannot be deleted.
	Protected bool `msgpack:"x,omitempty"`
	// Tracing: its publishes and deliveries are copied to TraceExchange.
	Tracing bool `msgpack:"tr,omitempty"`
}

// User is a user with a salted hash as RabbitMQ stores it. Immutable.
type User struct {
	Name string `msgpack:"n"`
	// PasswordHash is the 4-byte salt followed by the hash of salt + password. The hash is SHA-256, or SHA-512 or MD5 for an imported user;
	// the length shows which. If it is empty, the user cannot log in with a password.
	PasswordHash []byte   `msgpack:"p"`
	Tags         []string `msgpack:"t"`
}

// Permission is what a user may do in a virtual host: three regular expressions. Immutable.
type Permission struct {
	User      string `msgpack:"u"`
	Vhost     string `msgpack:"v"`
	Configure string `msgpack:"c"`
	Write     string `msgpack:"w"`
	Read      string `msgpack:"r"`
}

// Argument is a declaration argument that must be the same when the object is declared again. Queues and exchanges keep these in their
// field EquivalenceArgs. The proposer renders the value as text, because this package does not know AMQP's field types.
type Argument struct {
	Key  string `msgpack:"k"`
	Type string `msgpack:"t"` // RabbitMQ's name of the type: longstr, signedint, long, bool, …
	Text string `msgpack:"v"` // the value as RabbitMQ prints it
}

// Exchange is an exchange. Immutable.
type Exchange struct {
	Vhost           string            `msgpack:"v"`
	Name            string            `msgpack:"n"`
	Type            string            `msgpack:"t"`
	Durable         bool              `msgpack:"d"`
	AutoDelete      bool              `msgpack:"a"`
	Internal        bool              `msgpack:"i"`
	Arguments       []byte            `msgpack:"g"` // opaque to this package
	EquivalenceArgs []Argument        `msgpack:"c"`
	Policy          string            `msgpack:"p"`
	OperatorPolicy  string            `msgpack:"o"`
	HasPolicy       bool              `msgpack:"hp"`
	HasOperator     bool              `msgpack:"ho"`
	Effective       policy.Definition `msgpack:"e"`
}

// Kind says what a binding leads to, or an error is about.
type Kind string

const (
	KindQueue     Kind = "queue"
	KindExchange  Kind = "exchange"
	KindVhost     Kind = "vhost"
	KindUser      Kind = "user"
	KindPolicy    Kind = "policy"
	KindBinding   Kind = "binding"
	KindNode      Kind = "node"
	KindMember    Kind = "member"
	KindFeature   Kind = "feature flag"
	KindParameter Kind = "parameter"

	KindDeletedQueue Kind = "deleted queue"
	KindDeletedVhost Kind = "deleted vhost"
)

// Binding leads from an exchange to a queue or an exchange. Two bindings are the same when all fields are. Immutable.
type Binding struct {
	Vhost       string `msgpack:"v"`
	Source      string `msgpack:"s"`
	Kind        Kind   `msgpack:"k"` // KindQueue or KindExchange
	Destination string `msgpack:"d"`
	RoutingKey  string `msgpack:"r"`
	// Arguments is opaque to this package; it is compared byte by byte, so the proposer must encode it canonically.
	Arguments []byte `msgpack:"a"`
}

// Policy is a policy or an operator policy. Immutable.
type Policy struct {
	Vhost      string            `msgpack:"v"`
	Name       string            `msgpack:"n"`
	Pattern    string            `msgpack:"p"`
	ApplyTo    policy.ApplyTo    `msgpack:"a"`
	Priority   int64             `msgpack:"r"`
	Definition policy.Definition `msgpack:"d"`
}

// Owner is the connection that an exclusive queue belongs to; zero for other queues.
type Owner struct {
	Node        string `msgpack:"n"`
	Incarnation uint64 `msgpack:"i"`
	Connection  uint64 `msgpack:"c"`
}

// MemberState says whether a member is in its queue's view ([Queue.View]).
type MemberState uint8

const (
	// MemberUp: in the view.
	MemberUp MemberState = iota + 1
	// MemberAway: its node is down; out of the view, its place is kept.
	MemberAway
	// MemberJoining: its node is up and is to carry a mirror, but it is not in the view yet. It enters by MirrorReady or, in a queue that
	// is down, by RecoverQueue.
	MemberJoining
)

// String is the word used in logs.
func (s MemberState) String() string {
	switch s {
	case MemberUp:
		return "up"
	case MemberAway:
		return "away"
	case MemberJoining:
		return "joining"
	}
	return "unknown"
}

// Member is a node that has a copy of a queue, or is to get one. One copy is the master, which serves the clients. The others are mirrors,
// which apply the master's changes.
type Member struct {
	Node        string `msgpack:"n"`
	Incarnation uint64 `msgpack:"i"`
	// JoinIndex is the Raft index at which the member last entered the view, or 0 if it never has. A lower JoinIndex makes a member older.
	JoinIndex uint64 `msgpack:"j"`
	// Synchronised means that the copy has all of the master's messages. It is true only for a member that is up.
	Synchronised bool        `msgpack:"y"`
	State        MemberState `msgpack:"s"`
	// Replaces is set for a stand-in, a mirror in place of a member that is away, and names that member (ReplaceMirror).
	Replaces string `msgpack:"r"`
	// AutoSync means that the member has once been synchronised, or for another reason is filled with the backlog without an operator's
	// request (filling.go). Before FeatureRelease8 only stand-ins have this flag, which lets them keep their places.
	AutoSync bool `msgpack:"f,omitempty"`
	// Temporary (FeatureRelease8): the member is a copy beyond those that the policy asks for. It is not filled with the backlog,
	// and it leaves when the other members are synchronised (standin.go).
	Temporary bool `msgpack:"tm,omitempty"`
	// Holder (FeatureRelease8) marks a holder: a member whose copy may hold confirmed messages that its queue lacks. It keeps its place
	// until the master has fetched those messages (holders.go).
	Holder bool `msgpack:"h,omitempty"`
	// LeftIndex (FeatureRelease8) is the Raft index at which the member left the view; 0: it is in the view, or that is not known.
	LeftIndex uint64 `msgpack:"lf,omitempty"`
	// Leaving means that the mirror is removed once enough other members are synchronised (MoveMirror).
	Leaving bool `msgpack:"l,omitempty"`
}

// NodeIncarnation identifies one incarnation of a node. An incarnation is one life of the node as a member of its cluster, from its start
// until it stops or is declared down. Its number grows with each new one.
type NodeIncarnation struct {
	Node        string `msgpack:"n"`
	Incarnation uint64 `msgpack:"i"`
}

// QueueStatus says whether a queue can serve.
type QueueStatus uint8

const (
	// QueueRunning: Master is in the view.
	QueueRunning QueueStatus = iota + 1
	// QueueDown: no member may be promoted. Master names the last master, and LastSynchronised lists the members that may recover the
	// queue.
	QueueDown
)

// String returns the word that operators see in listings.
func (s QueueStatus) String() string {
	if s == QueueDown {
		return "down"
	}
	return "running"
}

// Queue is the record of a queue: its entry in the metadata, with its declaration and the state of its replication. Immutable.
type Queue struct {
	// ID is the Raft index of the entry that created it. No other queue ever gets it, but a deleted queue may return with it (Undeletions).
	ID              uint64     `msgpack:"id"`
	Vhost           string     `msgpack:"v"`
	Name            string     `msgpack:"n"`
	Durable         bool       `msgpack:"d"`
	AutoDelete      bool       `msgpack:"ad"`
	Exclusive       bool       `msgpack:"x"`
	Owner           Owner      `msgpack:"ow"`
	Arguments       []byte     `msgpack:"g"` // opaque to this package
	EquivalenceArgs []Argument `msgpack:"c"`
	HadConsumers    bool       `msgpack:"hc"`
	// Incomplete (FeatureRelease5) means that the MQTT session of this queue has lost a subscription, and its client has not been told yet.
	Incomplete bool `msgpack:"inc,omitempty"`

	Policy         string            `msgpack:"p"`
	OperatorPolicy string            `msgpack:"o"`
	HasPolicy      bool              `msgpack:"hp"`
	HasOperator    bool              `msgpack:"ho"`
	Effective      policy.Definition `msgpack:"e"`

	Status QueueStatus `msgpack:"s"`
	// Master is the node of the master, or of the last master if the queue is down.
	Master string `msgpack:"m"`
	// Epoch numbers the master's term, which is one master's time in office. It is raised whenever a master is named.
	Epoch uint64 `msgpack:"ep"`
	// ViewVersion is the Raft index of the entry that last changed which members are up, or that made the queue durable.
	ViewVersion uint64 `msgpack:"vv"`
	// Members lists first the members that are up, oldest first (by JoinIndex, then in the order of orderByZone), and then the other
	// members by node name.
	Members []Member `msgpack:"mb"`
	// LastSynchronised lists the members that may recover the queue from their own disks (see [Queue.Vouches]). It is set when the queue
	// goes down, and kept after RecoverQueue until the revived master acts (MasterActing).
	LastSynchronised []NodeIncarnation `msgpack:"ls"`
	// Unwritten lists the incarnations that have reported that their copies were never written. Written means that a damaged copy has
	// reported that it has messages. Both apply only while the queue is down, and are cleared when it runs again.
	Unwritten []NodeIncarnation `msgpack:"uw,omitempty"`
	Written   bool              `msgpack:"wr,omitempty"`
	// Empty (FeatureRelease3) are the members of a queue that is down which have returned without any message.
	Empty []string `msgpack:"em,omitempty"`
	// Torn (FeatureRelease3) are the nodes of a queue that is down whose copies have left LastSynchronised, and know exactly
	// which messages they have lost.
	Torn []string `msgpack:"torn,omitempty"`
	// LateCopies (FeatureRelease5) lists the copies that were absent when the queue was revived from disk. LateEnds counts the extra messages
	// that those copies turned out to have, and LateSalvaged counts how many of these were published again.
	LateCopies   []LateCopy `msgpack:"late,omitempty"`
	LateEnds     []LateEnd  `msgpack:"ends,omitempty"`
	LateSalvaged uint64     `msgpack:"salv,omitempty"`
	// FormerLateCopies (FeatureRelease9) has, for each node, its last entry in LateCopies that has ended (see [Queue.LateCopyAt]).
	FormerLateCopies []LateCopy `msgpack:"exlate,omitempty"`
	// Missed is read only by nodes of 0.7.0 and older. It has the nodes that were in Empty when the queue last continued with a loss.
	Missed []string `msgpack:"miss,omitempty"`
	// GivenBack (FeatureRelease8) are the quarantined messages that have returned to the queue since its last loss, and GiveBackNode is the
	// node that is returning some now (giveback.go).
	GivenBack    []Span           `msgpack:"gb,omitempty"`
	GiveBackNode *NodeIncarnation `msgpack:"gv,omitempty"`
	// PendingAutoSyncMirrors (FeatureRelease8) counts the missing mirrors that, once added, are to be filled with the backlog without an operator's
	// request (filling.go).
	PendingAutoSyncMirrors int `msgpack:"vac,omitempty"`
	// Purge (FeatureRelease8) is the last purge that an absent copy may have missed.
	Purge *Purge `msgpack:"pg,omitempty"`
	// PurgedAt (FeatureRelease9) is the time of the last purge or deletion of selected messages. Backups compare it to tell such a removal
	// from consumption.
	PurgedAt clock.Even `msgpack:"pga,omitempty"`
	// Fallbacks (FeatureRelease6) lists the unsynchronised mirrors, oldest first, whose promotion is deferred because a complete copy is
	// about to return.
	Fallbacks []string `msgpack:"fall,omitempty"`
	// MasterForgotten (FeatureRelease7): the last master of this queue, which is down, was removed from the cluster.
	// Master names the member for which the queue waits instead.
	MasterForgotten bool `msgpack:"mf,omitempty"`
	// Recovered means that the queue existed before its cluster was recovered from one node, so it may lack messages that the lost nodes
	// had confirmed.
	Recovered bool `msgpack:"rc,omitempty"`
	// LastLossEpoch is the epoch of the last promotion that counted a loss; 0: none.
	LastLossEpoch uint64 `msgpack:"le"`
	// LossyPromotion describes that promotion. It is nil if there was none, or if it came before FeatureRelease9.
	LossyPromotion *LossyPromotion `msgpack:"lp,omitempty"`
	// PromotionUndo is set while that promotion can be taken back.
	PromotionUndo *PromotionUndo `msgpack:"pu,omitempty"`
	// Protected: nobody may delete or purge it.
	Protected bool `msgpack:"pr,omitempty"`
	// Paused: it delivers nothing.
	Paused bool `msgpack:"paused,omitempty"`
	// Sources (FeatureRelease3) lists the exchanges to which the queue of a shovel or a federation link was once bound. Their permissions
	// also apply to the queue, which may still hold their messages.
	Sources []string `msgpack:"so,omitempty"`
	// FormerDeclarations (FeatureRelease8) lists the declarations that the queue had before it was altered, oldest first. A client may still declare
	// the queue in any of these ways. Altered is the Raft index of the last AlterQueue, or 0.
	FormerDeclarations []Declaration `msgpack:"fd,omitempty"`
	Altered            uint64        `msgpack:"al,omitempty"`
	// Undeletions (FeatureRelease8) counts how often the queue has returned from a tombstone. UndeletedEpoch is the Epoch with which it
	// has last returned, so the two epochs are equal until the queue gets a master again.
	Undeletions    uint64 `msgpack:"ud,omitempty"`
	UndeletedEpoch uint64 `msgpack:"ue,omitempty"`
	// SparedUntil (FeatureRelease9) is set if the queue was undeleted after it had expired. Until then it expires only if it is empty.
	SparedUntil clock.Even `msgpack:"spu,omitempty"`

	// Type is set only once FeatureQueueTypes is enabled; see DeclaredType. The fields below it are for quorum queues and streams, which
	// confirm by majority.
	Type QueueType `msgpack:"ty,omitempty"`
	// GroupSize is how many members the declaration and the operators have asked for. A smaller cluster has fewer until it grows.
	GroupSize int `msgpack:"gs,omitempty"`
	// Voters is the number of members of which a confirm needs a majority.
	Voters int `msgpack:"vo,omitempty"`
	// Reserve lists the members that left the view when the queue fell below MinCopies, or later. They hold every confirmed message, since
	// nothing was confirmed after they left. With FeatureRelease5, a durable classic queue has a reserve too.
	Reserve []NodeIncarnation `msgpack:"rs,omitempty"`
}

// ViewMember is one member of a view.
type ViewMember struct {
	Node        string
	Incarnation uint64
	JoinIndex   uint64
}

// View returns the queue's view: the members that are up, oldest first. In this order they form the queue's ring, which carries the
// master's changes from each member to the next. The slice is the caller's.
func (q *Queue) View() []ViewMember {
	var v []ViewMember
	for _, m := range q.Members {
		if m.State == MemberUp {
			v = append(v, ViewMember{m.Node, m.Incarnation, m.JoinIndex})
		}
	}
	return v
}

// Member returns the node's entry in Members. ok is false if the node is not a member.
func (q *Queue) Member(node string) (m Member, ok bool) {
	for _, m := range q.Members {
		if m.Node == node {
			return m, true
		}
	}
	return Member{}, false
}

// MasterMember returns the master's entry in Members. ok is false while the queue is down.
func (q *Queue) MasterMember() (m Member, ok bool) {
	if q.Status != QueueRunning {
		return Member{}, false
	}
	return q.Member(q.Master)
}

// Mirrored says whether a mirroring policy applies, even if there is no mirror (such a queue has a ring, too).
func (q *Queue) Mirrored() bool { return q.placementRule().Mode != "" }

// Mirrors returns the nodes of the mirrors in the view, oldest first and without the master, and the synchronised ones among them.
// list_queues shows these as slave_pids and synchronised_slave_pids.
func (q *Queue) Mirrors() (all, synchronised []string) {
	for _, m := range q.Members {
		if m.State != MemberUp || (m.Node == q.Master && q.Status == QueueRunning) {
			continue
		}
		all = append(all, m.Node)
		if m.Synchronised {
			synchronised = append(synchronised, m.Node)
		}
	}
	return all, synchronised
}
