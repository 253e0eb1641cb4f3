package admin

import "time"

// DiskForecast is the forecast for a disk that will soon raise the disk alarm. Left is the time until then.
type DiskForecast struct {
	Left   time.Duration `msgpack:"left"`
	Period time.Duration `msgpack:"period"` // the time over which the rates were measured
	// Rate is how fast the free space shrinks, and OwnRate how fast the node's own files grow, in bytes per second. OwnRate is valid only
	// if OwnKnown.
	Rate     float64 `msgpack:"rate"`
	OwnRate  float64 `msgpack:"own_rate"`
	OwnKnown bool    `msgpack:"own_known"`
}

// The results of FilledBy.
const (
	FilledByWarren  = "Warren"
	FilledByOthers  = "another program"
	FilledByBoth    = "Warren and another program"
	FilledByUnknown = "Warren or another program"
)

// FilledBy names who fills the disk: whoever causes at least a fifth of the loss of free space.
func (f DiskForecast) FilledBy() string {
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
