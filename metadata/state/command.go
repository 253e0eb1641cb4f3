package state

// Command is one change of the replicated metadata. It is proposed to Raft, and State.Apply executes it on every node. Only this package
// defines commands. A Code in a command's comment is a refusal that the command can get, and a feature flag in brackets is the flag that a
// field or command needs. The package comment lists the terms.
type Command interface{ number() uint16 }

// These numbers identify the commands in the Raft log. They are assigned by hand, and are never changed or reused.
const (
	numInitCluster          = 1
	numNodeUp               = 2
	numNodesDown            = 3
	numMirrorReady          = 4
	numMirrorSynchronised   = 5
	numMirrorUnsynchronised = 6
	numRecoverQueue         = 7
	numMasterActing         = 8
	numTransferMaster       = 9
	numKeepMaster           = 10
	numDropMirror           = 11
	numReplaceMirror        = 12
	numPromoteMirror        = 13
	numMoveMirror           = 14
	numDeclareQueue         = 20
	numDeleteQueue          = 21
	numSetHadConsumers      = 22
	numDeclareExchange      = 30
	numDeleteExchange       = 31
	numBind                 = 32
	numUnbind               = 33
	numSetPolicy            = 40
	numClearPolicy          = 41
	numAddVhost             = 50
	numDeleteVhost          = 51
	numPutUser              = 52
	numDeleteUser           = 53
	numSetPermission        = 54
	numClearPermission      = 55
)

// InitCluster makes the first vhost, user, permissions and exchanges. The first leader of a new cluster proposes it; in a
// cluster that has an ID already it is refused with CodeExists.
type InitCluster struct {
	ID           string `msgpack:"id"` // unique name of the cluster, chosen at random by the proposer
	Name         string `msgpack:"n"`  // cluster name that users see
	User         string `msgpack:"u"`  // name of the first user, normally guest
	PasswordHash []byte `msgpack:"p"`  // HashPassword(salt, "guest")
	// Features are the flags that the new cluster begins with. They can be enabled at once, because a cluster is formed by nodes of one
	// version.
	Features []string `msgpack:"f,omitempty"`
	// Default, if set, replaces the standard initial data: the vhost "/" and an administrator with all permissions. It is omitted when it
	// would say just that, so that every version can read the log.
	Default *InitialData `msgpack:"d,omitempty"`
}

// InitialData describes the first vhost and its user. With None, neither is created, because imported definitions will supply them.
type InitialData struct {
	None       bool       `msgpack:"n,omitempty"`
	Vhost      string     `msgpack:"v,omitempty"`
	Tags       []string   `msgpack:"t,omitempty"` // sorted
	Permission Permission `msgpack:"p"`           // the user's permission patterns
}

// NodeUp announces a new incarnation of a node. The node proposes it only when its stores are recovered, its links are up and it has
// applied the log that it found. If an older incarnation still counts as up, it is first declared down as by NodesDown, with ReasonFailure.
// It counts as fenced if EndedIncarnation says that it has ended (before FeatureIdentity, always). The command is refused with CodeStale if
// Incarnation is not above the newest known one. Repeating it for an incarnation that is up changes nothing.
type NodeUp struct {
	Node        string    `msgpack:"n"`
	Incarnation uint64    `msgpack:"i"`
	Addresses   Addresses `msgpack:"a"`
	Versions    Versions  `msgpack:"v"`
	Witness     bool      `msgpack:"w"`
	// EndedIncarnation is the newest earlier incarnation that has certainly ended. The node knows that because it now holds that incarnation's data
	// directory.
	EndedIncarnation uint64 `msgpack:"b,omitempty"`
}

// Reason is why a node is down.
type Reason uint8

const (
	ReasonFailure Reason = iota + 1
	ReasonShutdown
)

// String is the word used in logs.
func (r Reason) String() string {
	if r == ReasonShutdown {
		return "shutdown"
	}
	return "failure"
}

// DownNode is one node that went down. Fenced means that its process is known to have ended, so nobody need wait for its leases to expire.
type DownNode struct {
	Node        string `msgpack:"n"`
	Incarnation uint64 `msgpack:"i"`
	Reason      Reason `msgpack:"r"`
	Fenced      bool   `msgpack:"f"`
	// Answers (FeatureRelease6) means that the node is running and reachable, so it is about to rejoin.
	Answers bool `msgpack:"a,omitempty"`
}

