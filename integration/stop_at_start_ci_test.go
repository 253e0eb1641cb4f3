//go:build ci

package integration

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// The configuration is a pipe whose writer sends nothing, so the node's start hangs at its first step.
func TestSIGTERMEndsAStartThatHangs(t *testing.T) {
	t.Parallel()
	for _, place := range []string{"--temporary", "--data=" + t.TempDir()} {
		pipe := filepath.Join(t.TempDir(), "rabbitmq.conf")
		if err := syscall.Mkfifo(pipe, 0o600); err != nil {
			t.Fatal(err)
		}
		var output strings.Builder
		node := exec.CommandContext(t.Context(), cluster.Binary(t), "server", "--config", pipe, place)
		node.Stderr = &output
		if err := node.Start(); err != nil {
			t.Fatal(err)
		}
		writer, err := os.OpenFile(pipe, os.O_WRONLY, 0) // returns when the node has opened the pipe
		if err != nil {
			t.Fatal(err)
		}
		defer writer.Close()
		if err := node.Process.Signal(syscall.SIGTERM); err != nil {
			t.Fatal(err)
		}
		killer := time.AfterFunc(harness.Hang, func() { _ = node.Process.Kill() })
		err = node.Wait()
		if !killer.Stop() || !strings.Contains(output.String(), "told to stop before it could read its configuration") {
			t.Errorf("with %s, the node ends with %v: %s", place, err, &output)
		}
	}
}
