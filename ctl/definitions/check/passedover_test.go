package check

import (
	"strings"
	"testing"
)

func TestOnlyWhatAFileChangesIsReportedAsPassedOver(t *testing.T) {
	const (
		limit      = `"policies":[{"vhost":"/","name":"limit","pattern":"^(there|jobs)$","definition":{"delivery-limit":3}}]`
		matching   = `"queues":[{"vhost":"/","name":"jobs","durable":true}]`
		unaffected = `"queues":[{"vhost":"/","name":"mail","durable":true}]`
	)
	s := cluster(t)
	for _, step := range []struct{ section, want string }{
		{limit, "passed over for queue 'there'"}, {unaffected, ""}, {matching, "passed over for queue 'jobs'"},
	} {
		r := file(t, s, "{"+step.section+"}", Options{})
		report := strings.Join(printed(&r.Report), "\n")
		if !strings.Contains(report, step.want) || (step.want == "" && report != "") {
			t.Errorf("the report on %s is %q, want %q", step.section, report, step.want)
		}
		for _, cmd := range r.Commands {
			apply(t, s, cmd)
		}
	}
}