// NodesDown declares down all incarnations that were found to be gone at the same time (metadata.md, Commands). In one step for all queues,
// it marks the members on those nodes as away, promotes new masters, and raises view versions and epochs. It deletes the exclusive queues
// of those nodes' connections, and transient queues that are left without a master. An entry whose node is not up with that incarnation is
// ignored. If all entries are ignored, the command is refused with CodeStale.
type NodesDown struct {
	Nodes []DownNode `msgpack:"n"`
}

// MirrorReady adds a joining member to the view, as the youngest member and unsynchronised. The master's node proposes it when the mirror
// has opened its store and reported which messages it has. It is refused with CodeStale if the member is not joining with that incarnation,
// and with CodeQueueDown if there is no master.
type MirrorReady struct {
	Queue       uint64 `msgpack:"q"`
	Node        string `msgpack:"n"`
	Incarnation uint64 `msgpack:"i"`
}

// MirrorSynchronised marks a member as synchronised. The master's node proposes it. It is refused with CodeStale if the member or the view
// has changed; the proposer then checks the new record and proposes again.
type MirrorSynchronised struct {
	Queue       uint64 `msgpack:"q"`
	Node        string `msgpack:"n"`
	Incarnation uint64 `msgpack:"i"`
	JoinIndex   uint64 `msgpack:"j"`
	View        uint64 `msgpack:"v"` // the queue's ViewVersion
}

// MirrorUnsynchronised reports that a member's copy is incomplete after all, because of damage or an empty disk, or because the mirror has
// missed a part of what its master has sent. The effect depends on the member:
//
// A mirror is marked as unsynchronised.
//
// A newly named master reports this before it acts. The promotion table then chooses again, and the member leaves the view unless it is
// chosen again.
//
// A member in LastSynchronised of a queue that is down is removed from that list. When the list is empty, the promotion table decides as if
// no member were synchronised.
type MirrorUnsynchronised struct {
	Queue       uint64 `msgpack:"q"`
	Node        string `msgpack:"n"`
	Incarnation uint64 `msgpack:"i"`
	JoinIndex   uint64 `msgpack:"j"`
	Reason      string `msgpack:"r"` // for the log
	// Unwritten (FeatureUnwritten) means that the copy was never written to disk. The member stays in LastSynchronised, but ranks behind
	// the others; see Queue.Vouches.
	Unwritten bool `msgpack:"u,omitempty"`
	// Written (FeatureUnwritten) means that the copy has some messages, though not all. That proves that every copy which was never written
	// is incomplete.
	Written bool `msgpack:"w,omitempty"`
	// UnlessLast (FeatureRelease3) has the command refused with CodeStale if the member is the master and no other member is synchronised.
	// Its copy can continue without the messages that its disk has lost, and no other member would be a better choice. The same applies to
	// the last member that vouches for a queue that is down. Other members of such a queue that report with UnlessLast are recorded in
	// Queue.Torn.
	UnlessLast bool `msgpack:"l,omitempty"`
	// BeforeLastLoss (FeatureRelease9) means that the copy's disk has lost nothing, and has not stored Queue.LastLossEpoch. From the master
	// of a queue that is down, that proves that its promotion was not used; see LossyPromotion.UnusedUntil.
	BeforeLastLoss bool `msgpack:"b,omitempty"`
}

// RecoverQueue revives a queue that is down from the disk of a member in LastSynchronised whose node is up again. That member becomes
// master under a new epoch, and is the only member of a new view. The command is refused with CodeStale if the epoch, the incarnation or
// the queue's status does not match. docs/design/recovery.md says which member proposes it, and when.
type RecoverQueue struct {
	Queue       uint64 `msgpack:"q"`
	Epoch       uint64 `msgpack:"e"` // the queue's present epoch
	Node        string `msgpack:"n"`
	Incarnation uint64 `msgpack:"i"`
	// Compared (FeatureRelease5) lists the nodes whose copies were found to be no longer than this one. Next is the first position after
	// the end of this copy.
	Compared []string `msgpack:"c,omitempty"`
	Next     uint64   `msgpack:"x,omitempty"`
	// NoPowerLoss (FeatureRelease5) means that this copy or a compared one has not been through a power failure, and so has lost no writes.
	NoPowerLoss bool `msgpack:"p,omitempty"`
}

