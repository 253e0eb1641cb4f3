//go:build compare

package compare

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"filippo.io/age"

	"warren/bench/proc"
	"warren/ctl/backup/archive"
	"warren/dataplane/mirror/snapshot"
	"warren/integration/cluster"
	"warren/integration/harness"
	"warren/metadata/base/must"
)

// writeBackup makes a directory with one backup of random bytes, in data files of the usual size. A push does not decode messages.
func writeBackup(t *testing.T, bytes int64) string {
	dir := must.Value(archive.OpenForWriting(t.TempDir(), true))(t)
	defer dir.Close()
	id := must.Value(dir.NewID(time.Now()))(t)
	w, random, data := dir.NewWriter(id, "cluster"), rand.NewChaCha8([32]byte{}), make([]byte, 1_000_000)
	q := archive.Queue{Name: archive.Name{VHost: "/", Name: "backlog"}}
	for i := range uint64(bytes) / uint64(len(data)) {
		must.Value(random.Read(data))(t)
		q.Blocks = append(q.Blocks, must.Value(w.Add(1, "", snapshot.Block{Positions: snapshot.Between(1000*i+1, 1000*i+1001), Data: data}))(t))
	}
	must.Value(w.Close())(t)
	must.Succeed(t, dir.Commit(&archive.Backup{ID: id, Definitions: []byte("{}"), Queues: []archive.Queue{q}}))
	return dir.Path()
}

// timeTransfer runs a command, and returns its cells of the table. The time includes a sync, because rclone leaves its files unsynced.
func timeTransfer(t *testing.T, bytes int64, env []string, command ...string) string {
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	cmd.Env = append(os.Environ(), env...)
	syscall.Sync()
	began := time.Now()
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v\n%s", command, err, out)
	}
	syscall.Sync()
	gigabytes, state := float64(bytes)/1e9, cmd.ProcessState
	return fmt.Sprintf("%.0f MB/s | %.1f s | %d MB", 1000*gigabytes/time.Since(began).Seconds(),
		(state.UserTime()+state.SystemTime()).Seconds()/gigabytes, state.SysUsage().(*syscall.Rusage).Maxrss*1024/1e6)
}

// TestOffsiteFigures measures a push to SeaweedFS on loopback and a pull, beside rclone with its default settings. Each tool gets a new store.
func TestOffsiteFigures(t *testing.T) {
	key, keyFile := must.Value(age.GenerateHybridIdentity())(t), filepath.Join(t.TempDir(), "key.txt")
	must.Succeed(t, os.WriteFile(keyFile, []byte(key.String()), 0o600))
	warren := cluster.Binary(t)
	obscured := strings.TrimSpace(string(must.Value(exec.Command("rclone", "obscure", "password").Output())(t)))
	const url = "s3://backups/warren"
	table := "| size | tool | push | processor time for 1 GB | peak memory | pull | processor time for 1 GB | peak memory |\n" + strings.Repeat("| --- ", 8) + "|\n"
	for size := range strings.FieldsSeq(cmp.Or(os.Getenv("GIGABYTES"), "1 10")) {
		t.Run(size+"GB", func(t *testing.T) {
			bytes := int64(must.Value(strconv.ParseFloat(size, 64))(t) * 1e9)
			from := writeBackup(t, bytes)
			for _, tool := range []struct {
				name       string
				push, pull []string // pull lacks the directory
			}{
				{"Warren", []string{warren, "backup", "push", from, url}, []string{warren, "backup", "pull", url}},
				{"rclone", []string{"rclone", "copy", from, "store:backups/warren"}, []string{"rclone", "copy", "store:backups/warren"}},
				{
					"Warren, encrypted", []string{warren, "backup", "push", from, url, "--encrypt-to", key.Recipient().String()},
					[]string{warren, "backup", "pull", "--identity", keyFile, url},
				},
				{"rclone, encrypted", []string{"rclone", "copy", from, "secret:"}, []string{"rclone", "copy", "secret:"}},
			} {
				t.Run(tool.name, func(t *testing.T) {
					endpoint, to := harness.StartObjectStore(t, "backups"), t.TempDir()
					env := append(harness.StoreVariables(endpoint), "RCLONE_CONFIG="+os.DevNull,
						"RCLONE_CONFIG_STORE_TYPE=s3", "RCLONE_CONFIG_STORE_PROVIDER=SeaweedFS", "RCLONE_CONFIG_STORE_ENDPOINT="+endpoint,
						"RCLONE_CONFIG_STORE_ACCESS_KEY_ID="+harness.StoreAccessKey, "RCLONE_CONFIG_STORE_SECRET_ACCESS_KEY="+harness.StoreSecretKey,
						"RCLONE_CONFIG_SECRET_TYPE=crypt", "RCLONE_CONFIG_SECRET_REMOTE=store:backups/warren", "RCLONE_CONFIG_SECRET_PASSWORD="+obscured)
					// The store makes its volumes at the first upload, which is not to be measured.
					timeTransfer(t, 1, env, warren, "backup", "push", writeBackup(t, 1e6), "s3://backups/first")
					pushed, pulled := timeTransfer(t, bytes, env, tool.push...), timeTransfer(t, bytes, env, append(tool.pull, to)...)
					if out, err := exec.Command(warren, "backup", "verify", to).CombinedOutput(); err != nil {
						t.Fatalf("the pulled directory: %v\n%s", err, out)
					}
					table += fmt.Sprintf("| %s GB | %s | %s | %s |\n", size, tool.name, pushed, pulled)
				})
			}
		})
	}
	t.Logf("%s\n\n%s", proc.Hardware(), table)
}
