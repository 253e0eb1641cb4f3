package admin

// Requests that predict what would happen without some nodes, or that prepare their removal. The tools use them to warn of, or refuse, a
// stop or removal that would lose messages or the majority.
const (
	// Forecast says what the cluster would decide if a plan were carried out now. It changes nothing. Error: CodeNotFound.
	Forecast Query[Plan, StopOutcome] = "forecast"
	// ClaimRemoval is Forecast for the removal of a node that is not up, and also registers that removal. The caller goes on to remove the
	// node unless StopOutcome.Replicated lists harm to the messages of a replicated queue. Of two concurrent claims, the later one counts
	// the earlier one's node as gone. Error: CodeNotFound.
	ClaimRemoval Query[ObjectName, StopOutcome] = "claim_removal"
	// Vacate creates replacements for a node's copies on the nodes that stay, and returns when they are complete.
	Vacate Action[VacateRequest] = "vacate"
)

// CodeUnsafe means that the request would cost a majority or the last complete copies, and was not forced. Text says which.
const CodeUnsafe Code = "unsafe"

// Plan lists what would happen to nodes, in the order of the fields. The nodes that fail or lose their disks do so together; the others go
// one after the other.
type Plan struct {
	Drain     []string `msgpack:"drain"`
	Fail      []string `msgpack:"fail"`
	LoseDisks []string `msgpack:"lose_disks"`
	Stop      []string `msgpack:"stop"`
	Remove    []string `msgpack:"remove"`
}

// VacateRequest names the node to vacate, and in Leaving all nodes that are going to be removed.
type VacateRequest struct {
	Node    string   `msgpack:"node"`
	Leaving []string `msgpack:"leaving"`
}

// Removal names a node that is to be removed, or whose copies are. Force removes them even if that is unsafe.
type Removal struct {
	Name  string `msgpack:"name"`
	Force bool   `msgpack:"force"`
}

// StopOutcome predicts what a Plan would do to the cluster and its queues. Move are the queues that would move to another node, Lose those
// that would lose messages, Stop those that would be down until the node is back, Delete those that would be deleted, and Refuse those that
// would have too few copies to confirm a publish. Alone are the queues that would keep running without a synchronised mirror until the node
// is back; for a node that is down, they are the queues that have none now.
type StopOutcome struct {
	// NoMajority means that too few voters would be left, so all other nodes would pause. No queue moves then.
	NoMajority bool `msgpack:"no_majority" json:"no_majority"`
	// NoService means that the last node that accepts clients would be gone.
	NoService bool `msgpack:"no_service" json:"no_service"`

	Move   QueueGroup `msgpack:"move" json:"move"`
	Lose   QueueGroup `msgpack:"lose" json:"lose"`
	Stop   QueueGroup `msgpack:"stop" json:"stop"`
	Delete QueueGroup `msgpack:"delete" json:"delete"`
	Refuse QueueGroup `msgpack:"refuse" json:"refuse"`
	Alone  QueueGroup `msgpack:"alone" json:"alone"`

	// Costs lists all harm, as clauses for a message. The next three are subsets of it. Unsafe leaves out the queues that are neither
	// durable nor replicated. UnavoidableCosts is the harm that moving copies cannot avoid, and Replicated the harm to the messages of queues with
	// several copies.
	Costs            []string `msgpack:"costs" json:"costs"`
	Unsafe           []string `msgpack:"unsafe" json:"-"`
	UnavoidableCosts []string `msgpack:"lasting" json:"-"`
	Replicated       []string `msgpack:"replicated" json:"-"`
	// Cluster is the part of Costs that concerns no single queue. Each of these makes the checks before a stop refuse it.
	Cluster []string `msgpack:"cluster,omitempty" json:"cluster_costs,omitempty"`
	// Unchecked lists, as clauses, what the forecast could not find out and has assumed to be in order.
	Unchecked []string `msgpack:"unchecked,omitempty" json:"unchecked,omitempty"`
}
