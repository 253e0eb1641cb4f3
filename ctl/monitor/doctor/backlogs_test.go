package doctor

import (
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/metadata/state"
)

func withTenants() *examination {
	e := &examination{Facts: Facts{Figures: map[uint64]info.Figures{
		1: {Messages: 1, Footprint: 900_000}, 2: {Messages: 1, Footprint: 134 << 20}, 3: {Messages: 1, Footprint: 1 << 30},
	}}}
	here := []state.Member{{Node: "a"}}
	e.Outlook.Queues = []*state.Queue{
		{ID: 1, Vhost: "/", Name: "innocent", Members: here}, {ID: 2, Vhost: "tenant", Name: "culprit", Members: here},
		{ID: 3, Vhost: "/", Name: "elsewhere"},
	}
	return e
}

func blamesTheCulprit(t *testing.T, e *examination, severity string) {
	t.Helper()
	if f := e.found; len(f) != 1 || f[0].Severity != severity || !strings.Contains(f[0].Command, "-p tenant") ||
		!strings.HasSuffix(f[0].Cause, "most is in 'culprit' in vhost 'tenant' (134.0 MiB).") {
		t.Errorf("the findings are %+v", f)
	}
}

func TestAlarmNamesTheLargestQueueOfItsNode(t *testing.T) {
	e := withTenants()
	e.Cluster.Nodes = []info.Node{{Name: "a"}}
	e.Reports = map[string]admin.NodeReport{"a": {Status: admin.NodeStatus{AlarmResources: []string{"disk"}}}}
	e.checkAlarms()
	blamesTheCulprit(t, e, admin.SeverityCritical)
}

func TestQuotaWarnsBeforeItBlocks(t *testing.T) {
	for blocked, severity := range map[bool]string{false: admin.SeverityWarning, true: admin.SeverityCritical} {
		e := withTenants()
		e.Limited, e.VHosts = true, []string{"/", "tenant"}
		e.Quotas = map[string]info.Quota{"/": {}, "hidden": {Near: true}, "tenant": {Near: true, Blocked: blocked}}
		e.checkQuotas()
		blamesTheCulprit(t, e, severity)
	}
}

func TestQuotaAdvisesRetentionOnlyForAStream(t *testing.T) {
	for _, stream := range []bool{false, true} {
		e := withTenants()
		if stream {
			e.Outlook.Queues[1].Type = state.Stream
		}
		e.Quotas = map[string]info.Quota{"tenant": {Near: true}}
		e.checkQuotas()
		if cure := e.found[0].Remedy; strings.Contains(cure, "max-length-bytes") != stream {
			t.Errorf("stream: %v, and the cure is %q", stream, cure)
		}
	}
}
