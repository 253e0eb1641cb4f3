package clock

import (
	"regexp"
	"strings"
	"time"
)

var durationPart = regexp.MustCompile(`([\d.]+)([^\d.]+)`)

// Words writes the length of a duration exactly and for people: "1 h 30 min" instead of "1h30m0s".
func Words(d time.Duration) string {
	var parts []string
	for _, part := range durationPart.FindAllStringSubmatch(d.Abs().String(), -1) {
		number, unit := part[1], part[2]
		if unit == "m" {
			unit = "min"
		}
		if number != "0" || d == 0 {
			parts = append(parts, number+" "+unit)
		}
	}
	return strings.Join(parts, " ")
}
