//go:build ci

package simulation

import (
	"fmt"
	"testing"
	"testing/synctest"
)

// TestBackupHistories makes backups while messages move and faults strike, restores one into a cluster of another size under further
// faults, and checks the promise of docs/operating/backup.md with a ledger. SEED= is the first history, SEEDS= how many.
func TestBackupHistories(t *testing.T) {
	first := number("SEED", 1)
	for seed := first; seed < first+number("SEEDS", 1); seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { playBackups(t, uint64(seed)) }) })
	}
}
