// Package clock defines the two kinds of time in a cluster, Even and Real, and converts between them (docs/design/time.md). It reads no
// clock itself.
package clock

import (
	"slices"
	"time"
)

// Even is a reading of the time that a cluster's nodes share, in milliseconds. It flows evenly: setting a clock does not move it, so all
// durations are measured in it. It may be far from Unix time, and means nothing outside its cluster. 0 stands for no time.
type Even int64

// Add is the time so many milliseconds later.
func (t Even) Add(millis int64) Even { return t + Even(millis) }

// Sub is how many milliseconds have passed since an earlier time.
func (t Even) Sub(earlier Even) int64 { return int64(t - earlier) }

// Real is an instant in Unix milliseconds, as clients, operators and other clusters know it.
type Real int64

// RealOf is the instant that a clock shows.
func RealOf(t time.Time) Real { return Real(t.UnixMilli()) }

// Time is the instant as Go has it.
func (t Real) Time() time.Time { return time.UnixMilli(int64(t)) }

// Seconds is the instant in Unix seconds.
func (t Real) Seconds() int64 { return t.Time().Unix() }

// Reading is one moment in both kinds of time.
type Reading struct {
	Even Even `msgpack:"e" json:"even"`
	Real Real `msgpack:"r" json:"real"`
}

// Exact returns the Reading of t for a cluster whose even time equals Unix time.
func Exact(t time.Time) Reading { return Reading{Even(t.UnixMilli()), RealOf(t)} }

// Offset is by how many milliseconds real time is ahead of even time.
func (r Reading) Offset() int64 { return int64(r.Real) - int64(r.Even) }

// Median sorts values and returns their median. For an even number of values, it returns the point between the two middle ones that is
// closest to preferred, so that neither half of the values can move the result alone.
func Median(values []int64, preferred int64) int64 {
	slices.Sort(values)
	return min(max(preferred, values[(len(values)-1)/2]), values[len(values)/2])
}

// Source provides the time that all nodes of a cluster share.
type Source interface {
	Time() Even
	Calendar() Calendar
}

// Read is the present moment of a source.
func Read(s Source) Reading { return s.Calendar().Read(s.Time()) }

// Standalone adapts a clock function as the Source of a process that is in no cluster.
type Standalone func() time.Time

// Time implements Source.
func (l Standalone) Time() Even { return Exact(l()).Even }

// Calendar implements Source.
func (Standalone) Calendar() Calendar { return nil }
