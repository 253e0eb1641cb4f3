package command

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren/ctl/command/internal/volume"
	"warren/ctl/server/launch"
)

// mountedAt is a volume.Mounts with one volume.
type mountedAt string

func (m mountedAt) Volume(dir string) (root string, mounted bool) { return "/", dir == string(m) }

// The status is not that of a refused configuration, after which systemd would not try again.
func TestServerDoesNotStartWithoutItsVolume(t *testing.T) {
	top, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	data := filepath.Join(top, "data")
	if _, err := (volume.Guard{DataDir: data, Mounts: mountedAt(data)}).Record(); err != nil {
		t.Fatal(err)
	}
	start := func() result {
		environment := map[string]string{"XDG_RUNTIME_DIR": t.TempDir()}
		return terminal(t, environment, func(context.Context, launch.Config) error { return nil }, "server", "--data", data)
	}
	away := filepath.Join(top, "volume")
	if err := os.Rename(data, away); err != nil {
		t.Fatal(err)
	}
	start().want(t, exitSoftware, "", "no volume is mounted at "+data)
	if err := os.Rename(away, data); err != nil { // fails if the refused start has written there
		t.Fatal(err)
	}

	// The data are back without a volume, so the start deletes the note.
	start().want(t, exitOK, "", "node has stopped")
	if err := os.RemoveAll(data); err != nil {
		t.Fatal(err)
	}
	if r := start(); r.status != exitOK || strings.Contains(r.stderr, "no volume") {
		t.Errorf("after the volume was given up: %+v", r)
	}
}
