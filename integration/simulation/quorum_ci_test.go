//go:build ci

package simulation

import (
	"testing"
)

// TestStreamMajorities does the same to a stream, whose readers must never see an offset that is given out again.
func TestStreamMajorities(t *testing.T) { majorities(t, true) }
