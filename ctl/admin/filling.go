package admin

import "time"

// DiskFilling is the forecast for a disk that will soon raise the alarm.
type DiskFilling struct {
	Left   time.Duration `msgpack:"left"`
	Period time.Duration `msgpack:"period"` // over which the rates were measured
	// Rate is the bytes a second by which the free space falls, and OwnRate those by which the node's files grow.
	Rate     float64 `msgpack:"rate"`
	OwnRate  float64 `msgpack:"own_rate"`
	OwnKnown bool    `msgpack:"own_known"`
}

// Who fills a disk.
const (
	FilledByWarren  = "Warren"
	FilledByOthers  = "another program"
	FilledByBoth    = "Warren and another program"
	FilledByUnknown = "Warren or another program"
)

// FilledBy names who causes at least a fifth of the fall.
func (f DiskFilling) FilledBy() string {
	switch {
	case !f.OwnKnown:
		return FilledByUnknown
	case f.OwnRate > 0.8*f.Rate:
		return FilledByWarren
	case f.OwnRate < 0.2*f.Rate:
		return FilledByOthers
	}
	return FilledByBoth
}
