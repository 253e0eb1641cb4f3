package property

import (
	"errors"
	"fmt"
	"strconv"
)

// MaxExpiration is RabbitMQ's limit of an expiration in milliseconds (?MAX_EXPIRY_TIMER: ten years and a little).
const MaxExpiration = 315360000000

// ParseExpiration reads the property expiration: a decimal number of milliseconds. The error is RabbitMQ's text.
func ParseExpiration(b []byte) (ms int64, err error) {
	digits := 0
	if len(b) > 0 && (b[0] == '-' || b[0] == '+') {
		digits = 1
	}
	end := digits
	for end < len(b) && b[end] >= '0' && b[end] <= '9' {
		end++
	}
	if end == digits {
		return 0, errors.New("no_integer")
	}
	if end < len(b) {
		return 0, fmt.Errorf("{leftover_string,%q}", b[end:])
	}
	n, err := strconv.ParseInt(string(b), 10, 64)
	switch {
	case b[0] == '-' && (err != nil || n != 0):
		return 0, fmt.Errorf("{value_negative,%s}", b)
	case err != nil || n > MaxExpiration:
		return 0, fmt.Errorf("{value_too_large,%s}", b)
	}
	return n, nil
}
