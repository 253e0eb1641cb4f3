package admin

// TryZone says what the cluster would decide if all nodes of a zone, which Name names, failed now. It changes nothing. Error: CodeNotFound.
const TryZone Query[Named, ZoneOutcome] = "try_zone"

// ZoneOutcome is a StopOutcome for the nodes of a zone that are up. Its queues move as if the majority held, whatever NoMajority says.
type ZoneOutcome struct {
	StopOutcome `msgpack:",inline"`
	Nodes       []string `msgpack:"nodes" json:"nodes"`
}

// ZoneFate is what would become of one queue if a zone failed. Master is empty if the queue would be down or Deleted. The other fields are as in
// Successor.
type ZoneFate struct {
	Zone       string `msgpack:"zone" json:"zone"`
	Master     string `msgpack:"master" json:"master"`
	Loss       bool   `msgpack:"loss" json:"loss"`
	Returns    bool   `msgpack:"returns,omitempty" json:"returns,omitempty"`
	Deleted    bool   `msgpack:"deleted" json:"deleted"`
	Refuse     bool   `msgpack:"refuse" json:"refuse"`
	NoMajority bool   `msgpack:"no_majority" json:"no_majority"`
}
