//go:build !linux

package receivebuffer

import "time"

// Descriptor is the Socket of a TCP connection. Its size is unknown outside Linux, so a Budget leaves the socket as it is.
type Descriptor func(f func(fd int))

// Size implements Socket.
func (Descriptor) Size() int64 { return 0 }

// RoundTrip implements Socket.
func (Descriptor) RoundTrip() time.Duration { return 0 }

// Shrink implements Socket.
func (Descriptor) Shrink(int64) bool { return true }

// Enlarge implements Socket.
func (Descriptor) Enlarge(int64, bool) {}
