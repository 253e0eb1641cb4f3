package selection

import (
	"fmt"
	"strings"
	"time"

	"warren/metadata/base/clock"
)

// Moment is a time that an operator has given: an instant, or an age, which the cluster's clock turns into one. The zero value is no time.
type Moment struct {
	At  clock.Real    `msgpack:"at,omitempty"`
	Age time.Duration `msgpack:"age,omitempty"`
}

// Resolve returns the moment in the cluster's time, or 0 for the zero value. An age counts back from now.
func (m Moment) Resolve(now clock.Even, calendar clock.Calendar) clock.Even {
	switch {
	case m.Age > 0:
		return max(now.Add(-m.Age.Milliseconds()), 1)
	case m.At != 0:
		return max(calendar.Even(m.At), 1)
	}
	return 0
}

// ClockTolerance is by how much the clock of an operator's machine may differ from the cluster's.
const ClockTolerance = time.Minute

// ParseMoment reads an age such as 15m, or a time in the format of RFC 3339. With isEnd, a time includes the rest of its last second.
func ParseMoment(text string, isEnd bool) (Moment, error) {
	if age, err := ParseAge(text); err == nil {
		return Moment{Age: age}, nil
	}
	t, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return Moment{}, fmt.Errorf("it must be an age such as 15m, or a time such as 2027-01-31T14:02:11Z, not %.80q", text)
	}
	if isEnd && !strings.ContainsAny(text, ".,") {
		t = t.Add(time.Second - time.Millisecond)
	}
	return Moment{At: max(clock.RealOf(t), 1)}, nil
}

// ParseLocalMoment is ParseMoment, but also reads times and dates in the time zone of now. A time without a date is the most recent one.
// A date without a time stands for its beginning or, with isEnd, for its end.
func ParseLocalMoment(text string, isEnd bool, now time.Time) (Moment, error) {
	if m, err := ParseMoment(text, isEnd); err == nil {
		return m, nil
	}
	t, err := parseLocalTime(text, now)
	rest := time.Second
	if day, errOfDate := time.ParseInLocation(time.DateOnly, text, now.Location()); errOfDate == nil {
		t, rest, err = day, day.AddDate(0, 0, 1).Sub(day), nil
	}
	if err != nil {
		return Moment{}, err
	}
	if isEnd {
		t = t.Add(rest - time.Millisecond)
	}
	return Moment{At: max(clock.RealOf(t), 1)}, nil
}

// parseLocalTime reads a time of day, with or without a date. It refuses a time that a change of the zone's offset repeats or skips.
func parseLocalTime(text string, now time.Time) (time.Time, error) {
	zone := now.Location()
	for _, layout := range []string{"15:04", time.TimeOnly, "2006-01-02 15:04", time.DateTime} {
		wall, err := time.Parse(layout, strings.Replace(text, "T", " ", 1))
		if err != nil {
			continue
		}
		on := func(day time.Time) time.Time {
			return time.Date(day.Year(), day.Month(), day.Day(), wall.Hour(), wall.Minute(), wall.Second(), 0, zone)
		}
		t := on(wall)
		if !strings.Contains(layout, "-") {
			latest := now.Add(ClockTolerance)
			if t = on(latest); t.After(latest) {
				t = on(latest.AddDate(0, 0, -1))
			}
		}
		if t.Format(time.TimeOnly) != wall.Format(time.TimeOnly) || isRepeated(t) {
			return t, fmt.Errorf("the clocks were changed around %s, so add the offset, as in %s", text, t.Format(time.RFC3339))
		}
		return t, nil
	}
	return time.Time{}, fmt.Errorf("it must be a time such as 14:02, 2027-01-31, '2027-01-31 14:02:11' or 2027-01-31T14:02:11Z, "+
		"or an age such as 15m, not %.80q", text)
}

// isRepeated reports whether the clocks of t's zone show its time twice, because they were set back.
func isRepeated(t time.Time) bool {
	_, offset := t.Zone()
	for _, near := range []time.Time{t.Add(-3 * time.Hour), t.Add(3 * time.Hour)} {
		_, other := near.Zone()
		if other != offset && t.Add(time.Duration(offset-other)*time.Second).Format(time.DateTime) == t.Format(time.DateTime) {
			return true
		}
	}
	return false
}

// LocalText returns the shortest text from which ParseLocalMoment reads the second of t again.
func LocalText(t clock.Real, now time.Time) string {
	local := t.Time().In(now.Location()).Truncate(time.Second)
	for _, layout := range []string{time.TimeOnly, "2006-01-02T15:04:05"} {
		if read, err := parseLocalTime(local.Format(layout), now); err == nil && read.Equal(local) {
			return local.Format(layout)
		}
	}
	return local.Format(time.RFC3339)
}
