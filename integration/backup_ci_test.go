//go:build ci

package integration

import (
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/ctl/backup/offsite/offsitetest"
	"warren/integration/cluster"
	"warren/integration/harness"
)

// backupPage runs the blocks of commands of docs/operating/backup.md.
type backupPage struct {
	t      *testing.T
	root   string
	blocks map[string][]string // by heading; what has run is deleted
	env    []string            // further variables for the commands
}

func readBackupPage(t *testing.T) *backupPage { return readCommandsOf(t, "backup.md") }

func readCommandsOf(t *testing.T, page string) *backupPage {
	text, err := os.ReadFile("../docs/operating/" + page)
	if err != nil {
		t.Fatal(err)
	}
	p := &backupPage{t: t, root: t.TempDir(), blocks: map[string][]string{}}
	heading, in := "", false
	for line := range strings.SplitSeq(string(text), "\n") {
		switch {
		case strings.HasPrefix(line, "```"):
			in = !in
		case in:
			p.blocks[heading] = append(p.blocks[heading], line)
		case strings.HasPrefix(line, "#"):
			heading = strings.TrimLeft(line, "# ")
		}
	}
	return p
}

// shell runs a command with the names of the page against a cluster, and returns what it printed.
func (p *backupPage) shell(c *cluster.Cluster, line string, status int) string {
	p.t.Helper()
	here := strings.NewReplacer("rabbit@host1", c.Name(1), "rabbit@new1", c.Name(1), " /backup/", " "+p.root+"/", " /mnt/", " "+p.root+"/")
	programs := regexp.MustCompile(`(?m)^(warren|rabbitmq)`)
	cmd := c.Shell(programs.ReplaceAllString(here.Replace(strings.TrimSuffix(line, " &&")), "bin/$1"))
	cmd.Env = append(cmd.Env, p.env...)
	out, _ := cmd.CombinedOutput()
	if got := cmd.ProcessState.ExitCode(); got != status {
		p.t.Fatalf("%s: exit status %d, want %d\n%s", line, got, status, out)
	}
	return string(out)
}

func (p *backupPage) run(c *cluster.Cluster, heading string) (out string) {
	p.t.Helper()
	if len(p.blocks[heading]) == 0 {
		p.t.Fatalf("docs/operating/backup.md has no commands below %q", heading)
	}
	for _, line := range p.blocks[heading] {
		out += p.shell(c, line, 0)
	}
	delete(p.blocks, heading)
	return out
}

