//go:build !linux

package receivebuffer

import "time"

// Descriptor is the Socket of a TCP connection. Outside Linux, a Budget leaves the socket to the kernel.
type Descriptor func(f func(fd int))

// TakeOver implements Socket.
func (Descriptor) TakeOver() bool { return false }

// HandBack implements Socket.
func (Descriptor) HandBack() {}

// Size implements Socket.
func (Descriptor) Size() int64 { return 0 }

// Traffic implements Socket.
func (Descriptor) Traffic() (int64, time.Duration) { return 0, 0 }

// Enlarge implements Socket.
func (Descriptor) Enlarge(int64) {}
