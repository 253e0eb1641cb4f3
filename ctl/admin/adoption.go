package admin

import "warren/dataplane/info"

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
}

// AdoptionQuery selects a virtual host, or with "" all. Census: both clusters are asked for their figures.
type AdoptionQuery struct {
	VHost  string `msgpack:"vhost"`
	Census bool   `msgpack:"census"`
}

// AdoptionVersion names a version of a virtual host's record.
type AdoptionVersion struct {
	VHost   string `msgpack:"vhost"`
	Version uint64 `msgpack:"version"`
}

// NodeAdoption says whether all of a node's clients follow that version, and how the node fares if it moves the messages.
type NodeAdoption struct {
	Obeys   bool   `msgpack:"obeys"`
	Moved   uint64 `msgpack:"moved"`
	Problem string `msgpack:"problem"`
}
