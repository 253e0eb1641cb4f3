package vfs

import (
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Go's scheduler does not know whether a system call blocks, so its monitor thread polls every 20 µs until it takes the caller's processor
// away. With a journal commit always in progress, that polling costs a tenth of a node's processor time. These two functions tell the
// scheduler at once that a call blocks; the runtime keeps them available for such use (go.dev/issue/67401).

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()

// maxParts is the largest number of buffers that the kernel accepts in one call.
const maxParts = 1024

// blockingPwritev is unix.Pwritev for a call that waits for the disk.
func blockingPwritev(fd uintptr, parts [][]byte, off int64) (int, error) {
	vectors := make([]unix.Iovec, min(len(parts), maxParts))
	for i := range vectors {
		vectors[i].Base = unsafe.SliceData(parts[i])
		vectors[i].SetLen(len(parts[i]))
	}
	n, errno := rawPwritev(fd, vectors, off)
	runtime.KeepAlive(vectors)
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}

// rawPwritev must not grow the stack while the scheduler counts it as in a system call.
//
//go:nosplit
//go:norace
func rawPwritev(fd uintptr, vectors []unix.Iovec, off int64) (uintptr, syscall.Errno) {
	first, low, high := unsafe.SliceData(vectors), uintptr(off), uintptr(uint64(off)>>32) // 64-bit kernels ignore high
	entersyscallblock()
	n, _, errno := syscall.RawSyscall6(unix.SYS_PWRITEV, fd, uintptr(unsafe.Pointer(first)), uintptr(len(vectors)), low, high, 0)
	exitsyscall()
	return n, errno
}
