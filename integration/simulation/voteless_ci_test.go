//go:build ci

package simulation

import (
	"testing"
	"time"
)

// The node keeps its identity and its messages, so it makes links and sends heartbeats.
func TestStagedMemberWithoutMetadataMakesNoMajority(t *testing.T) {
	stageOn(t, 2, func(t *testing.T, c *Cluster) {
		other, emptied := c.Nodes[0], c.Nodes[1]
		emptied.Kill()
		must(t, emptied.disk.mem.RemoveAll(dataDir+"/raft"))
		emptied.Start()
		time.Sleep(20 * time.Second)
		if conn, err := other.Dial(); err == nil {
			t.Error("the other node serves, although no leader can be elected")
			_ = conn.Close()
		}
	})
}
