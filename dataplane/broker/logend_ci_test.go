//go:build ci

package broker

import (
	"os"
	"path/filepath"
	"testing"

	"warren/metadata/base/must"
)

// An older log has no wrong checksum. bbolt makes one of a log whose newer header is damaged.
func TestMetadataThatHaveLostTheirEnd(t *testing.T) {
	t.Parallel()
	cfg := settings(t, t.TempDir())
	run := func() {
		n := start(t, cfg)
		n.Stop()
		must.Succeed(t, <-n.ended)
	}
	run()
	log := filepath.Join(cfg.DataDir, "raft", "raft.db")
	older, err := os.ReadFile(log)
	must.Succeed(t, err)
	run()
	must.Succeed(t, os.WriteFile(log, older, 0o600))
	_, err = Start(cfg)
	fails(t, err, "were applied, and are missing")
	must.Succeed(t, os.Remove(filepath.Join(cfg.DataDir, "raft", "applied")))
	run()
}
