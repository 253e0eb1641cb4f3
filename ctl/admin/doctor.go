package admin

import "time"

// Requests of warren doctor.
const (
	// Examine lists what is wrong or risky in the cluster, worst first. It works without a majority.
	Examine Query[Scope, Diagnosis] = "examine"
	// ExamineQueues lists the findings that mark some queues. A queue without any has a row, too, unless it does not exist.
	ExamineQueues List[[]QueueName, QueueDiagnosis] = "examine_queues"
	// Certificates lists the certificates of this node's listeners.
	Certificates List[None, Certificate] = "certificates"
	// BundleFiles lists what a bug report needs of a node, which Name names: its status, configuration, log and profiles,
	// without secrets. The node asked passes the request on. Error: CodeUnreachable.
	BundleFiles List[Named, BundleFile] = "bundle_files"
)

// Scope is what somebody may see. If Limited, that is the nodes and the queues of VHosts.
type Scope struct {
	Limited bool     `msgpack:"limited"`
	VHosts  []string `msgpack:"vhosts"`
	// Production adds the items of the checklist for production. A node before 0.7.0 passes over it; see Diagnosis.
	Production bool `msgpack:"production,omitempty"`
}

// Diagnosis is what one node has found. It is Healthy if no finding is worse than a note.
type Diagnosis struct {
	Node     string    `msgpack:"node" json:"node"`
	Cluster  string    `msgpack:"cluster" json:"cluster_name"`
	Healthy  bool      `msgpack:"healthy" json:"healthy"`
	Findings []Finding `msgpack:"findings" json:"findings"`
	// Production: the checklist for production was checked, too.
	Production bool `msgpack:"production,omitempty" json:"production,omitempty"`
}

// QueueDiagnosis has the findings that mark a queue, worst first.
type QueueDiagnosis struct {
	Queue    QueueName      `msgpack:"queue"`
	Findings []QueueFinding `msgpack:"findings"`
}

// QueueFinding is a Finding as one of its queues shows it. Label is a few words for a list, and Detail is the Subject's.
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
	SeverityWarning  = "warning"  // one more fault, or time alone, makes them suffer
	SeverityNote     = "note"     // a risk that may have been chosen
)

// Finding is one thing that is wrong or risky. Kind is a name for programs, and the heading in the manual.
type Finding struct {
	Kind     string `msgpack:"kind" json:"kind"`
	Severity string `msgpack:"severity" json:"severity"`
	Mark     string `msgpack:"mark,omitempty" json:"mark"`
	Summary  string `msgpack:"summary" json:"summary"` // without a full stop
	Cause    string `msgpack:"cause" json:"cause"`
	Cure     string `msgpack:"cure" json:"cure"`
	Command  string `msgpack:"command" json:"command"`     // a line for the shell
	Node     string `msgpack:"node" json:"node,omitempty"` // that it is about
	// Count is how many queues, shovels or links it is about. Subjects are the first of them.
	Count    int       `msgpack:"count" json:"count,omitempty"`
	Subjects []Subject `msgpack:"subjects" json:"subjects,omitempty"`
	// Follows is the kind of the finding whose cure is all that this one needs. It is shown under the first of that kind
	// that follows none.
	Follows string `msgpack:"follows,omitempty" json:"follows,omitempty"`
}

// Subject is something in a virtual host that a finding is about.
type Subject struct {
	VHost  string `msgpack:"vhost" json:"vhost"`
	Name   string `msgpack:"name" json:"name"`
	Detail string `msgpack:"detail" json:"detail,omitempty"`
}

// RevocationList is a list of revoked certificates, or, with a Fault, a place that should have one.
type RevocationList struct {
	File   string    `msgpack:"file"`
	Issuer string    `msgpack:"issuer"`
	From   time.Time `msgpack:"from"`
	Until  time.Time `msgpack:"until"` // zero: for ever
	Fault  string    `msgpack:"fault"`
	// Needed: a listener refuses the authority's clients without a current list, and downloads none.
	Needed bool `msgpack:"needed"`
}

// TLSFault is something that is wrong with a node's files of TLS.
type TLSFault struct {
	Kind string `msgpack:"kind"`
	Text string `msgpack:"text"`
	// All is for TLSUnlisted: no authority of the listener has a list.
	All bool `msgpack:"all,omitempty"`
}

// Kinds of TLSFault, with what their Text is.
const (
	TLSStopsStart = "stops_start" // the error of the next start
	TLSDistrusted = "distrusted"  // why other nodes would refuse this one after its next start
	TLSUnserving  = "unserving"   // why it would turn all clients away after its next start
	TLSUnchecked  = "unchecked"   // no fault: which peers did not say whether they would let it in
	TLSUntried    = "untried"     // no fault: the definitions of its next start are still being tried
	TLSUnlisted   = "unlisted"    // an authority whose clients are refused for want of a revocation list
	TLSLeftOut    = "left_out"    // a file of the trust store that cannot be used
)

// BundleFile is one file of a node for a bug report.
type BundleFile struct {
	Name    string `msgpack:"name"`
	Content []byte `msgpack:"content"`
}