// MasterActing says that a master named by RecoverQueue, or provisionally (lossy.go), is about to act: from now on only its own copy counts,
// and LastSynchronised is forgotten. It must be committed before that master takes its first operation. MirrorReady implies it.
type MasterActing struct {
	Queue       uint64 `msgpack:"q"`
	Epoch       uint64 `msgpack:"e"`
	Node        string `msgpack:"n"`
	Incarnation uint64 `msgpack:"i"`
}

// TransferMaster makes another synchronised member the master (mirroring.md, planned moves). The epoch grows by one, and the view stays.
// Epoch is the epoch that the old master has ended. The command is refused with CodeStale if Epoch is no longer the present one, or if To
// is not a synchronised member.
type TransferMaster struct {
	Queue uint64 `msgpack:"q"`
	Epoch uint64 `msgpack:"e"`
	To    string `msgpack:"t"`
}

// KeepMaster calls off a planned move of the master. It makes a pending TransferMaster stale and lets the old master resume under Epoch,
// which must be one above the present one.
type KeepMaster struct {
	Queue uint64 `msgpack:"q"`
	Epoch uint64 `msgpack:"e"` // the new epoch
	Node  string `msgpack:"n"` // the master that resumes
}

// DropMirror takes a mirror that stalls the ring out of the view. The mirror remains a member, and returns by MirrorReady. The command is
// refused with CodeStale for the master, or if View or JoinIndex does not match, and with CodeLastSynchronised for the last synchronised
// member.
type DropMirror struct {
	Queue     uint64 `msgpack:"q"`
	Node      string `msgpack:"n"`
	JoinIndex uint64 `msgpack:"j"`
	View      uint64 `msgpack:"v"`
}

// ReplaceMirror assigns a stand-in for a member that has been away too long (ha-mode exactly). Proposed by the leader after
// warren.mirror_replacement_delay. CodeStale if the member is not away or has a stand-in; CodeNoNode if no node is left.
type ReplaceMirror struct {
	Queue uint64 `msgpack:"q"`
	Node  string `msgpack:"n"` // the member that is away
}

// MoveMirror moves a mirror to another node without ever reducing the number of copies (ha-mode exactly). To gets a copy now, and From
// leaves when as many other members are synchronised as the policy asks for. The command is refused with CodeStale if From is not a mirror
// in the view or another mirror is already leaving, and with CodeNoNode if To has a copy or may not get one.
type MoveMirror struct {
	Queue uint64 `msgpack:"q"`
	From  string `msgpack:"f"`
	To    string `msgpack:"t"`
}

// PromoteMirror is an operator's order to revive a queue that is down from the disk of a member whose node is up (metadata.md, promotion).
// If the member is in LastSynchronised, nothing is lost, as with RecoverQueue. Otherwise the promotion is recorded as a loss. The command
// is refused with CodeStale if the epoch, the incarnation or the queue's status does not match, or if the member was never in a view and so
// has no messages.
type PromoteMirror struct {
	Queue       uint64 `msgpack:"q"`
	Epoch       uint64 `msgpack:"e"` // the queue's present epoch
	Node        string `msgpack:"n"`
	Incarnation uint64 `msgpack:"i"`
}

// DeclareQueue creates a queue, or finds an equivalent one (Result.Created is false). A Preparation fills in Match and PolicyVersion. The
// command is refused with CodeInequivalent if the existing queue differs, with CodeLocked if it is exclusive to another connection, and
// with CodeQueueDown if it is down.
type DeclareQueue struct {
	Vhost           string     `msgpack:"v"`
	Name            string     `msgpack:"n"`
	Durable         bool       `msgpack:"d"`
	AutoDelete      bool       `msgpack:"ad"`
	Exclusive       bool       `msgpack:"x"`
	Owner           Owner      `msgpack:"ow"` // the declaring connection, always set
	Arguments       []byte     `msgpack:"g"`
	EquivalenceArgs []Argument `msgpack:"c"`  // the arguments that a redeclaration must match, sorted by key
	Node            string     `msgpack:"nd"` // where the client is connected (client-local)
	Locator         string     `msgpack:"l"`  // x-queue-master-locator; "" if absent
	DefaultLocator  string     `msgpack:"dl"` // configured; "" is client-local
	Seed            uint64     `msgpack:"sd"` // for the locator random
	// GroupSize (FeatureRelease3) is how many members a restored quorum queue or stream had; 0: its arguments and policies decide.
	GroupSize int `msgpack:"gs,omitempty"`
	// Sources (FeatureRelease3) are Queue.Sources of a restored queue.
	Sources []string `msgpack:"so,omitempty"`
	// FormerDeclarations (FeatureRelease8) are Queue.FormerDeclarations of a restored queue.
	FormerDeclarations []Declaration `msgpack:"fd,omitempty"`

	Match         Match  `msgpack:"m"`
	PolicyVersion uint64 `msgpack:"pv"`
}

