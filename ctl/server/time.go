package server

import "warren/metadata/base/clock"

// unixMillis converts a [clock.Even] to Unix milliseconds, for display to operators. Zero means "never" and stays zero.
func (a *adapter) unixMillis(at clock.Even) int64 {
	if at == 0 {
		return 0
	}
	return int64(a.n.Calendar().Real(at))
}
