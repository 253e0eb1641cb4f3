//go:build browser

package browser

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestConsoleZonesStreamsAndBackups has two nodes in one zone, and the third in another.
func TestConsoleZonesStreamsAndBackups(t *testing.T) {
	c := cluster.Prepare(t, 3)
	for i, zone := range []string{"east", "east", "west"} {
		c.Configure(i+1, "node_tags.zone = "+zone)
	}
	c.StartNodes(1, 2, 3)
	mustAPI(t, c, "PUT", "policies/%2F/ha", `{"pattern":"^orders","definition":{"ha-mode":"all"}}`)
	for _, queue := range []string{"orders", "sessions"} {
		mustAPI(t, c, "PUT", "queues/%2F/"+queue, fmt.Sprintf(`{"durable":true,"node":%q}`, c.Name(3)))
	}
	harness.AwaitCopiesAt(t, c, 1, "orders", "both mirrors are synchronised", harness.InSync(2))
	mustAPI(t, c, "PUT", "queues/%2F/events", `{"durable":true,"arguments":{"x-queue-type":"stream"}}`)
	publishMany(t, c, "events", 25)
	b := startBrowser(t, c.HTTPAddress(1)+"/")
	b.look("light", 1280)
	b.signIn("guest", "guest")
	b.sees("no backup yet")

	b.open("copies")
	b.click("What if west fails?")
	b.sees("If zone west fails", "1 queue would stop", "would go on elsewhere")
	b.click("What if east fails?")
	b.sees("The cluster would lose its majority")

	b.open("queues/%2F/events?tab=messages")
	b.sees("offsets 0–9", `"number": 1000`)
	b.click("Newer messages")
	b.sees("offsets 10–19")
	b.click("Go to offset")
	b.fill(map[string]string{"offset": "22"})
	b.submit("Read")
	b.sees("offsets 22–24", `"number": 1022`)
	b.click("Older messages")
	b.sees("offsets 12–21")

	if r := c.Tool("warren", 1, "backup", "create", filepath.Join(t.TempDir(), "backups")); r.Code != 0 {
		t.Fatalf("back up: %+v", r)
	}
	b.open("")
	b.sees("last backup")
	c.Ctl(1, "set_global_parameter", admin.LastBackupParameter, fmt.Sprintf(`{"time":%d}`, time.Now().Add(-72*time.Hour).Unix()))
	b.sees("The last complete backup is 3 d")
	b.clean("zones, a stream and backups")
	b.showsWell("zones", []string{"", "copies?zone=west", "copies?zone=east", "queues/%2F/events?tab=messages", "queues/%2F/events"})
}
