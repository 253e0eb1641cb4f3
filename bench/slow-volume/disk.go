package main

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// largestRequest is the largest transfer, in bytes, that a cloud provider counts as one request.
const largestRequest = 256 << 10

// credit is how much unused time the rate limits save up for a burst.
const credit = 50 * time.Millisecond

// grade is a speed class of cloud volumes: the latency of one request, and the limits on requests and bytes per second.
type grade struct {
	latency         time.Duration
	requests, bytes int64
}

// share returns for how long a request of this size uses up the tighter of the two limits.
func (g grade) share(bytes int64) time.Duration {
	requests := (bytes + largestRequest - 1) / largestRequest
	return max(time.Duration(requests)*time.Second/time.Duration(g.requests), time.Duration(bytes)*time.Second/time.Duration(g.bytes))
}

// disk is a FUSE file that imitates a cloud volume. It passes reads and writes on to image, and delays them according to its grade.
type disk struct {
	fs.Inode
	image *os.File
	grade grade

	mu   sync.Mutex
	free time.Time // when the limits admit the next request
}

// answerAt returns when a request that arrives now completes. Requests start one after the other as the limits allow, and their latencies
// overlap.
func (d *disk) answerAt(now time.Time, bytes int) time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	backlog := max(d.free.Sub(now), -credit) + d.grade.share(int64(bytes))
	d.free = now.Add(backlog)
	return now.Add(max(backlog, 0) + d.grade.latency)
}

func (d *disk) transfer(do func([]byte, int64) (int, error), data []byte, at int64) (int, syscall.Errno) {
	done := d.answerAt(time.Now(), len(data))
	n, err := do(data, at)
	for time.Now().Before(done) { // time.Sleep would be up to a millisecond late
		_, _ = unix.Select(0, nil, nil, nil, new(unix.NsecToTimeval(time.Until(done).Nanoseconds())))
	}
	return n, fs.ToErrno(err)
}

// Read implements fs.NodeReader.
func (d *disk) Read(_ context.Context, _ fs.FileHandle, to []byte, at int64) (fuse.ReadResult, syscall.Errno) {
	n, errno := d.transfer(d.image.ReadAt, to, at)
	return fuse.ReadResultData(to[:n]), errno
}

// Write implements fs.NodeWriter.
func (d *disk) Write(_ context.Context, _ fs.FileHandle, data []byte, at int64) (uint32, syscall.Errno) {
	n, errno := d.transfer(d.image.WriteAt, data, at)
	return uint32(n), errno
}

// Fsync implements fs.NodeFsyncer. A rented volume has no cache to flush.
func (*disk) Fsync(context.Context, fs.FileHandle, uint32) syscall.Errno { return fs.OK }

// Open implements fs.NodeOpener.
func (*disk) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO | fuse.FOPEN_PARALLEL_DIRECT_WRITES, fs.OK
}

// Getattr implements fs.NodeGetattrer.
func (*disk) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Mode, out.Size = 0o600, size
	return fs.OK
}

// offer mounts a new directory with the disk as its only file.
func offer(d *disk, dir string) (path string, unmount func() error, _ error) {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return "", nil, err
	}
	root := &fs.Inode{}
	server, err := fs.Mount(dir, root, &fs.Options{
		AttrTimeout: new(time.Hour),
		MountOptions: fuse.MountOptions{
			DirectMountStrict: true, DisableXAttrs: true, MaxWrite: 1 << 20, MaxBackground: 128, ExtraCapabilities: fuse.CAP_ASYNC_DIO,
			DisableSplice: true, // the largest reads do not fit into a pipe, which the library would log each time
		},
		OnAdd: func(ctx context.Context) {
			root.AddChild("disk", root.NewPersistentInode(ctx, d, fs.StableAttr{}), false)
		},
	})
	if err != nil {
		return "", nil, err
	}
	return filepath.Join(dir, "disk"), server.Unmount, nil
}
