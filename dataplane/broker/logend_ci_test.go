//go:build ci

package broker

import (
	"os"
	"path/filepath"
	"testing"
)

// An older log has no wrong checksum. bbolt makes one of a log whose newer header is damaged.
func TestMetadataThatHaveLostTheirEnd(t *testing.T) {
	t.Parallel()
	cfg := settings(t, t.TempDir())
	run := func() {
		n := start(t, cfg)
		n.Stop()
		check(t, <-n.ended)
	}
	run()
	log := filepath.Join(cfg.DataDir, "raft", "raft.db")
	older, err := os.ReadFile(log)
	check(t, err)
	run()
	check(t, os.WriteFile(log, older, 0o600))
	_, err = Start(cfg)
	fails(t, err, "were applied, and are missing")
	check(t, os.Remove(filepath.Join(cfg.DataDir, "raft", "applied")))
	run()
}
