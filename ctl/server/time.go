package server

import "warren/metadata/base/clock"

// deadline is when an even time will come, in Unix milliseconds; 0: never.
func (a *adapter) deadline(at clock.Even) int64 {
	if at == 0 {
		return 0
	}
	return int64(a.n.Calendar().Real(at))
}
