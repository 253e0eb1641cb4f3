package admin

// Requests about what would happen without some nodes, and that prepare their removal.
const (
	// Forecast says what the cluster would decide if a plan were carried out now. It changes nothing. Error: CodeNotFound.
	Forecast Query[Plan, StopOutcome] = "forecast"
	// ClaimRemoval is Forecast for the removal of a node that is not up, which the caller begins unless the outcome has
	// Replicated. Of two claims at the same time, the later one counts the earlier node as gone. Error: CodeNotFound.
	ClaimRemoval Query[Named, StopOutcome] = "claim_removal"
	// Vacate gives the copies on a node successors on the nodes that stay, and returns when those are complete.
	Vacate Action[Vacancy] = "vacate"
)

// CodeUnsafe: the request would cost a majority or the last complete copies, and was not forced. Text says which.
const CodeUnsafe Code = "unsafe"

// Plan is what happens to nodes, in the order of the fields. Those that fail or lose their disks do so together, and the
// others go one after the other.
type Plan struct {
	Drain     []string `msgpack:"drain"`
	Fail      []string `msgpack:"fail"`
	LoseDisks []string `msgpack:"lose_disks"`
	Stop      []string `msgpack:"stop"`
	Remove    []string `msgpack:"remove"`
}

// Vacancy names a node that is going to be removed, and all that are.
type Vacancy struct {
	Node    string   `msgpack:"node"`
	Leaving []string `msgpack:"leaving"`
}

// Removal names a node that is to be removed, or whose copies are. Force: also if that is unsafe.
type Removal struct {
	Name  string `msgpack:"name"`
	Force bool   `msgpack:"force"`
}

// StopOutcome is what would become of the cluster and its queues: which would move to another node, which would lose messages,
// which would be down until the node is back, which would be deleted, and which would have too few copies to confirm a
// publish. Alone are those that run on, but have no synchronised mirror until the node is back; of a node that is down, they
// are those that have none now.
type StopOutcome struct {
	// NoMajority: too few voters would be left, so all other nodes would pause. No queue moves then.
	NoMajority bool `msgpack:"no_majority" json:"no_majority"`
	// NoService: the last node that takes clients would be gone.
	NoService bool `msgpack:"no_service" json:"no_service"`

	Move   Fates `msgpack:"move" json:"move"`
	Lose   Fates `msgpack:"lose" json:"lose"`
	Stop   Fates `msgpack:"stop" json:"stop"`
	Delete Fates `msgpack:"delete" json:"delete"`
	Refuse Fates `msgpack:"refuse" json:"refuse"`
	Alone  Fates `msgpack:"alone" json:"alone"`

	// Costs says all harm in clauses. Unsafe leaves out the queues that are neither durable nor replicated. Lasting is the part
	// that no move of copies avoids, and Replicated the part that concerns the messages of queues with several copies.
	Costs      []string `msgpack:"costs" json:"costs"`
	Unsafe     []string `msgpack:"unsafe" json:"-"`
	Lasting    []string `msgpack:"lasting" json:"-"`
	Replicated []string `msgpack:"replicated" json:"-"`
	// Cluster is the part of Costs that concerns no single queue. The gates refuse a stop for each of them.
	Cluster []string `msgpack:"cluster,omitempty" json:"cluster_costs,omitempty"`
	// Unchecked says in clauses what the forecast has assumed to be well, and could not find out.
	Unchecked []string `msgpack:"unchecked,omitempty" json:"unchecked,omitempty"`
}
