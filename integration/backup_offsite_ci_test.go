//go:build ci

package integration

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"filippo.io/age"

	"warren/integration/cluster"
	"warren/integration/harness"
	"warren/metadata/base/must"
)

// useStore gives the page's commands an object store, and the files with the keys that they name.
func (p *backupPage) useStore(endpoint string) {
	key := must.Value(age.GenerateHybridIdentity())(p.t)
	must.Succeed(p.t, os.WriteFile(filepath.Join(p.root, "key.txt"), []byte(key.String()+"\n"), 0o600),
		os.WriteFile(filepath.Join(p.root, "recipients.txt"), []byte(key.Recipient().String()+"\n"), 0o600))
	p.env = harness.StoreVariables(endpoint)
}

// script returns the commands below a heading as one script.
func (p *backupPage) script(heading string) string {
	defer delete(p.blocks, heading)
	return strings.Join(p.blocks[heading], "\n")
}

// shellWith is shell with one changed variable.
func (p *backupPage) shellWith(variable string, c *cluster.Cluster, line string, status int) string {
	p.t.Helper()
	defer func(env []string) { p.env = env }(p.env)
	p.env = append(p.env, variable)
	return p.shell(c, line, status)
}

func uploadedBytes(t *testing.T, out string) float64 {
	m := regexp.MustCompile(`uploaded ([\d.]+) ([kM])B`).FindStringSubmatch(out)
	if m == nil {
		t.Fatalf("nothing was uploaded:\n%s", out)
	}
	return must.Value(strconv.ParseFloat(m[1], 64))(t) * map[string]float64{"k": 1e3, "M": 1e6}[m[2]]
}

func bytesIn(t *testing.T, dir string) (sum float64) {
	for _, file := range must.Value(os.ReadDir(dir))(t) {
		sum += float64(must.Value(file.Info())(t).Size())
	}
	return sum
}

// The store is SeaweedFS, which checks signatures and sums.
func TestBackupsOutlastTheirHost(t *testing.T) {
	t.Parallel()
	const backlog, backlogBytes = 5000, 5000 * 1024
	p, old := readBackupPage(t), cluster.Start(t, 3)
	p.useStore(harness.StartObjectStore(t, "backups"))
	nightly := p.script("Back up every night")
	old.Ctl(1, "set_policy", "ha", "^(orders|backlog)$", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
	harness.DeclareQueue(t, old, 1, "orders")
	harness.DeclareQueue(t, old, 1, "backlog")
	must.Succeed(t, harness.FillFast(t.Context(), old.URI(1), "backlog", backlogBytes/backlog, backlog))
	publisher := harness.NewPublisher("shop")
	go publisher.Run(old.URI(2), "orders", 1<<30) // ends with the cluster
	confirmedSoFar := func(more int) (confirmed map[int]bool) {
		goal := -1
		publisher.Wait(t, harness.Hang, "more orders are confirmed", func(p *harness.Publisher) bool {
			if goal < 0 {
				goal = len(p.Confirmed) + more
			}
			if len(p.Confirmed) >= goal {
				confirmed = maps.Clone(p.Confirmed)
			}
			return confirmed != nil
		})
		if confirmed == nil {
			t.Fatalf("the publisher has ended: %v", publisher.Err)
		}
		return confirmed
	}

	confirmedSoFar(100)
	p.says(p.shellWith("AWS_SECRET_ACCESS_KEY=wrong", old, nightly, 74), "but not in the bucket", "the secret key is wrong", "Kept 1 backups")
	if at := lastBackupMetric(t, old, 1); at.Unix() != 0 {
		t.Errorf("a backup that was not uploaded counts as a success at %v", at)
	}
	p.says(p.shellWith("AWS_ACCESS_KEY_ID=wrong", old, "warren backup list s3://backups/warren", 74), "does not know the access key")
	p.says(p.shell(old, "warren backup push /backup/warren s3://absent/warren", 74), `has no bucket "absent"`)

	first := uploadedBytes(t, p.shell(old, nightly, 0))
	if at := lastBackupMetric(t, old, 1); at.Unix() == 0 {
		t.Error("an uploaded backup does not count as a success")
	}
	confirmed := confirmedSoFar(100)
	data := filepath.Join(p.root, "warren", "data")
	before := bytesIn(t, data)
	second := uploadedBytes(t, p.shell(old, nightly, 0))
	added := bytesIn(t, data) - before // grows with the time between the backups, because the publisher goes on
	if first < backlogBytes || second > added+backlogBytes/2 {
		t.Errorf("the first push has uploaded %.0f bytes, and the second %.0f for %.0f new ones", first, second, added)
	}

	harness.DeclareQueue(t, old, 3, "unmirrored")
	old.StopNode(3)
	p.says(p.shell(old, nightly, 69), "is partial", "s3://backups/warren has 4 backups", "Kept 4 backups")
	old.Kill(1)
	old.Kill(2)
	must.Succeed(t, os.RemoveAll(filepath.Join(p.root, "warren")))

	fresh := cluster.Start(t, 1)
	out := p.run(fresh, "Get the backups from the bucket")
	p.says(out, "\tpartial\t", "No damage in 4 backups", "has 4 backups of the bucket")
	complete := regexp.MustCompile(`(?m)^(\w+)\t\S+\tcomplete\t`).FindAllStringSubmatch(out, -1)
	fileSums(t, filepath.Join(p.root, "pulled"), true)
	p.says(p.shell(fresh, "warren backup restore -n rabbit@new1 /backup/pulled --id "+complete[len(complete)-1][1], 0),
		`queue "backlog" in vhost "/": 5000 messages`)
	harness.DrainAll(t, fresh, 1, "orders", map[string]map[int]bool{"shop": confirmed})
}
