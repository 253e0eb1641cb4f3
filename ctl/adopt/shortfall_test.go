package adopt

import (
	"strings"
	"testing"
)

func TestSiblingsOfAnUncountedQueueAreNamedToo(t *testing.T) {
	c := &carrier{ledger: newLedger()}
	c.compareArrived(map[string]uint64{"counted-shard": 3}, "counted-shard", "down-shard")
	if notes := strings.Join(c.ledger.shortfalls(), "\n"); !strings.Contains(notes, "counted-shard") {
		t.Errorf("the notes are %q", notes)
	}
}
