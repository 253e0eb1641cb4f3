package admin

import "warren/dataplane/base/info"

// Requests of warren adopt, which migrates virtual hosts from an old cluster (RabbitMQ) to Warren. The mover is the node that moves a
// virtual host's messages. Each request may be repeated. Error: CodeRefused, with advice.
const (
	// StartAdoption imports the definitions and has clients passed through to the old cluster, unless something is refused.
	StartAdoption Query[AdoptionStart, AdoptionReport] = "start_adoption"
	// MoveAdoption starts moving a virtual host to the other cluster, and does not wait for the end.
	MoveAdoption Query[AdoptionChange, ImportReport] = "move_adoption"
	// FinishAdoption ends all contact with the old cluster.
	FinishAdoption Action[AdoptionChange] = "finish_adoption"
	// ListAdoptions lists the adoptions, one for each virtual host.
	ListAdoptions List[AdoptionQuery, info.Adoption] = "list_adoptions"
	// AdoptionAccount asks the mover of a virtual host for its account: how many messages of each queue were found, moved and left.
	AdoptionAccount Query[AdoptionQuery, NodeAdoption] = "adoption_account"
	// FindUnadopted finds the virtual hosts and users of the old clusters that no adoption covers. Of its arguments, only IgnoreClients is
	// used.
	FindUnadopted Query[AdoptionChange, UnadoptedReport] = "adoption_remainder"
	// ListLocalAdoptions lists the adoptions as one node sees them, without asking others. Only the mover reports figures and a problem.
	ListLocalAdoptions List[None, LocalAdoptionStatus] = "adoptions_seen"
	// AdoptionOfNode asks one node for its state in an adoption. Only nodes send it.
	AdoptionOfNode Query[AdoptionVersion, NodeAdoption] = "adoption_of_node"
)

// AdoptionStart names the old cluster. VHost "" is all of its virtual hosts.
type AdoptionStart struct {
	URIs            []string          `msgpack:"uris"`       // the AMQP addresses of its nodes
	Management      []string          `msgpack:"management"` // the URLs of its HTTP API
	VHost           string            `msgpack:"vhost"`
	DryRun          bool              `msgpack:"dry_run"`
	SkipUnsupported bool              `msgpack:"skip_unsupported"` // leave out unsupported definitions
	MapNodes        map[string]string `msgpack:"map_nodes"`        // as for import_definitions
}

// AdoptionReport answers StartAdoption with the old cluster's virtual hosts, the outcome of the import, and warnings.
type AdoptionReport struct {
	VHosts []info.Adoption `msgpack:"vhosts" json:"vhosts"`
	Import ImportReport    `msgpack:"import" json:"import"`
	Notes  []string        `msgpack:"notes" json:"notes"`
}

// AdoptionChange asks to move a virtual host (with Back, to the old cluster) or to finish its adoption. Force does so at once and without
// checks. IgnoreClients does so although clients are left on the old cluster.
type AdoptionChange struct {
	VHost         string `msgpack:"vhost"`
	Back          bool   `msgpack:"back"`
	Force         bool   `msgpack:"force"`
	IgnoreClients bool   `msgpack:"ignore_clients"`
	// Accept names the risks that the operator takes.
	Accept []string `msgpack:"accept"`
	// Earlier, for CheckAdoptionMove, are the virtual hosts that will have moved before this one.
	Earlier []string `msgpack:"earlier,omitempty"`
}

// AdoptionQuery selects a virtual host, or all if VHost is empty. With Census, both clusters are asked to count their clients and messages.
type AdoptionQuery struct {
	VHost  string `msgpack:"vhost"`
	Census bool   `msgpack:"census"`
}

// UnadoptedReport lists what no adoption covers. Faults name what would be lost if the old cluster were switched off, and Notes what might be.
type UnadoptedReport struct {
	Faults []string `msgpack:"faults"`
	Notes  []string `msgpack:"notes"`
}

// LocalAdoptionStatus is a row of ListLocalAdoptions.
type LocalAdoptionStatus struct {
	Adoption info.Adoption `msgpack:"adoption"`
	// Refusing is true if the node cannot pass clients through to the old cluster.
	Refusing bool `msgpack:"refusing"`
	// Mover is true if this node moves the messages.
	Mover bool `msgpack:"mover"`
}

// AdoptionVersion is the argument of AdoptionOfNode. It names a version of the record that holds the state of a virtual host's adoption.
type AdoptionVersion struct {
	VHost   string `msgpack:"vhost"`
	Version uint64 `msgpack:"version"`
	// Account and Connections ask for those parts of the answer. Retry makes the mover retry the queues that it has given up.
	Account     bool `msgpack:"account"`
	Connections bool `msgpack:"connections"`
	Retry       bool `msgpack:"retry"`
	// RiskDeliveries extends Retry to queues in which a message is near its delivery limit.
	RiskDeliveries bool `msgpack:"risk_deliveries,omitempty"`
}

// NodeAdoption is a node's state in an adoption. Obeys says that the node has closed all client connections that the requested version does
// not allow. The figures are the node's progress, if it is the mover.
type NodeAdoption struct {
	Obeys   bool   `msgpack:"obeys"`
	Moved   uint64 `msgpack:"moved"`
	Problem string `msgpack:"problem"`
	Left    uint64 `msgpack:"left"`

	// Complete says that under the requested version every queue was found empty or was given up.
	Complete bool                   `msgpack:"complete"`
	Queues   []info.QueueMoveCounts `msgpack:"queues"`
	// Risks maps a queue to the risk that the operator must accept for its messages that stay behind, or that the destination drops.
	Risks map[string]string `msgpack:"risks,omitempty"`
	// Notes say what else was done, and Faults what could not be.
	Notes  []string `msgpack:"notes"`
	Faults []string `msgpack:"faults"`

	// Connections are the local addresses of the node's connections to old clusters, with their value of amqp.ViaProperty.
	Connections map[string]string `msgpack:"connections"`
}

// CheckAdoptionMove returns the error with which MoveAdoption would be refused, and changes nothing.
const CheckAdoptionMove Action[AdoptionChange] = "check_adoption_move"
