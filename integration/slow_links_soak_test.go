//go:build soak

package integration

import (
	"testing"
	"time"

	"warren/integration/harness"
)

// TestSlowLinksForLong is TestSlowLinks with 50 queues, for MINUTES= (3) minutes.
func TestSlowLinksForLong(t *testing.T) {
	lasting := time.Duration(harness.Number(t, "MINUTES", 3) * float64(time.Minute))
	slowLinks(t, overload{queues: 50, size: 10_000, window: 500, lasting: lasting})
}