func (p *backupPage) says(out string, wanted ...string) {
	p.t.Helper()
	for _, want := range wanted {
		if !strings.Contains(out, want) {
			p.t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
}

func publishOrders(t *testing.T, c *cluster.Cluster, node, from, to int) {
	t.Helper()
	harness.OnChannel(t, c.URI(node), func(ch *amqp.Channel) error {
		err := ch.Confirm(false)
		for i := from; i < to && err == nil; i++ {
			var d *amqp.DeferredConfirmation
			d, err = ch.PublishWithDeferredConfirm("", "orders", true, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: fmt.Append(nil, i)})
			if err == nil && !d.Wait() {
				err = fmt.Errorf("message %d was nacked", i)
			}
		}
		return err
	})
}

// hasOrders checks that the queue holds the first n orders in their order, and leaves them there.
func hasOrders(t *testing.T, c *cluster.Cluster, n int) {
	t.Helper()
	harness.OnChannel(t, c.URI(1), func(ch *amqp.Channel) error {
		for i := 0; ; i++ {
			d, ok, err := ch.Get("orders", false)
			if err != nil || !ok && i == n {
				return err
			}
			if !ok || string(d.Body) != strconv.Itoa(i) {
				return fmt.Errorf("order %d of %d is %q (found: %t)", i, n, d.Body, ok)
			}
		}
	})
}

// fileSums returns the checksums of the files below a directory. With private, nobody but the owner may have access.
func fileSums(t *testing.T, dir string, private bool) map[string][32]byte {
	t.Helper()
	sums := map[string][32]byte{}
	err := filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && private && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has mode %v", path, info.Mode())
		}
		if err != nil || info.IsDir() {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		sum := sha256.New()
		_, err = io.Copy(sum, f)
		sums[path] = [32]byte(sum.Sum(nil))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return sums
}

func lastBackupMetric(t *testing.T, c *cluster.Cluster, node int) time.Time {
	t.Helper()
	r, err := http.Get(c.MetricsAddress(node) + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer r.Body.Close()
	text, _ := io.ReadAll(r.Body)
	m := regexp.MustCompile(`(?m)^warren_backup_last_success_timestamp_seconds (\S+)`).FindSubmatch(text)
	if m == nil {
		t.Fatalf("no metric of the last backup in %.200s…", text)
	}
	seconds, _ := strconv.ParseFloat(string(m[1]), 64)
	return time.Unix(int64(seconds), 0)
}

func TestBackupPageAsWritten(t *testing.T) {
	t.Parallel()
	p, old := readBackupPage(t), cluster.Start(t, 3)
	old.Ctl(1, "set_policy", "ha", "^", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
	old.Ctl(1, "add_user", "shop", "secret")
	harness.DeclareQueue(t, old, 1, "orders")
	harness.AwaitCopiesAt(t, old, 1, "orders", "both mirrors are synchronised", harness.InSync(2))
	publishOrders(t, old, 1, 0, 20)
	began := time.Now().Truncate(time.Second)
	store := httptest.NewServer(offsitetest.New(t))
	defer store.Close()
	p.useStore(store.URL)
	nightly := p.script("Back up every night")
	p.says(p.shell(old, nightly, 0), "is complete: 20 messages in 1 queues", "s3://backups/warren has 1 backups", "Kept 1 backups")
	p.says(p.run(old, "Get the backups from the bucket"), "\tcomplete\t", "No damage in 1 backups", "has 1 backups of the bucket")
	p.says(p.run(old, "Prove that a backup works"), "works: a temporary node took its 20 messages", "No damage in 1 backups")
	if at := lastBackupMetric(t, old, 2); at.Before(began) || at.After(time.Now()) {
		t.Errorf("the metric says that the last backup was at %v", at)
	}
	before := fileSums(t, filepath.Join(p.root, "warren"), true)
	publishOrders(t, old, 1, 20, 30)
	p.says(p.shell(old, "warren backup create -n rabbit@host1 /backup/warren", 0), "30 messages in 1 queues; copied 10 messages")
	after := fileSums(t, filepath.Join(p.root, "warren"), true)
	for path, sum := range before {
		if after[path] != sum {
			t.Errorf("the second backup has changed %s", path)
		}
	}

	p.says(p.shell(old, "warren backup restore -n rabbit@host1 /backup/warren", 69), `queue "orders" in vhost "/" has 30 messages`)
	old.Ctl(1, "purge_queue", "orders")
	p.says(p.run(old, "Restore one queue"), "Would restore 30 messages", "Restored 30 messages")
	hasOrders(t, old, 30)

	copyNodeByNode(t, old, p.root)
	for node := 1; node <= 3; node++ {
		old.Kill(node)
	}
	fresh := cluster.Start(t, 2)
	p.run(fresh, "Restore a lost cluster")
	if columns := harness.QueueColumns(fresh, 1, "orders", "synchronised_slave_pids"); len(columns) == 0 || len(harness.NodesOf(columns[len(columns)-1])) != 1 {
		t.Errorf("the restore has returned with the synchronised mirrors %q, want one", columns)
	}
	hasOrders(t, fresh, 30)
	fresh.Ctl(1, "authenticate_user", "shop", "secret")
	if at := lastBackupMetric(t, fresh, 1); at.Unix() != 0 {
		t.Errorf("the new cluster claims a backup at %v", at)
	}

	fresh.Ctl(1, "delete_queue", "orders")
	disks := fileSums(t, filepath.Join(p.root, "host3", "data"), false)
	p.says(p.run(fresh, "Save the messages of dead nodes"), "is complete: 120 messages")
	hasOrders(t, fresh, 120)
	if !maps.Equal(disks, fileSums(t, filepath.Join(p.root, "host3", "data"), false)) {
		t.Error("--from-data has changed a data directory")
	}
	cutJournal(t, filepath.Join(p.root, "host3", "data", "queues"))
	p.says(p.shell(fresh, "warren backup create /backup/cut --from-data "+filepath.Join(p.root, "host3", "data"), 69),
		"no digest says how long", "is partial")
	p.says(p.shell(fresh, "warren backup create /backup/live --from-data "+fresh.DataDir(1), 70), "its node is running")
	if len(p.blocks) > 0 {
		t.Errorf("these commands of docs/operating/backup.md were not run: %v", p.blocks)
	}
}

// cutJournal halves the newest journal file of a store, and removes the digests that would tell.
func cutJournal(t *testing.T, store string) {
	files, _ := filepath.Glob(filepath.Join(store, "journal", "*.journal"))
	if len(files) == 0 {
		t.Fatalf("%s has no journal", store)
	}
	newest := files[len(files)-1]
	info, err := os.Stat(newest)
	if err == nil {
		err = os.Truncate(newest, info.Size()/2)
	}
	if err == nil {
		err = os.RemoveAll(filepath.Join(store, "digests"))
	}
	if err != nil {
		t.Fatal(err)
	}
}

// copyNodeByNode stops, copies and starts each node in turn, with 30 more orders before each.
func copyNodeByNode(t *testing.T, c *cluster.Cluster, to string) {
	for node := 1; node <= 3; node++ {
		publishOrders(t, c, node, 30*node, 30*node+30)
		c.StopNode(node)
		if err := os.CopyFS(filepath.Join(to, fmt.Sprint("host", node), "data"), os.DirFS(c.DataDir(node))); err != nil {
			t.Fatal(err)
		}
		c.StartNode(node)
		harness.AwaitCopiesAt(t, c, node, "orders", "both mirrors are synchronised", harness.InSync(2))
	}
}
