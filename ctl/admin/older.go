package admin

// Unsupported says whether a request has failed because the node's release does not know it.
func Unsupported(err error) bool { return CodeOf(err) == CodeUnsupported }

// Release 0.3 asks for these sections of a NodeReport one by one.
const (
	DiskFault       Query[None, Fault]         = "disk_fault"
	TryLinks        List[None, LinkFault]      = "try_links"
	Protocols       List[None, string]         = "protocols"
	TLSFaults       List[None, TLSFault]       = "tls_faults"
	RevocationLists List[None, RevocationList] = "revocation_lists"
)

// Fault is what has gone wrong; its Text is empty if nothing has.
type Fault struct {
	Text string `msgpack:"text"`
}
