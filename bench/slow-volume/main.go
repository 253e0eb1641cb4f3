// Command slow-volume mounts an empty file system that is as slow as a cloud provider's network volume, and removes it at SIGINT or
// SIGTERM. It needs Linux, root, FUSE and loop devices.
//
//	slow-volume ordinary|cheap DIRECTORY [ext4|xfs]
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

const size = 16 << 30

var grades = map[string]grade{
	"ordinary": {latency: 2 * time.Millisecond, requests: 3000, bytes: 125 << 20},
	"cheap":    {latency: 8 * time.Millisecond, requests: 500, bytes: 60 << 20},
}

// formatters are the commands that make each file system. A lazy format would write in the background of the measurement.
var formatters = map[string][]string{
	"ext4": {"mkfs.ext4", "-q", "-E", "lazy_itable_init=0,lazy_journal_init=0"},
	"xfs":  {"mkfs.xfs", "-q"},
}

func main() {
	args := os.Args[1:]
	if len(args) == 2 {
		args = append(args, "ext4")
	}
	if len(args) != 3 || grades[args[0]] == (grade{}) || formatters[args[2]] == nil {
		fmt.Fprintln(os.Stderr, "usage: slow-volume ordinary|cheap DIRECTORY [ext4|xfs]")
		os.Exit(64)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := serve(ctx, grades[args[0]], args[1], formatters[args[2]])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "slow-volume:", err)
		os.Exit(1)
	}
}

// serve stacks the file system on a loop device, and that on a file whose reads and writes this process delays.
func serve(ctx context.Context, g grade, dir string, formatter []string) (err error) {
	undo := func(step func() error) { err = errors.Join(err, step()) }
	scratch, err := os.MkdirTemp("", "slow-volume-")
	if err != nil {
		return err
	}
	defer undo(func() error { return os.RemoveAll(scratch) })
	image, err := os.Create(filepath.Join(scratch, "image"))
	if err != nil {
		return err
	}
	defer undo(image.Close)
	if err := image.Truncate(size); err != nil {
		return err
	}
	if err := run(append(formatter, image.Name())...); err != nil {
		return err
	}
	slowed, unmount, err := offer(&disk{image: image, grade: g}, filepath.Join(scratch, "fuse"))
	if err != nil {
		return fmt.Errorf("mount with FUSE, which needs root: %w", err)
	}
	defer undo(unmount)
	device, err := output("losetup", "--find", "--show", "--direct-io=on", slowed)
	if err != nil {
		return err
	}
	defer undo(func() error { return run("losetup", "--detach", device) })
	if err := run("mount", "--mkdir", device, dir); err != nil {
		return err
	}
	<-ctx.Done()
	return run("umount", "--lazy", dir)
}

func run(argv ...string) error {
	_, err := output(argv...)
	return err
}

func output(argv ...string) (string, error) {
	out, err := exec.Command(argv[0], argv[1:]...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("run %s: %w: %s", argv[0], err, out)
	}
	return strings.TrimSpace(string(out)), nil
}
