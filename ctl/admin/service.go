package admin

// Refusals lists the reasons why this node would not serve a new client now. The list is empty if it would. All health checks, gates and
// findings about serving clients rely on it.
const Refusals List[None, Refusal] = "refusals"

// InService says whether a load balancer should send clients to the node.
const InService Query[None, ServiceStatus] = "in_service"

// AwaitedCopies lists the queues whose copies the node has yet to get since its start. Once the list has been empty, it stays empty. Error:
// CodeUnavailable while the node is not up.
const AwaitedCopies List[None, QueueName] = "awaited_copies"

// AbsentPeers names the configured peers that do not run, if nothing else keeps an empty node from forming a new cluster.
const AbsentPeers Query[None, []string] = "absent_peers"

// ServiceStatus is the answer to InService.
type ServiceStatus struct {
	// Refusals are the node's reasons to turn clients away. A node with refusals is still in service if they are no worse than those of the
	// other nodes.
	Refusals  []Refusal `msgpack:"refusals"`
	InService bool      `msgpack:"in_service"`
}

// ProbeLogins makes the node try its login services now, and reports whether anybody could log in.
const ProbeLogins Query[None, bool] = "logins_proven"

// ListPortReadiness lists the ports of a node that is in service, and whether a new client would be served at each. Refusals is about the
// node as a whole, so it repeats the refusal of a port only if that leaves the node without a relevant port.
const ListPortReadiness List[None, PortReadiness] = "prospects"

// TryCredentials asks a running node whether it would accept another node with these credentials. It changes nothing.
const TryCredentials Query[NodeCredentials, CredentialsVerdict] = "try_credentials"

// NodeCredentials are what a node would show to the others after its next start.
type NodeCredentials struct {
	Chain        [][]byte `msgpack:"chain"` // DER; none without TLS between nodes
	CookieHashes []string `msgpack:"cookie_hashes"`
}

// CredentialsVerdict is a running node's verdict on NodeCredentials.
type CredentialsVerdict struct {
	Refusal string   `msgpack:"refusal"` // why the answering node refuses them, as a clause; "" if it accepts them
	Chain   [][]byte `msgpack:"chain"`   // the answering node's own, which the other node has to accept in turn
}

// PortReadiness says whether a new client would be served at a port.
type PortReadiness struct {
	Protocol string `msgpack:"protocol"`
	Port     uint16 `msgpack:"port"`
	AMQP     bool   `msgpack:"amqp,omitempty"`
	// Refusal has no Kind if nothing is in the way.
	Refusal Refusal `msgpack:"refusal"`
	// Partly means that clients which choose another virtual host are served despite Refusal.
	Partly bool `msgpack:"partly,omitempty"`
}

// Serves says whether some new clients are served at the port.
func (p PortReadiness) Serves() bool { return p.Refusal.Kind == "" || p.Partly }

// LoginFaults lists the services of auth_backends that the node cannot use.
const LoginFaults List[None, LoginFault] = "login_faults"

// LoginFault says why an external login service cannot be used.
type LoginFault struct {
	Service string `msgpack:"service"`
	Text    string `msgpack:"text"`
	// Refuses is false if the service's users can still log in, for example with an issuer's cached keys.
	Refuses bool `msgpack:"refuses,omitempty"`
}

// LinkFault is why no new connection to a node could be made.
type LinkFault struct {
	Node string `msgpack:"node"`
	Via  string `msgpack:"via,omitempty"` // the nodes through which the link is routed meanwhile
	Text string `msgpack:"text"`
}

// ShortOfDescriptors lists the nodes that have used up their file descriptors for clients. It asks the node in Name, or all nodes if Name
// is empty.
const ShortOfDescriptors List[ObjectName, DescriptorShortage] = "short_of_descriptors"

// DescriptorShortage names a node that is short of file descriptors, or one that was asked and did not answer.
type DescriptorShortage struct {
	Name   string `msgpack:"name"`
	Silent bool   `msgpack:"silent,omitempty"`
}

// Refusal is one reason for which a node turns clients away.
type Refusal struct {
	Kind string `msgpack:"kind"`
	// Text is a clause that refers to the node as "it". It reveals nothing that only a logged-in user may see.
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
	RefusalDisk        = "disk" // the node accepts clients, but stores nothing that they send
	RefusalAdoption    = "adoption"
	RefusalPortFull    = "port_full" // a protocol's own limit of connections
	RefusalDefault     = "default"   // a protocol's default virtual host or exchange does not exist
	// RefusalLoginService means that each entry of auth_backends needs a service that is down.
	RefusalLoginService = "login_service"
)

// IsFault reports whether the refusal is a fault: the node is meant to serve the new clients that it turns away. It keeps serving those
// that it has.
func (r Refusal) IsFault() bool {
	switch r.Kind {
	case RefusalState, RefusalSealed, RefusalNoListener, RefusalClosed:
		return false
	}
	return true
}
