//go:build !linux

package door

// unacknowledged is not known here.
func unacknowledged(int) uint64 { return 0 }

// broken is not known here.
func broken(int) bool { return false }

// limitUnsent leaves the socket as it is.
func limitUnsent(int, int) {}
