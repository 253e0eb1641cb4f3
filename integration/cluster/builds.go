package cluster

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"warren/integration/repository"
)

// SourcesOf unpacks a commit of the history, and returns its directory.
func SourcesOf(t testing.TB, commit string) string {
	t.Helper()
	dir := t.TempDir()
	archive := filepath.Join(dir, "src.tar")
	out, err := exec.Command("git", "-C", repository.Path(t), "archive", "--prefix", "src/", "-o", archive, commit).CombinedOutput()
	if err != nil {
		t.Fatalf("git archive %s: %v\n%s\nA shallow clone needs `git fetch --unshallow` first.", commit, err, out)
	}
	if out, err := exec.Command("tar", "-C", dir, "-xf", archive).CombinedOutput(); err != nil {
		t.Fatalf("unpack %s: %v\n%s", commit, err, out)
	}
	return filepath.Join(dir, "src")
}

// Build builds a program of those sources with further flags of `go build`, and returns the binary.
func Build(t testing.TB, sources, program string, flags ...string) string {
	t.Helper()
	binary := filepath.Join(t.TempDir(), filepath.Base(program))
	cmd := exec.CommandContext(t.Context(), "go", slices.Concat([]string{"build", "-trimpath", "-o", binary}, flags, []string{program})...)
	cmd.Dir, cmd.Env = sources, append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build %s in %s: %v\n%s", program, sources, err, out)
	}
	return binary
}

// Install has node i run another binary from its next start on. The tools stay those under test.
func (c *Cluster) Install(i int, binary string) { c.installed[i] = binary }

// UseTools has Tool, Ctl and Session run the tools of another binary, which only an older release's nodes may understand.
func (c *Cluster) UseTools(binary string) {
	c.t.Helper()
	c.tools = c.t.TempDir()
	if err := linkTools(c.tools, binary); err != nil {
		c.t.Fatal(err)
	}
}

// linkTools makes the links by whose names a binary acts as the tools.
func linkTools(dir, binary string) error {
	for _, tool := range []string{
		"rabbitmqctl", "rabbitmq-queues", "rabbitmq-streams", "rabbitmq-diagnostics", "rabbitmq-upgrade", "rabbitmq-plugins", "rabbitmqadmin", "rabbitmq-server",
	} {
		if err := os.Symlink(binary, filepath.Join(dir, tool)); err != nil {
			return fmt.Errorf("link %s: %w", tool, err)
		}
	}
	return nil
}

func (c *Cluster) binaryOf(i int) string { return cmp.Or(c.installed[i], c.bin) }
