package rehearsal

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"testing"

	"warren/ctl/backup"
	"warren/ctl/backup/archive"
	"warren/ctl/server"
	"warren/metadata/base/must"
)

func TestRehearsalProvesABackupAndCleansUp(t *testing.T) {
	backups, work := t.TempDir(), t.TempDir()
	must.Succeed(t, os.CopyFS(backups, os.DirFS("../../../backup/archive/testdata/v1")))
	_, killed, err := makeDir(work)
	must.Succeed(t, errors.Join(err, killed.Close()))
	running, owner, err := makeDir(work)
	must.Succeed(t, err)
	defer owner.Close()

	rehearse := func() *backup.RestoreResult {
		dir, err := archive.Open(backups)
		must.Succeed(t, err)
		defer dir.Close()
		var n *Node
		r, err := backup.Rehearse(t.Context(), dir, backup.RehearseOptions{
			Start: func(ctx context.Context, b *archive.Backup) (_ backup.Dial, err error) {
				n, err = Start(ctx, Options{Run: server.Run, Parent: work, Bytes: b.Bytes(), Log: slog.DiscardHandler})
				return func(ctx context.Context, _, _ string) (backup.Connection, error) { return n.Dial(ctx) }, err
			},
		})
		must.Succeed(t, err)
		must.Succeed(t, n.Close())
		return r
	}
	if r := rehearse(); len(r.Losses)+len(r.Failures) > 0 || r.Queues[0].Messages != 3 {
		t.Errorf("the rehearsal of a whole backup gives %+v", r)
	}
	must.Succeed(t, os.Truncate(filepath.Join(backups, "data", "20261225T210045Z-000001.messages"), 30))
	if r := rehearse(); len(r.Losses) != 1 || r.Queues[0].Messages != 2 {
		t.Errorf("the rehearsal of a damaged backup gives %+v", r)
	}
	if left, _ := os.ReadDir(work); len(left) != 1 || left[0].Name() != filepath.Base(running) {
		t.Errorf("%v are left, want only the directory of the rehearsal that still runs", left)
	}
}

func TestRehearsalNeedsRoom(t *testing.T) {
	if _, err := Start(t.Context(), Options{Parent: t.TempDir(), Bytes: math.MaxInt64 / 2}); !errors.Is(err, ErrNoRoom) {
		t.Errorf("got %v, want ErrNoRoom", err)
	}
}
