package admin

// Refusals lists why a client that came to this node now would not be served; nothing if it would be. Every check, gate
// and finding about that goes by it.
const Refusals List[None, Refusal] = "refusals"

// InService says whether a load balancer should send clients to the node.
const InService Query[None, Service] = "in_service"

// AwaitedCopies lists the queues whose copies the node has yet to get since its start. Once the list has been empty, it
// stays so. Error: CodeUnavailable while the node is not up.
const AwaitedCopies List[None, QueueName] = "awaited_copies"

// AbsentPeers names the listed peers that do not run, if nothing else keeps an empty node from forming a new cluster.
const AbsentPeers Query[None, []string] = "absent_peers"

// Service is the answer to InService.
type Service struct {
	// Refusals are the node's. If it is in service, they are no worse than those of the other nodes.
	Refusals  []Refusal `msgpack:"refusals"`
	InService bool      `msgpack:"in_service"`
}

// LoginsProven has the node try its login services now, and says whether somebody could log in.
const LoginsProven Query[None, bool] = "logins_proven"

// Prospects lists the ports of a node that is in service, with what a client would meet at each. Refusals has their
// refusals only if they leave the node without a port that counts.
const Prospects List[None, Prospect] = "prospects"

// TryCredentials asks a running node whether it would let another one in. It changes nothing.
const TryCredentials Query[NodeCredentials, Admission] = "try_credentials"

// NodeCredentials are what a node would show to the others after its next start.
type NodeCredentials struct {
	Chain        [][]byte `msgpack:"chain"` // DER; none without TLS between nodes
	CookieHashes []string `msgpack:"cookie_hashes"`
}

// Admission is what a running node makes of NodeCredentials.
type Admission struct {
	Refusal string   `msgpack:"refusal"` // a clause about the node that answers; "" if it accepts them
	Chain   [][]byte `msgpack:"chain"`   // its own, which the other node has to accept in turn
}

// Prospect is what a client that came to a port now would meet.
type Prospect struct {
	Protocol string `msgpack:"protocol"`
	Port     uint16 `msgpack:"port"`
	AMQP     bool   `msgpack:"amqp,omitempty"`
	// Refusal has no Kind if nothing is in the way.
	Refusal Refusal `msgpack:"refusal"`
	// Partly: the clients that choose another virtual host are served.
	Partly bool `msgpack:"partly,omitempty"`
}

// Serves says whether some new clients are served at the port.
func (p Prospect) Serves() bool { return p.Refusal.Kind == "" || p.Partly }

// LoginFaults lists the services of auth_backends that the node cannot use.
const LoginFaults List[None, LoginFault] = "login_faults"

// LoginFault is why a service cannot be used.
type LoginFault struct {
	Service string `msgpack:"service"`
	Text    string `msgpack:"text"`
	// Refuses is false if its users still log in, as with the known keys of an issuer.
	Refuses bool `msgpack:"refuses,omitempty"`
}

// LinkFault is why no new connection to a node could be made.
type LinkFault struct {
	Node string `msgpack:"node"`
	Via  string `msgpack:"via,omitempty"` // the nodes that carry the link meanwhile
	Text string `msgpack:"text"`
}

// ShortOfDescriptors lists the nodes that have used up their file descriptors for clients. It asks the node that Name
// names, or for "" all that answer.
const ShortOfDescriptors List[Named, Shortage] = "short_of_descriptors"

// Shortage names a node that is short of file descriptors, or one that was asked and did not answer.
type Shortage struct {
	Name   string `msgpack:"name"`
	Silent bool   `msgpack:"silent,omitempty"`
}

// Refusal is one reason for which a node turns clients away.
type Refusal struct {
	Kind string `msgpack:"kind"`
	// Text is a clause about the node, "it". It names nothing that needs a login.
	Text string `msgpack:"text"`
	// VHost is set if only the clients of that virtual host are turned away.
	VHost string `msgpack:"vhost,omitempty"`
}

// Kinds of refusals.
const (
	RefusalState       = "state" // not running, a witness, or taken out of service
	RefusalSealed      = "sealed"
	RefusalNoListener  = "no_listener"
	RefusalClosed      = "closed" // the port takes no connection
	RefusalDescriptors = "descriptors"
	RefusalLogins      = "logins"
	RefusalConnections = "connections"
	RefusalMemory      = "memory"
	RefusalChannels    = "channels"
	RefusalCertificate = "certificate"
	RefusalDisk        = "disk" // it takes clients, but stores nothing that they send
	RefusalAdoption    = "adoption"
	RefusalPortFull    = "port_full" // a protocol's own limit of connections
	RefusalDefault     = "default"   // a protocol's default virtual host or exchange does not exist
	// RefusalLoginService: each entry of auth_backends needs a service that is down.
	RefusalLoginService = "login_service"
)

// Trouble says whether the node is meant to serve the clients that it turns away. It goes on serving those that it has.
func (r Refusal) Trouble() bool {
	switch r.Kind {
	case RefusalState, RefusalSealed, RefusalNoListener, RefusalClosed:
		return false
	}
	return true
}
