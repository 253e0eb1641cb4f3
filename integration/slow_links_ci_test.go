//go:build ci

package integration

import (
	"testing"
	"time"
)

// Confirms come up to a window at a time, so the shares can be compared only once each queue has had several windows.
func TestSlowLinks(t *testing.T) {
	slowLinks(t, overload{queues: 8, size: 10_000, window: 50, lasting: 12 * time.Second})
}
