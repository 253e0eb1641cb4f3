// Package rehearsal runs the temporary node into which "warren backup rehearse" restores a backup as a test. The node runs inside the
// tool's process, opens no port and reaches no other host: its only connections are socket pairs with the tool.
package rehearsal

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"warren/ctl/admin"
	"warren/ctl/server/launch"
	"warren/ctl/server/logtail"
	"warren/dataplane/base/files/vfs"
	"warren/dataplane/broker/config"
	"warren/dataplane/link"
)

const (
	// prefix begins the names of the nodes' directories.
	prefix = "warren-rehearsal-"
	// ownerFile is locked for as long as the directory is in use.
	ownerFile = "owner"
	// spareBytes is the room that a node needs beside its messages.
	spareBytes   = 256 << 20
	startTimeout = 2 * time.Minute
	startPoll    = 20 * time.Millisecond
)

// ErrNoRoom means that the disk is too small for the node.
var ErrNoRoom = errors.New("not enough free space")

// Options of Start.
type Options struct {
	Run launch.Run
	// Parent is the directory in which the node's own directory is created.
	Parent string
	// Bytes is the total size of the messages that the node must hold.
	Bytes   int64
	Version string
	// Log gets the node's errors.
	Log slog.Handler
}

// Node is a running node.
type Node struct {
	dir     string
	owner   *os.File
	cookie  []byte
	machine *offlineMachine
	stop    context.CancelFunc
	done    chan struct{}
	err     error // result of Run, valid once done is closed
}

// Start returns when a new node serves. It first removes the directories that killed rehearsals have left in the parent.
func Start(ctx context.Context, o Options) (_ *Node, err error) {
	removeStaleDirs(o.Parent)
	if err := checkRoom(o.Parent, o.Bytes); err != nil {
		return nil, err
	}
	n := &Node{cookie: []byte(rand.Text()), machine: &offlineMachine{}, done: make(chan struct{})}
	if n.dir, n.owner, err = makeDir(o.Parent); err != nil {
		return nil, fmt.Errorf("make a directory for the temporary node: %w", err)
	}
	conf := config.Default()
	conf.Listeners = nil
	conf.Internode.Address, conf.Internode.Encryption = internodeAddress, "off"
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	n.stop = stop
	go func() {
		defer close(n.done)
		n.err = o.Run(running, launch.Config{
			Node: "rehearsal@localhost", DataDir: filepath.Join(n.dir, "data"), Config: conf, Cookie: n.cookie, Version: o.Version,
			Machine: n.machine, Log: slog.New(o.Log), LogLevel: new(slog.LevelVar), LogTail: logtail.New(io.Discard),
		})
	}()
	if err := n.awaitServing(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("start the temporary node: %w", err), n.Close())
	}
	return n, nil
}

// checkRoom returns ErrNoRoom unless the disk has room for the given bytes of messages, a quarter more, and spareBytes.
func checkRoom(dir string, messages int64) error {
	space, err := vfs.OS{}.Space(dir)
	if err != nil {
		return fmt.Errorf("find the free space: %w", err)
	}
	free, needed := space.Free, uint64(messages+messages/4+spareBytes)
	if free < needed {
		return fmt.Errorf("%w in %s: it has %d MB, and the rehearsal needs %d MB; name another directory with --work-dir",
			ErrNoRoom, dir, free/1e6, needed/1e6)
	}
	return nil
}

// makeDir creates the node's directory and locks its ownerFile. The file gets that name only once it is locked, so that removeStaleDirs in
// another rehearsal cannot remove the directory.
func makeDir(parent string) (dir string, owner *os.File, err error) {
	if parent, err = filepath.Abs(parent); err != nil {
		return "", nil, err
	}
	if dir, err = os.MkdirTemp(parent, prefix); err != nil {
		return "", nil, err
	}
	if owner, err = os.CreateTemp(dir, ownerFile); err != nil {
		return "", nil, errors.Join(err, os.RemoveAll(dir))
	}
	if err = unix.Flock(int(owner.Fd()), unix.LOCK_EX); err == nil {
		err = os.Rename(owner.Name(), filepath.Join(dir, ownerFile))
	}
	if err != nil {
		return "", nil, errors.Join(err, owner.Close(), os.RemoveAll(dir))
	}
	return dir, owner, nil
}

// removeStaleDirs removes the directories of rehearsals whose process has ended. Directories of other users cannot be opened, and stay.
func removeStaleDirs(parent string) {
	entries, _ := os.ReadDir(parent) // checkRoom reports a bad parent
	for _, e := range entries {
		if ours, _ := filepath.Match(prefix+"*", e.Name()); !ours || !e.IsDir() {
			continue
		}
		dir := filepath.Join(parent, e.Name())
		owner, err := os.Open(filepath.Join(dir, ownerFile))
		if err != nil {
			continue
		}
		if unix.Flock(int(owner.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil {
			_ = os.RemoveAll(dir) // a leftover only uses space, which checkRoom accounts for
		}
		_ = owner.Close() // it was only read
	}
}

// awaitServing waits until the node answers, for at most startTimeout.
func (n *Node) awaitServing(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		err := n.checkServing(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-time.After(startPoll):
		case <-n.done:
			return errors.New("it has ended")
		case <-ctx.Done():
			return errors.Join(err, ctx.Err())
		}
	}
}

func (n *Node) checkServing(ctx context.Context) error {
	client, err := n.Dial(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	_, err = admin.BackupCluster.Ask(ctx, client, admin.None{})
	return err
}

// Dial connects a tool to the node.
func (n *Node) Dial(ctx context.Context) (*admin.Client, error) {
	conn, err := link.Dialer(n.machine.Dial).Authenticated(ctx, internodeAddress, link.ProtoAdmin, n.cookie, nil)
	if err != nil {
		return nil, err
	}
	return admin.NewClient(conn), nil
}

// Close stops the node and removes its directory.
func (n *Node) Close() error {
	n.stop()
	<-n.done
	if err := errors.Join(n.err, os.RemoveAll(n.dir), n.owner.Close()); err != nil {
		return fmt.Errorf("temporary node in %s: %w", n.dir, err)
	}
	return nil
}
