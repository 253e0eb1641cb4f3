// This file and clock_amd64.s are added to the main package of the node whose clock is wrong. Linux has no namespace for the time of
// day, and a static program loads no library that could fake it. So they put a function between Go's runtime and the kernel's clock.

package main

import (
	"syscall"
	"unsafe"
)

var (
	shiftFile   string  // set by the linker
	shift       *int64  // seconds: the content of that file, which the test changes
	kernelClock uintptr // clock_gettime of the vDSO
)

func divertClock()

func init() {
	fd, err := syscall.Open(shiftFile, syscall.O_RDONLY, 0)
	if err != nil {
		panic(err)
	}
	defer syscall.Close(fd)
	mapped, err := syscall.Mmap(fd, 0, 8, syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		panic(err)
	}
	shift = (*int64)(unsafe.Pointer(&mapped[0]))
	divertClock()
}
