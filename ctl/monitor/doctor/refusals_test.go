package doctor

import (
	"strings"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/metadata/state"
)

func TestFindingsOfPortsFilesAndLimits(t *testing.T) {
	port := func(p admin.PortReadiness) func(*Facts) {
		return reporting(func(r *admin.NodeReport) { r.Prospects = []admin.PortReadiness{p} })
	}
	files := func(fault admin.TLSFault, checkCertificates ...admin.Certificate) func(*Facts) {
		return reporting(func(r *admin.NodeReport) { r.TLSFaults, r.Certificates = []admin.TLSFault{fault}, checkCertificates })
	}
	full, missing := admin.Refusal{Kind: admin.RefusalPortFull, Text: "full"}, admin.Refusal{Kind: admin.RefusalDefault, Text: "gone"}
	stops := admin.TLSFault{Kind: admin.TLSStopsStart, Text: "ca.pem is empty"}
	for i, tc := range []struct {
		change func(*Facts)
		want   string
	}{
		{port(admin.PortReadiness{}), ""},
		{port(admin.PortReadiness{Refusal: full}), "critical clients_refused"},
		{port(admin.PortReadiness{Refusal: missing, Partly: true}), "warning clients_refused"},
		{reporting(func(r *admin.NodeReport) {
			r.Prospects, r.Refusals = []admin.PortReadiness{{Refusal: full}}, []admin.Refusal{full}
		}),
			"critical clients_refused"},
		{files(stops), "warning next_start"},
		{files(stops, admin.Certificate{File: "ca.pem"}), "warning certificate"},
		{files(stops, admin.Certificate{File: "other.pem"}), "warning certificate, warning next_start"},
		{files(admin.TLSFault{Kind: admin.TLSUnchecked}), ""},
		{files(admin.TLSFault{Kind: admin.TLSCheckPending}), "note next_start"},
		{files(admin.TLSFault{Kind: admin.TLSMissingCRL}), "warning certificate"},
		{files(admin.TLSFault{Kind: admin.TLSMissingCRL, All: true}), "critical certificate"},
		{reporting(func(r *admin.NodeReport) {
			r.Certificates = []admin.Certificate{{NotAfter: now.Add(-time.Hour), Fault: "no key"}}
		}),
			"critical certificate, warning certificate"},
		{func(f *Facts) { f.QueueLimits = map[string]LimitUsage{"/": {Count: 1, Limit: 2}} }, ""},
		{func(f *Facts) { f.QueueLimits = map[string]LimitUsage{"/": {Count: 2, Limit: 2}} }, "critical queue_limit"},
		{reporting(func(r *admin.NodeReport) { r.Status.MemoryPlan = &admin.MemoryPlan{Spooled: 1} }), ""},
		{reporting(func(r *admin.NodeReport) { r.Status.MemoryPlan = &admin.MemoryPlan{SpoolFault: "full"} }), "warning deliveries_waiting"},
		{func(f *Facts) { f.NoUsers = true }, "critical no_users"},
	} {
		facts := healthy()
		tc.change(&facts)
		var found []string
		for _, f := range Examine(facts).Findings {
			found = append(found, f.Severity+" "+f.Kind)
		}
		if got := strings.Join(found, ", "); got != tc.want {
			t.Errorf("case %d: found %q, want %q", i, got, tc.want)
		}
	}
}

func TestVoterThatAnswersAndTakesNoPartIsNotCounted(t *testing.T) {
	f := healthy()
	f.Cluster.Nodes[2] = info.Node{Name: "c", Status: "paused", Voter: true}
	f.Outlook.Nodes[2].Status = state.NodeDown
	for _, found := range Examine(f).Findings {
		if found.Kind == "majority_endangered" && strings.HasPrefix(found.Cause, "2 of 3") {
			return
		}
	}
	t.Errorf("%+v", Examine(f).Findings)
}
