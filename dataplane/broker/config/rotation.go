package config

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// RotationDate says when a new log file is begun, in RabbitMQ's notation: $H30 is every hour at half past, $D0 every
// day at midnight, $W5D16 every Friday at 16:00, $M1D0 and $MLD0 the first and the last day of each month. Empty: never.
type RotationDate string

var rotationDate = regexp.MustCompile(
	`^\$(?:W([0-6])|M(0?[1-9]|[12]\d|3[01]|[lL]))?(?:D([01]?\d|2[0-3]))?(?:H([0-5]?\d))?$`)

func parseRotationDate(s string) (RotationDate, error) {
	if s == `""` { // how RabbitMQ's examples say never
		return "", nil
	}
	if s == "$" || s != "" && !rotationDate.MatchString(s) {
		return "", fmt.Errorf("%q is not a date such as $H0, $D0, $W0D23 or $M1D0", clip(s))
	}
	return RotationDate(s), nil
}

// After returns the first rotation after t, in the zone of t; zero: there is none.
func (d RotationDate) After(t time.Time) time.Time {
	parts := rotationDate.FindStringSubmatch(string(d))
	if parts == nil {
		return time.Time{}
	}
	number := func(s string) int {
		n, _ := strconv.Atoi(s) // an omitted part is 0
		return n
	}
	weekday, dayOfMonth, hour, minute := parts[1], parts[2], number(parts[3]), number(parts[4])
	if strings.HasPrefix(string(d), "$H") {
		// The next rotation is 1 to 60 minutes after the beginning of t's minute.
		return t.Truncate(time.Minute).Add(time.Duration((minute-t.Minute()+59)%60+1) * time.Minute)
	}
	for day := t.Day(); ; day++ {
		at := time.Date(t.Year(), t.Month(), day, hour, minute, 0, 0, t.Location())
		last := time.Date(at.Year(), at.Month()+1, 0, 12, 0, 0, 0, t.Location()).Day() // day 0 of the next month is this month's last
		wanted := last
		if !strings.EqualFold(dayOfMonth, "L") {
			wanted = min(number(dayOfMonth), last) // a shorter month rotates on its last day
		}
		if at.After(t) && (weekday == "" || int(at.Weekday()) == number(weekday)) && (dayOfMonth == "" || at.Day() == wanted) {
			return at
		}
	}
}
