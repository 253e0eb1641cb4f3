//go:build !linux

package clients

import (
	"errors"
	"time"
)

// setSendTimeout needs Linux.
func setSendTimeout(int, time.Duration) error { return errors.ErrUnsupported }
