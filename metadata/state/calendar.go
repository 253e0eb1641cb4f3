package state

import "warren/metadata/base/clock"

const numBeginEra = 210

// BeginEra (FeatureRelease6) records the offset between the nodes' wall clocks and the cluster's even time, a time that does not jump when
// a clock is set (docs/design/time.md). Messages store only even times, so that setting a clock makes nothing expire early. To show such a
// time as a date, every node needs the same offset.
//
// The leader proposes a new [clock.Era] when the nodes' clocks have moved. This era begins at From, and Offset is real time minus even
// time, in milliseconds.
type BeginEra struct {
	From   clock.Even `msgpack:"f"`
	Offset int64      `msgpack:"o"`
}

func (*BeginEra) number() uint16 { return numBeginEra }

// Calendar returns the eras that BeginEra has recorded. It is empty before FeatureRelease6.
func (s *State) Calendar() clock.Calendar { return s.calendar }

func (s *State) beginEra(index uint64, c *BeginEra) Result {
	s.calendar = s.calendar.With(clock.Era{From: c.From, Offset: c.Offset, FirstQueue: s.newQueueID(index)})
	s.changes = append(s.changes, Change{Kind: CalendarChanged})
	return Result{}
}
