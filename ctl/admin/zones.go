package admin

// TryZone predicts what the cluster would decide if all nodes of the zone in Name failed now. It changes nothing. Error: CodeNotFound.
const TryZone Query[ObjectName, ZoneOutcome] = "try_zone"

// ZoneOutcome is the StopOutcome for the failure of a zone's running Nodes. It shows the queues moving as if the cluster kept its majority,
// even if NoMajority is set.
type ZoneOutcome struct {
	StopOutcome `msgpack:",inline"`
	Nodes       []string `msgpack:"nodes" json:"nodes"`
}

// ZoneFailureEffect predicts the state of one queue if a zone failed. Master is the node that would have its master, and is empty if the queue would
// be down or Deleted. Loss means that an unsynchronised copy would be promoted; the other fields are as in Successor.
type ZoneFailureEffect struct {
	Zone       string `msgpack:"zone" json:"zone"`
	Master     string `msgpack:"master" json:"master"`
	Loss       bool   `msgpack:"loss" json:"loss"`
	Returns    bool   `msgpack:"returns,omitempty" json:"returns,omitempty"`
	Deleted    bool   `msgpack:"deleted" json:"deleted"`
	Refuse     bool   `msgpack:"refuse" json:"refuse"`
	NoMajority bool   `msgpack:"no_majority" json:"no_majority"`
}