// Match names the policy and operator policy that apply to an object.
type Match struct {
	Policy      string `msgpack:"p"`
	Operator    string `msgpack:"o"`
	HasPolicy   bool   `msgpack:"hp"`
	HasOperator bool   `msgpack:"ho"`
}

// DeleteQueue deletes a queue and its bindings. The proposer, the queue's master, has already checked if-unused and if-empty. An ID of 0
// stands for whichever queue has that name. Any other ID that is not the queue's is refused with CodeNotFound.
type DeleteQueue struct {
	Vhost string `msgpack:"v"`
	Name  string `msgpack:"n"`
	ID    uint64 `msgpack:"id"`
	Owner Owner  `msgpack:"ow"` // the deleting connection; zero for the broker itself or an operator, who may delete exclusive queues too
	// Expired means that the queue is deleted automatically, as by x-expires, and not at somebody's request.
	Expired bool `msgpack:"x,omitempty"`
	// Keep (FeatureRelease8) leaves a tombstone, from which the queue can be undeleted, if Queue.CanBeUndeleted. Permanent overrides Keep:
	// it leaves no tombstone, and adds the queue to DestroyedQueues.
	Keep      *Deletion `msgpack:"k,omitempty"`
	Permanent bool      `msgpack:"g,omitempty"`
}

// SetHadConsumers remembers that an auto-delete queue had a consumer, so that a new master may delete it.
type SetHadConsumers struct {
	Queue uint64 `msgpack:"q"`
}

// DeclareExchange creates an exchange, or finds the same one. A Preparation fills in Match and PolicyVersion.
type DeclareExchange struct {
	Vhost           string     `msgpack:"v"`
	Name            string     `msgpack:"n"`
	Type            string     `msgpack:"t"`
	Durable         bool       `msgpack:"d"`
	AutoDelete      bool       `msgpack:"ad"`
	Internal        bool       `msgpack:"i"`
	Arguments       []byte     `msgpack:"g"`
	EquivalenceArgs []Argument `msgpack:"c"`
	Match           Match      `msgpack:"m"`
	PolicyVersion   uint64     `msgpack:"pv"`
}

// DeleteExchange deletes an exchange and the bindings from and to it. With IfUnused it is refused with CodeInUse while
// bindings lead from it.
type DeleteExchange struct {
	Vhost    string `msgpack:"v"`
	Name     string `msgpack:"n"`
	IfUnused bool   `msgpack:"u"`
	// Keep (FeatureRelease9) leaves a tombstone of the exchange's own queue, if it has one.
	Keep *Deletion `msgpack:"k,omitempty"`
}

// Bind adds a binding; one that exists already is no error. Owner is the connection that binds, which must own the queue if that is
// exclusive. A zero Owner, as in an import, skips that check.
type Bind struct {
	Binding Binding `msgpack:"b"`
	Owner   Owner   `msgpack:"ow"`
}

// Unbind removes a binding; one that does not exist is no error (RabbitMQ since 3.2), a missing exchange or queue is
// CodeNotFound.
type Unbind struct {
	Binding Binding `msgpack:"b"`
	Owner   Owner   `msgpack:"ow"`
	// Foreign (FeatureRelease5) means that, if the binding is an MQTT subscription, somebody other than its client is removing it.
	Foreign bool `msgpack:"f,omitempty"`
}

// SetPolicy sets or replaces a policy (Operator: an operator policy). A Preparation fills in the Plan; the definition must
// have passed policy.Check.
type SetPolicy struct {
	Policy   Policy `msgpack:"p"`
	Operator bool   `msgpack:"o"`
	Plan     Plan   `msgpack:"pl"`
}

// ClearPolicy removes a policy; CodeNotFound if there is none. A Preparation fills in the Plan.
type ClearPolicy struct {
	Vhost    string `msgpack:"v"`
	Name     string `msgpack:"n"`
	Operator bool   `msgpack:"o"`
	Plan     Plan   `msgpack:"pl"`
}

