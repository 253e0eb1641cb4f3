//go:build !linux

package door

// unacknowledged is not known here.
func unacknowledged(int) uint64 { return 0 }
