package admin

import "time"

// Requests of warren doctor.
const (
	// Examine lists what is wrong or risky in the cluster, worst first. It works without a majority.
	Examine Query[Scope, Diagnosis] = "examine"
	// ExamineQueues lists the findings about the given queues. Every queue that exists has a row, even without findings.
	ExamineQueues List[[]QueueName, QueueDiagnosis] = "examine_queues"
	// Certificates lists the certificates of this node's listeners.
	Certificates List[None, Certificate] = "certificates"
	// BundleFiles returns the files that a bug report needs from the named node: its status, configuration, log and profiles, without
	// secrets. The node that is asked forwards the request. Error: CodeUnreachable.
	BundleFiles List[ObjectName, BundleFile] = "bundle_files"
)

// Scope says what an examination covers. If Limited, the user may see only the nodes and the queues of VHosts.
type Scope struct {
	Limited bool     `msgpack:"limited"`
	VHosts  []string `msgpack:"vhosts"`
	// Production adds the items of the checklist for production.
	Production bool `msgpack:"production,omitempty"`
}

// Diagnosis is what one node has found. It is Healthy if no finding is worse than a note.
type Diagnosis struct {
	Node     string    `msgpack:"node" json:"node"`
	Cluster  string    `msgpack:"cluster" json:"cluster_name"`
	Healthy  bool      `msgpack:"healthy" json:"healthy"`
	Findings []Finding `msgpack:"findings" json:"findings"`
	// Production is true if the checklist for production was checked too.
	Production bool `msgpack:"production,omitempty" json:"production,omitempty"`
}

// QueueDiagnosis has the findings about one queue, worst first.
type QueueDiagnosis struct {
	Queue    QueueName      `msgpack:"queue"`
	Findings []QueueFinding `msgpack:"findings"`
}

// QueueFinding is a Finding as it is shown for one of its queues. Label is a few words for a list, and Detail is the queue's
// Subject.Detail.
type QueueFinding struct {
	Kind     string `msgpack:"kind" json:"kind"`
	Severity string `msgpack:"severity" json:"severity"`
	Mark     string `msgpack:"mark" json:"mark"`
	Label    string `msgpack:"label" json:"label"`
	Detail   string `msgpack:"detail" json:"detail"`
}

// Marks say how the console colours a finding. Unlike severities, they have no part in the doctor's exit status.
const (
	MarkBroken    = "bad"  // red: something does not work
	MarkAttention = "warn" // amber: it works, and somebody should look
	MarkNeutral   = "off"  // grey: a fact that may well be intended
)

// Severities of findings.
const (
	SeverityCritical = "critical" // clients suffer now, or messages were lost
	SeverityWarning  = "warning"  // one more fault, or just time, will make clients suffer
	SeverityNote     = "note"     // a risk that may be deliberate
)

// Finding is one thing that is wrong or risky. Kind is a name for programs, and the heading in the manual.
type Finding struct {
	Kind     string `msgpack:"kind" json:"kind"`
	Severity string `msgpack:"severity" json:"severity"`
	Mark     string `msgpack:"mark,omitempty" json:"mark"`
	Summary  string `msgpack:"summary" json:"summary"` // without a full stop
	Cause    string `msgpack:"cause" json:"cause"`
	Remedy   string `msgpack:"cure" json:"cure"`
	Command  string `msgpack:"command" json:"command"`     // a line for the shell
	Node     string `msgpack:"node" json:"node,omitempty"` // the node that the finding is about
	// Count is how many queues, shovels or links the finding is about. Subjects are the first few of them.
	Count    int       `msgpack:"count" json:"count,omitempty"`
	Subjects []Subject `msgpack:"subjects" json:"subjects,omitempty"`
	// CausedBy is the kind of another finding whose remedy also fixes this one. This finding is shown under the first finding of that kind
	// that has no CausedBy itself.
	CausedBy string `msgpack:"follows,omitempty" json:"follows,omitempty"`
}

// Subject is something in a virtual host that a finding is about.
type Subject struct {
	VHost  string `msgpack:"vhost" json:"vhost"`
	Name   string `msgpack:"name" json:"name"`
	Detail string `msgpack:"detail" json:"detail,omitempty"`
}

// RevocationList describes a list of revoked certificates. With a Fault, it describes a file that should hold such a list.
type RevocationList struct {
	File   string    `msgpack:"file"`
	Issuer string    `msgpack:"issuer"`
	From   time.Time `msgpack:"from"`
	Until  time.Time `msgpack:"until"` // zero: for ever
	Fault  string    `msgpack:"fault"`
	// Needed is true if a listener refuses the authority's clients without a current list, and does not download one.
	Needed bool `msgpack:"needed"`
}

// TLSFault is a problem with a node's TLS files.
type TLSFault struct {
	Kind string `msgpack:"kind"`
	Text string `msgpack:"text"`
	// All, for TLSMissingCRL, means that no authority of the listener has a revocation list.
	All bool `msgpack:"all,omitempty"`
}

// Kinds of TLSFault. The comment of each says what its Text holds.
const (
	TLSStopsStart        = "stops_start" // the error of the next start
	TLSRejectedByPeers   = "distrusted"  // why other nodes would refuse this one after its next start
	TLSRejectsClients    = "unserving"   // why it would turn all clients away after its next start
	TLSUnchecked         = "unchecked"   // not a fault: the peers that did not say whether they would admit the node
	TLSCheckPending      = "untried"     // not a fault: the definitions for the next start are still being checked
	TLSMissingCRL        = "unlisted"    // an authority whose clients are refused for want of a revocation list
	TLSUnusableTrustFile = "left_out"    // a file of the trust store that cannot be used
)

// BundleFile is one file of a node for a bug report.
type BundleFile struct {
	Name    string `msgpack:"name"`
	Content []byte `msgpack:"content"`
}
