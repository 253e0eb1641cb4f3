//go:build ci

package integration

import (
	"testing"
)

// B02: after a power failure the last master continues, in whatever order the nodes return. If it stays away, another copy that was
// synchronised continues after warren.recovery_wait. No confirmed message is lost.
func TestPowerFailureOrders(t *testing.T) { powerFailures(t, []int{2, 3}, []int{3, 1, 2}) }
