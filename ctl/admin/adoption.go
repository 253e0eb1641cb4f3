package admin

import "warren/dataplane/base/info"

// Requests about virtual hosts that are taken over from another cluster. Each may be repeated. Error: CodeRefused, with what to do.
const (
	// StartAdoption imports the definitions and has clients passed through to the old cluster, unless something is refused.
	StartAdoption Query[AdoptionStart, AdoptionReport] = "start_adoption"
	// MoveAdoption has a virtual host begin to move, and does not wait for the end.
	MoveAdoption Query[AdoptionChange, ImportReport] = "move_adoption"
	// FinishAdoption ends all contact with the old cluster.
	FinishAdoption Action[AdoptionChange] = "finish_adoption"
	// ListAdoptions lists them by virtual host.
	ListAdoptions List[AdoptionQuery, info.Adoption] = "list_adoptions"
	// AdoptionAccount asks the mover of a virtual host for its account.
	AdoptionAccount Query[AdoptionQuery, NodeAdoption] = "adoption_account"
	// Unadopted finds what the old clusters have beside the adoptions. Of the change, only IgnoreClients counts.
	Unadopted Query[AdoptionChange, Remainder] = "adoption_remainder"
	// AdoptionsSeen lists them as one node sees them, without asking others. Only the mover has figures and a problem.
	AdoptionsSeen List[None, SeenAdoption] = "adoptions_seen"
	// AdoptionOfNode is what nodes ask each other.
	AdoptionOfNode Query[AdoptionVersion, NodeAdoption] = "adoption_of_node"
)

// AdoptionStart names the old cluster. VHost "" is all of its virtual hosts.
type AdoptionStart struct {
	URIs            []string          `msgpack:"uris"`
	Management      []string          `msgpack:"management"`
	VHost           string            `msgpack:"vhost"`
	DryRun          bool              `msgpack:"dry_run"`
	SkipUnsupported bool              `msgpack:"skip_unsupported"`
	MapNodes        map[string]string `msgpack:"map_nodes"`
}

// AdoptionReport is what the old cluster has, and what becomes of it.
type AdoptionReport struct {
	VHosts []info.Adoption `msgpack:"vhosts" json:"vhosts"`
	Import ImportReport    `msgpack:"import" json:"import"`
	Notes  []string        `msgpack:"notes" json:"notes"`
}

// AdoptionChange is a move, or the end. Force does it at once and without checks; IgnoreClients, although clients are left on the old cluster.
type AdoptionChange struct {
	VHost         string `msgpack:"vhost"`
	Back          bool   `msgpack:"back"`
	Force         bool   `msgpack:"force"`
	IgnoreClients bool   `msgpack:"ignore_clients"`
	// Accept names the risks that the operator takes.
	Accept []string `msgpack:"accept"`
	// Earlier, for CheckAdoptionMove, are the virtual hosts that will have moved by then.
	Earlier []string `msgpack:"earlier,omitempty"`
}

// AdoptionQuery selects a virtual host, or with "" all. Census: both clusters are asked for their figures.
type AdoptionQuery struct {
	VHost  string `msgpack:"vhost"`
	Census bool   `msgpack:"census"`
}

// Remainder is what no adoption covers. Faults name what would be lost with the old cluster, and Notes what may be.
type Remainder struct {
	Faults []string `msgpack:"faults"`
	Notes  []string `msgpack:"notes"`
}

// SeenAdoption is a row of AdoptionsSeen.
type SeenAdoption struct {
	Adoption info.Adoption `msgpack:"adoption"`
	// Refusing: the node cannot pass clients through to the old cluster.
	Refusing bool `msgpack:"refusing"`
	// Mover: the node is the one that moves the messages.
	Mover bool `msgpack:"mover"`
}

// AdoptionVersion names a version of a virtual host's record.
type AdoptionVersion struct {
	VHost   string `msgpack:"vhost"`
	Version uint64 `msgpack:"version"`
	// Account and Connections ask for those parts of the answer. Retry has the queues that were given up tried again.
	Account     bool `msgpack:"account"`
	Connections bool `msgpack:"connections"`
	Retry       bool `msgpack:"retry"`
	// RiskDeliveries extends Retry to queues in which a message is near its delivery limit.
	RiskDeliveries bool `msgpack:"risk_deliveries,omitempty"`
}

// NodeAdoption says whether all of a node's clients follow that version, and how the node fares if it moves the messages.
type NodeAdoption struct {
	Obeys   bool   `msgpack:"obeys"`
	Moved   uint64 `msgpack:"moved"`
	Problem string `msgpack:"problem"`
	Left    uint64 `msgpack:"left"`

	// Accounts is always true; 0.7.0 asks for it. Complete: under that version, every queue was found empty or was given up.
	Accounts bool                `msgpack:"accounts"`
	Complete bool                `msgpack:"complete"`
	Queues   []info.QueueAccount `msgpack:"queues"`
	// Risks name, by queue, the risk with which an operator gives up the messages that stay, or that the destination drops.
	Risks map[string]string `msgpack:"risks,omitempty"`
	// Notes say what else was done, and Faults what could not be.
	Notes  []string `msgpack:"notes"`
	Faults []string `msgpack:"faults"`

	// Connections are the local addresses of the node's connections to old clusters, with their value of amqp.ViaProperty.
	Connections map[string]string `msgpack:"connections"`
}

// CheckAdoptionMove fails with what MoveAdoption would be refused for, and changes nothing.
const CheckAdoptionMove Action[AdoptionChange] = "check_adoption_move"
