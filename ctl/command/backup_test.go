package command

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"warren/ctl/backup/archive"
)

// dyingNode is one whose connection breaks at the first request.
type dyingNode struct{ Client }

func (dyingNode) Call(context.Context, string, any, func(any) error) error { return syscall.ECONNRESET }
func (dyingNode) Close() error                                             { return nil }

func runBackup(t *testing.T, args ...string) (status int, stdout, stderr string) {
	var out, errs bytes.Buffer
	env := Env{
		Stdout: &out, Stderr: &errs, Getenv: func(string) string { return "" }, Hostname: func() (string, error) { return "here", nil },
		Dial: func(context.Context, Target) (Client, error) { return dyingNode{}, nil },
	}
	status = Main(t.Context(), append([]string{"warren", "backup"}, args...), env, nil)
	return status, out.String(), errs.String()
}

func TestBackupTakesABrokenConnectionForAnUnreachableCluster(t *testing.T) {
	if status, _, said := runBackup(t, "create", t.TempDir()); status != exitUnavailable {
		t.Errorf("exit status %d and %s", status, said)
	}
}

func TestBackupListsNoRowForUnknownQueues(t *testing.T) {
	dir, err := archive.OpenForWriting(t.TempDir(), true)
	if err != nil {
		t.Fatal(err)
	}
	unknown := archive.MissingQueue{Name: archive.Name{Name: "number 12 or higher"}, Reason: "there may be newer queues"}
	b := &archive.Backup{ID: "20261225T210044Z", Missing: []archive.MissingQueue{unknown}}
	if err := errors.Join(dir.Commit(b), dir.Close()); err != nil {
		t.Fatal(err)
	}
	status, rows, said := runBackup(t, "list", dir.Path(), "--id", b.ID)
	if status != exitOK || strings.Contains(rows, "number") || !strings.Contains(said, "any queue that is newer") {
		t.Errorf("exit status %d, the rows %q, and %q", status, rows, said)
	}
}

func TestBackupCommandLines(t *testing.T) {
	root := t.TempDir()
	for _, name := range []string{"whole", "damaged", "orphaned"} {
		if err := os.CopyFS(filepath.Join(root, name), os.DirFS("../backup/archive/testdata/v1")); err != nil {
			t.Fatal(err)
		}
	}
	const first, second = "20261225T210044Z", "20261225T210045Z"
	if err := os.Truncate(filepath.Join(root, "damaged", "data", second+"-000001.messages"), 30); err != nil {
		t.Fatal(err)
	}
	for _, manifest := range []string{second + ".json", second + ".copy.json"} {
		if err := os.Remove(filepath.Join(root, "orphaned", "backups", manifest)); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		line   string
		status int
		says   string
	}{
		{"list @whole", exitOK, second + "\t2026-12-25T21:00:44Z\tcomplete\tlocal\tall\t1\t3\n"},
		{"list @whole --formatter json --id " + first, exitOK, `"name":"orders","type":"classic","messages":3`},
		{"list @damaged", exitOK, second + "\t2026-12-25T21:00:44Z\tdamaged\t"},
		{"list @damaged", exitOK, first + "\t2026-12-25T21:00:44Z\tcomplete\t"},
		{"list @whole --id nope", exitDataErr, `has no backup "nope"`},
		{"list @absent", exitDataErr, "no such file"},
		{"verify -q @whole", exitOK, "No damage in 2 backups"},
		{"verify @orphaned", exitOK, "1 data files belong to no backup, the newest is data/" + second},
		{"verify @damaged", exitDataErr, "backup " + second + ` has lost 1 messages of queue "orders" in vhost "/"`},
		{"create", exitUsage, "takes one directory"},
		{"create @", exitDataErr, "not a directory of backups"},
		{"create @new --max-rate fast", exitUsage, "--max-rate"},
		{"create @new", exitUnavailable, "no node here"},
		{"create @new --from-data @whole", exitUsage, "which have a file called node"},
		{"create @new --from-data @whole -n rabbit", exitUsage, "--node is for a running cluster"},
		{"restore @new", exitDataErr, "has no finished backup"},
		{"restore @whole --queue=", exitUsage, "--queue has an empty value"},
		{"restore @whole --queue a --queue b", exitUsage, "it takes one name"},
		{"restore @whole --queue nope", exitDataErr, `has no queue "nope"`},
		{"restore @whole --vhost a,b", exitDataErr, `has no vhost "a,b"`},
		{"restore @whole --vhost / --vhost /", exitUnavailable, "no node here"},
		{"restore @whole -p / --vhost second -p /", exitDataErr, `has no vhost "second"`},
		{"restore @whole --to-queue x", exitUsage, "--to-queue needs --queue"},
		{"restore @whole --if-not-empty mix", exitUsage, "append, replace or skip"},
		{"restore @whole --queue orders -p other", exitDataErr, `a queue of that name in the vhosts ["/"]`},
		{"rehearse @whole --work-dir=", exitUsage, "--work-dir has an empty value"},
		{"prune @whole --keep 1 --drop-cluster nope", exitDataErr, "nothing was removed"},
		{"prune @whole", exitUsage, "needs --keep"},
		{"prune @whole --keep-for 30", exitUsage, "such as 90s, 15m, 12h or 7d"},
		{"prune @whole --keep-for 30d", exitOK, "Kept 2 backups"},
		{"create s3://bucket/warren", exitUsage, "warren backup push copies"},
		{"restore s3://bucket/warren", exitUsage, "warren backup pull brings them back"},
		{"prune @whole --keep 1", exitOK, "Removed backup " + first},
		{"verify @whole", exitOK, "No damage in 1 backups and 2 data files"},
	} {
		var out bytes.Buffer
		env := Env{
			Stdout: &out, Stderr: &out, Getenv: func(string) string { return "" }, Hostname: func() (string, error) { return "here", nil },
			Dial: func(context.Context, Target) (Client, error) { return nil, errors.New("no node here") },
		}
		argv := strings.Fields("warren backup " + c.line)
		for i := range argv {
			argv[i] = strings.Replace(argv[i], "@", root+"/", 1)
		}
		if status := Main(t.Context(), argv, env, nil); status != c.status || !strings.Contains(out.String(), c.says) {
			t.Errorf("%s: exit status %d and\n%s\nwant %d and %q", c.line, status, &out, c.status, c.says)
		}
	}
}
