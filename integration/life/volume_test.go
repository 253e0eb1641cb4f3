//go:build soak

package life

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// volume is an ordinary cloud volume, as bench/slow-volume imitates it.
type volume struct {
	dir    string
	server *os.Process
}

func mountVolume(t *record, slowVolume string) *volume {
	dir := t.TempDir()
	cmd := exec.Command(slowVolume, "ordinary", dir)
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // after Ctrl-C, the node has to end first
	t.must(cmd.Start())
	t.Cleanup(func() {
		if err := errors.Join(cmd.Process.Signal(syscall.SIGTERM), cmd.Wait()); err != nil {
			t.Errorf("remove the volume at %s: %v", dir, err)
		}
	})
	cluster.Eventually(t, harness.Hang, "a volume is mounted, which needs root", func() bool {
		_, err := os.Stat(filepath.Join(dir, "lost+found"))
		return err == nil
	})
	v := &volume{dir, cmd.Process}
	t.must(os.Mkdir(v.data(), 0o700))
	return v
}

// data is the node's data directory.
func (v *volume) data() string { return filepath.Join(v.dir, "data") }

// empty leaves the volume as mountVolume has made it.
func (v *volume) empty() error {
	if err := os.RemoveAll(v.data()); err != nil {
		return err
	}
	return os.Mkdir(v.data(), 0o700)
}

// stall has the volume answer nothing for a while, and proves that with a write.
func (v *volume) stall(ctx context.Context, d time.Duration) error {
	if err := v.server.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	pause(ctx, time.Second)
	written := make(chan error, 1)
	go func() { written <- v.write() }()
	pause(ctx, d-time.Second)
	var early error
	if len(written) > 0 {
		early = errors.New("the volume has answered during its stall")
	}
	return errors.Join(early, v.server.Signal(syscall.SIGCONT), <-written)
}

func (v *volume) write() error {
	f, err := os.Create(filepath.Join(v.dir, "probe"))
	if err != nil {
		return err
	}
	_, err = f.WriteString("probe")
	return errors.Join(err, f.Sync(), f.Close())
}

// used also counts the files that are deleted and still open.
func (v *volume) used() (bytes float64, err error) {
	var s syscall.Statfs_t
	err = syscall.Statfs(v.dir, &s)
	return float64(s.Blocks-s.Bfree) * float64(s.Bsize), err
}

// leave occupies all but so many bytes of the volume with a file that is not the node's. The function that it returns deletes the file.
func (v *volume) leave(free int64) (release func() error, err error) {
	var s syscall.Statfs_t
	if err := syscall.Statfs(v.dir, &s); err != nil {
		return nil, err
	}
	f, err := os.Create(filepath.Join(v.dir, "ballast"))
	if err != nil {
		return nil, err
	}
	err = syscall.Fallocate(int(f.Fd()), 0, 0, int64(s.Bavail)*s.Bsize-free)
	return func() error { return os.Remove(f.Name()) }, errors.Join(err, f.Close())
}

// packs counts the files that hold old messages.
func (v *volume) packs() int {
	found, _ := fs.Glob(os.DirFS(v.data()), "queues/journal/*.pack") // the pattern is well formed
	return len(found)
}
