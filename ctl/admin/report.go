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
	ReportStatus       ReportSection = "status"
	ReportKnowledge    ReportSection = "knowledge"
	ReportListeners    ReportSection = "listeners" // that are open
	ReportRefusals     ReportSection = "refusals"
	ReportProtocols    ReportSection = "protocols" // that are configured, in service or not
	ReportPorts        ReportSection = "ports"
	ReportLogins       ReportSection = "login_services"
	ReportDisk         ReportSection = "disk"      // makes a small synced write
	ReportNewLinks     ReportSection = "new_links" // connects to each member that the node hears
	ReportRestart      ReportSection = "restart"   // rehearses the next start
	ReportTLS          ReportSection = "tls"       // the faults of the files in use, and a brief rehearsal
	ReportCertificates ReportSection = "certificates"
	ReportRevocation   ReportSection = "revocation_lists"
	ReportShovels      ReportSection = "shovels"
	ReportFederation   ReportSection = "federation_links"
	ReportVitals       ReportSection = "vitals"
	ReportQuarantine   ReportSection = "quarantine"
)

// NodeReport is what a node says of itself. A field counts only if its section is Fine.
type NodeReport struct {
	Sections map[ReportSection]Outcome `msgpack:"sections"` // those that were asked for

	Status        NodeStatus            `msgpack:"status"`
	Knowledge     Knowledge             `msgpack:"knowledge"`
	Listeners     []info.Listener       `msgpack:"listeners"`
	Refusals      []Refusal             `msgpack:"refusals"`
	Protocols     []string              `msgpack:"protocols"`
	Prospects     []Prospect            `msgpack:"ports"`
	LoginFaults   []LoginFault          `msgpack:"login_services"`
	DiskFault     string                `msgpack:"disk"`
	LinkFaults    []LinkFault           `msgpack:"new_links"`
	RestartFaults []TLSFault            `msgpack:"restart"`
	TLSFaults     []TLSFault            `msgpack:"tls"`
	Certificates  []Certificate         `msgpack:"certificates"`
	Lists         []RevocationList      `msgpack:"revocation_lists"`
	Shovels       []info.Shovel         `msgpack:"shovels"`
	Links         []info.FederationLink `msgpack:"federation_links"`
	Vitals        vitals.Readings       `msgpack:"vitals"`
	Quarantine    []AsideSet            `msgpack:"quarantine"` // what queues went on without after an outage, and deleted queues
}

// Outcome is how the probe of a section has ended.
type Outcome struct {
	State  string `msgpack:"state"`
	Reason string `msgpack:"reason,omitempty"`
	// Unsupported: it is unknown because the node's release has no such probe.
	Unsupported bool `msgpack:"unsupported,omitempty"`
}

// States of an Outcome.
const (
	OutcomeUnknown = ""       // there is no answer
	OutcomeFine    = "fine"   // the probe has a result, which may name faults
	OutcomeFailed  = "failed" // the probe has met an error
)

// Fine says whether a section has a result.
func (r NodeReport) Fine(s ReportSection) bool { return r.Sections[s].State == OutcomeFine }

// Missing are the sections without a result, of those that were asked for and that the node's release has.
func (r NodeReport) Missing() (missing []ReportSection) {
	for s, outcome := range r.Sections {
		if outcome.State != OutcomeFine && !outcome.Unsupported {
			missing = append(missing, s)
		}
	}
	slices.Sort(missing)
	return missing
}
