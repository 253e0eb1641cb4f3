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
	if poolText(nil, "bytes") != "" || poolPairs(nil, nil) != nil {
		t.Error("a node of an older version has pools")
	}
}
