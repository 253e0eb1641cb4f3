//go:build ci

package integration

import (
	"bytes"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"testing"
	"time"

	"warren/integration/cluster"
)

func TestRehearsalCleansUpWhenItsTerminalCloses(t *testing.T) {
	t.Parallel()
	backups, work := t.TempDir(), t.TempDir()
	if err := os.CopyFS(backups, os.DirFS("../ctl/backup/archive/testdata/v1")); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	cmd := exec.CommandContext(t.Context(), cluster.Binary(t), "backup", "rehearse", "--max-rate", "1", "--work-dir", work, backups)
	cmd.Stdout, cmd.Stderr = &out, &out
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP) // under nohup, the child would inherit that the signal is ignored
	err := cmd.Start()
	signal.Stop(hangups)
	if err != nil {
		t.Fatal(err)
	}
	files := func() int {
		entries, _ := os.ReadDir(work) // the test has made it
		return len(entries)
	}
	for deadline := time.Now().Add(time.Minute); files() == 0 && time.Now().Before(deadline); {
		time.Sleep(10 * time.Millisecond)
	}
	if err := cmd.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	err = cmd.Wait()
	if cmd.ProcessState.ExitCode() != 75 || files() > 0 || !strings.Contains(out.String(), "interrupted; run it again") {
		t.Errorf("the rehearsal ended with %v, left %d files, and said:\n%s", err, files(), &out)
	}
}
