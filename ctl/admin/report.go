package admin

import (
	"slices"

	"warren/dataplane/base/info"
	"warren/dataplane/base/info/vitals"
)

// Report has a node examine itself. The sections run concurrently, each with its own timeout, so that a disk that
// hangs hides nothing else.
const Report Query[ReportQuery, NodeReport] = "node_report"

// ReportQuery chooses the sections of a report.
type ReportQuery struct {
	Sections []ReportSection `msgpack:"sections"`
}

// ReportSection names one field of a NodeReport.
type ReportSection string

// The sections, in the order of the fields.
const (
	ReportStatus              ReportSection = "status"
	ReportVisibility          ReportSection = "knowledge"
	ReportListeners           ReportSection = "listeners" // the listeners that are open
	ReportRefusals            ReportSection = "refusals"  // why the node turns clients away
	ReportProtocols           ReportSection = "protocols" // the configured protocols, in service or not
	ReportPorts               ReportSection = "ports"     // whether a new client would be served at each port
	ReportLogins              ReportSection = "login_services"
	ReportDisk                ReportSection = "disk"      // makes a small synced write
	ReportNewLinks            ReportSection = "new_links" // connects to each member that the node can hear
	ReportRestart             ReportSection = "restart"   // rehearses the next start
	ReportTLS                 ReportSection = "tls"       // checks the TLS files in use, and briefly rehearses their use
	ReportCertificates        ReportSection = "certificates"
	ReportRevocation          ReportSection = "revocation_lists"
	ReportShovels             ReportSection = "shovels"
	ReportFederation          ReportSection = "federation_links"
	ReportVitals              ReportSection = "vitals"
	ReportQuarantine          ReportSection = "quarantine"
	ReportRefusedDeclarations ReportSection = "refused_declarations" // clients whose declarations of a queue are refused repeatedly
	ReportFormerDeclarers     ReportSection = "former_declarations"  // looks at every declaration of every connection
)

// NodeReport is the result of a node's self-examination. A field is valid only if HasResult is true for its section.
type NodeReport struct {
	Sections map[ReportSection]Outcome `msgpack:"sections"` // the outcomes of the sections that were asked for

	Status        NodeStatus                `msgpack:"status"`
	Knowledge     ClusterVisibility         `msgpack:"knowledge"`
	Listeners     []info.Listener           `msgpack:"listeners"`
	Refusals      []Refusal                 `msgpack:"refusals"`
	Protocols     []string                  `msgpack:"protocols"`
	Prospects     []PortReadiness           `msgpack:"ports"`
	LoginFaults   []LoginFault              `msgpack:"login_services"`
	DiskFault     string                    `msgpack:"disk"`
	LinkFaults    []LinkFault               `msgpack:"new_links"`
	RestartFaults []TLSFault                `msgpack:"restart"`
	TLSFaults     []TLSFault                `msgpack:"tls"`
	Certificates  []Certificate             `msgpack:"certificates"`
	Lists         []RevocationList          `msgpack:"revocation_lists"`
	Shovels       []info.Shovel             `msgpack:"shovels"`
	Links         []info.FederationLink     `msgpack:"federation_links"`
	Vitals        vitals.Readings           `msgpack:"vitals"`
	Quarantine    []QuarantineSet           `msgpack:"quarantine"` // messages set aside after an outage, or from deleted queues
	Refused       []info.RefusedDeclaration `msgpack:"refused_declarations"`
	Former        []info.FormerDeclarers    `msgpack:"former_declarations"` // connections that declared an altered queue in its former way
}

// Outcome is how the probe of a section has ended.
type Outcome struct {
	State  string `msgpack:"state"`
	Reason string `msgpack:"reason,omitempty"`
	// Unsupported means that the outcome is unknown because the node's release has no such probe.
	Unsupported bool `msgpack:"unsupported,omitempty"`
}

// States of an Outcome.
const (
	OutcomeUnknown   = ""       // there is no answer
	OutcomeCompleted = "fine"   // the probe has a result, which may name faults
	OutcomeFailed    = "failed" // the probe has met an error
)

// HasResult says whether a section has a result.
func (r NodeReport) HasResult(s ReportSection) bool { return r.Sections[s].State == OutcomeCompleted }

// Missing returns the requested sections that have no result, except those that the node's release does not support.
func (r NodeReport) Missing() (missing []ReportSection) {
	for s, outcome := range r.Sections {
		if outcome.State != OutcomeCompleted && !outcome.Unsupported {
			missing = append(missing, s)
		}
	}
	slices.Sort(missing)
	return missing
}
