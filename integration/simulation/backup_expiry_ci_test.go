//go:build ci

package simulation

import "testing"

func TestYearOfBackupsWithExpiringQueues(t *testing.T) {
	inBubble(t, func(t *testing.T) { playExpiries(t, 365) })
}
