//go:build ci

package integration

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

func TestBackupFromDataOutlivesDamagedMetadata(t *testing.T) {
	t.Parallel()
	p, c, fresh := &backupPage{t: t, root: t.TempDir()}, cluster.Start(t, 1), cluster.Start(t, 1)
	c.Ctl(1, "set_policy", "earlier", "^", `{"max-length":1000}`)
	harness.DeclareQueue(t, c, 1, "orders")
	publishOrders(t, c, 1, 0, 50)
	awaitDigests(t, c, 1)
	c.Kill(1)
	for name, tc := range map[string]struct {
		was, now          string
		created, restored int
		vhost             string
	}{
		"bit":         {"orders", "orderr", 0, 0, "/"},
		"policy":      {"max-length", "MAX-LENGTH", 69, 65, "/"},
		"node":        {c.Name(1), strings.ToUpper(c.Name(1)), 69, 65, "rescued"},
		"declaration": {"orders", "ORDERS", 69, 65, "rescued"},
		"everything":  {"e", "", 69, 65, "rescued"},
	} {
		data := filepath.Join(p.root, name)
		err := os.CopyFS(data, os.DirFS(c.DataDir(1)))
		for _, file := range []string{data + "/raft/raft.db", data + "/raft/recent"} {
			log, errOfLog := os.ReadFile(file)
			log = bytes.ReplaceAll(log, []byte(tc.was), []byte(tc.now))
			if err := errors.Join(err, errOfLog, os.WriteFile(file, log, 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		p.says(p.shell(c, "warren backup create /backup/of-"+name+" --from-data /mnt/"+name, tc.created), "are damaged", ": 50 messages in 1 queues")
		p.says(p.shell(fresh, "warren backup restore -n rabbit@host1 /backup/of-"+name, tc.restored), `in vhost "`+tc.vhost+`": 50 messages`)
		fresh.Ctl(1, "delete_vhost", tc.vhost)
	}
}
