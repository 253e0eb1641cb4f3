//go:build !linux

package door

// unacknowledged returns 0, because only Linux reports the number.
func unacknowledged(int) uint64 { return 0 }

// broken returns false, because only Linux reports the state.
func broken(int) bool { return false }

// limitUnsent leaves the socket as it is.
func limitUnsent(int, int) {}
