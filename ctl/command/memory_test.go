package command

import (
	"strings"
	"testing"

	"warren/ctl/admin"
)

func TestPoolsNameWhoWaits(t *testing.T) {
	plan := &admin.MemoryPlan{Spooled: 7, Pools: []admin.MemoryPool{
		{Name: "large_deliveries", Used: 30, Limit: 20, Waiting: 2, Waiters: []string{"queue 'a\x1b'"}},
	}}
	text := poolText(plan, "bytes")
	for _, want := range []string{`large_deliveries: 30 bytes of 20 bytes, 2 waiting: ["queue 'a\x1b'"]`, "slow clients: 7 bytes"} {
		if !strings.Contains(text, want) {
			t.Errorf("%q lacks %q", text, want)
		}
	}
	if poolText(nil, "bytes") != "" {
		t.Error("a node of an older version has pools")
	}
}

func TestMemoryBreakdownCountsPoolsOnce(t *testing.T) {
	s := newSession(t)
	s.node.status.MemoryTotal = 100
	s.node.status.MemoryBreakdown = []admin.MemoryShare{{Name: "heap_in_use", Bytes: 100}}
	for plan, pools := range map[*admin.MemoryPlan]string{
		nil: "",
		{Pools: []admin.MemoryPool{{Name: "queues", Used: 30, Limit: 50}}}: `,"pools":{"queues":` +
			`{"bytes":30,"limit":50,"percentage":30,"waiters":[],"waiting":0}}`,
	} {
		s.node.status.MemoryPlan = plan
		s.run("rabbitmq-diagnostics", "memory_breakdown", "--formatter", "json").
			want(t, exitOK, `{"heap_in_use":{"bytes":100,"percentage":100`+pools+"}}\n", "")
		for _, forScripts := range []string{"-q", "-s"} {
			s.run("rabbitmq-diagnostics", "memory_breakdown", forScripts).want(t, exitOK, "heap_in_use: 0.0 gb (100.0%)\n", "")
		}
	}
}
