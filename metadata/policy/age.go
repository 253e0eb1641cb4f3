package policy

import (
	"math"
	"strconv"
)

const day = 24 * 3_600_000

var ageUnits = map[byte]int64{'Y': 365 * day, 'M': 30 * day, 'D': day, 'h': 3_600_000, 'm': 60_000, 's': 1000}

// ParseAge parses a duration in the format of a stream's max-age, such as 7D or 90s, and returns it in milliseconds.
func ParseAge(text string) (millis int64, ok bool) {
	if text == "" {
		return 0, false
	}
	unit := ageUnits[text[len(text)-1]]
	n, err := strconv.ParseUint(text[:len(text)-1], 10, 63)
	if unit == 0 || err != nil || n == 0 {
		return 0, false
	}
	return min(int64(n), math.MaxInt64/2/unit) * unit, true
}
