package doctor

import (
	"strings"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info/vitals"
	"warren/metadata/policy"
)

func TestOnlyMissingNodesAreToBeStarted(t *testing.T) {
	all, err := policy.Parse(`{"ha-mode":"all"}`, false)
	if err != nil {
		t.Fatal(err)
	}
	slow := healthy()
	slow.Outlook.Queues[0].Members[2].Synchronised = false
	for want, facts := range map[string]Facts{"All nodes run.": slow, "Start the missing nodes.": without(2)} {
		facts.Outlook.Queues[0].Effective = all
		cure := ""
		for _, f := range Examine(facts).Findings {
			if f.Kind == "queues_short_of_copies" {
				cure = f.Remedy
			}
		}
		if !strings.HasPrefix(cure, want) {
			t.Errorf("the cure is %q, want %q", cure, want)
		}
	}
}

func TestMastersAreToLeaveASlowDiskIfAnotherIsQuick(t *testing.T) {
	slow := vitals.Reading{Took: time.Second, Periods: 100}
	for nodes, moves := range map[string]bool{"b": true, "a b c": false} {
		f := healthy()
		for node := range strings.FieldsSeq(nodes) {
			r := f.Reports[node]
			r.Sections = map[admin.ReportSection]admin.Outcome{admin.ReportVitals: {State: admin.OutcomeCompleted}}
			r.Vitals.Disk, r.Vitals.DiskLatency = slow, slow
			f.Reports[node] = r
		}
		if found := Examine(f).Findings[0]; found.Kind != "disk_slow" || strings.Contains(found.Remedy, "rabbitmq-upgrade -n b drain") != moves {
			t.Errorf("with slow disks on %s, the finding is %+v", nodes, found)
		}
	}
}