// Plan lists the queues and exchanges of a vhost that match a different policy after a change of policies. PolicyVersion and ObjectVersion
// are the versions of the vhost's policies and objects from which the plan was computed.
type Plan struct {
	PolicyVersion uint64          `msgpack:"pv"`
	ObjectVersion uint64          `msgpack:"ov"`
	Queues        []QueueMatch    `msgpack:"q"`
	Exchanges     []ExchangeMatch `msgpack:"x"`
}

// QueueMatch is the new match of one queue.
type QueueMatch struct {
	Queue uint64 `msgpack:"q"`
	Match Match  `msgpack:"m"`
}

// ExchangeMatch is the new match of one exchange.
type ExchangeMatch struct {
	Exchange string `msgpack:"x"`
	Match    Match  `msgpack:"m"`
}

// AddVhost creates a virtual host and its predeclared exchanges; CodeExists if there is one.
type AddVhost struct {
	Name string `msgpack:"n"`
}

// DeleteVhost deletes a virtual host with all that is in it.
type DeleteVhost struct {
	Name string `msgpack:"n"`
	// Keep (FeatureRelease8) leaves a tombstone, from which the virtual host can be undeleted. Without one, the tombstones of the virtual
	// host's queues end too. Permanent overrides Keep: it leaves no tombstone, and adds all those queues to DestroyedQueues.
	Keep      *Deletion `msgpack:"k,omitempty"`
	Permanent bool      `msgpack:"g,omitempty"`
	// KeepAutoDelete (FeatureRelease9) lists the auto-delete queues that have messages, by ascending ID. The tombstone omits the others.
	KeepAutoDelete []uint64 `msgpack:"a,omitempty"`
}

// PutUser creates a user or replaces it; with Create it is refused with CodeExists if there is one.
type PutUser struct {
	User   User `msgpack:"u"`
	Create bool `msgpack:"c"`
}

// DeleteUser deletes a user and its permissions.
type DeleteUser struct {
	Name string `msgpack:"n"`
}

// SetPermission sets a user's permissions in a vhost.
type SetPermission struct {
	Permission Permission `msgpack:"p"`
}

// ClearPermission removes a user's permissions in a vhost; there may be none.
type ClearPermission struct {
	User  string `msgpack:"u"`
	Vhost string `msgpack:"v"`
}

func (*InitCluster) number() uint16          { return numInitCluster }
func (*NodeUp) number() uint16               { return numNodeUp }
func (*NodesDown) number() uint16            { return numNodesDown }
func (*MirrorReady) number() uint16          { return numMirrorReady }
func (*MirrorSynchronised) number() uint16   { return numMirrorSynchronised }
func (*MirrorUnsynchronised) number() uint16 { return numMirrorUnsynchronised }
func (*RecoverQueue) number() uint16         { return numRecoverQueue }
func (*MasterActing) number() uint16         { return numMasterActing }
func (*TransferMaster) number() uint16       { return numTransferMaster }
func (*KeepMaster) number() uint16           { return numKeepMaster }
func (*DropMirror) number() uint16           { return numDropMirror }
func (*ReplaceMirror) number() uint16        { return numReplaceMirror }
func (*MoveMirror) number() uint16           { return numMoveMirror }
func (*PromoteMirror) number() uint16        { return numPromoteMirror }
func (*DeclareQueue) number() uint16         { return numDeclareQueue }
func (*DeleteQueue) number() uint16          { return numDeleteQueue }
func (*SetHadConsumers) number() uint16      { return numSetHadConsumers }
func (*DeclareExchange) number() uint16      { return numDeclareExchange }
func (*DeleteExchange) number() uint16       { return numDeleteExchange }
func (*Bind) number() uint16                 { return numBind }
func (*Unbind) number() uint16               { return numUnbind }
func (*SetPolicy) number() uint16            { return numSetPolicy }
func (*ClearPolicy) number() uint16          { return numClearPolicy }
func (*AddVhost) number() uint16             { return numAddVhost }
func (*DeleteVhost) number() uint16          { return numDeleteVhost }
func (*PutUser) number() uint16              { return numPutUser }
func (*DeleteUser) number() uint16           { return numDeleteUser }
func (*SetPermission) number() uint16        { return numSetPermission }
func (*ClearPermission) number() uint16      { return numClearPermission }
