//go:build ci

package integration

import (
	"testing"
	"time"
)

func TestSlowLinks(t *testing.T) {
	slowLinks(t, overload{queues: 8, size: 10_000, window: 50, lasting: 4 * time.Second})
}
