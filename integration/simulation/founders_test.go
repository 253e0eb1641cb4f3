package simulation

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/base/files/vfs"
)

// A founder votes before it is up. A disk from that time is older than its node, like any other.
func TestStagedFoundersOldDiskIsNoticed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := New(t, Options{Nodes: 3, Path: Path{Latency: 100 * time.Microsecond}, Disk: Speed{Sync: time.Millisecond}})
		for _, n := range c.Nodes {
			n.Start()
		}
		founder := c.Nodes[1]
		c.logs(`"forming a cluster" node=` + founder.Name())
		time.Sleep(100 * time.Millisecond) // no leader is elected so soon
		identity, err := vfs.ReadFile(founder.disk.mem, dataDir+"/node")
		must(t, err)
		for range 2 {
			must(t, founder.Connect().Close())
			founder.Kill()
			founder.Start()
		}
		founder.Kill()
		must(t, vfs.ReplaceFile(founder.disk.mem, dataDir+"/node", identity))
		founder.Start()
		c.Eventually(10*time.Second, "the disk is noticed", func() bool { return strings.Contains(c.log.text(), "is older than what the cluster knows") })
	})
}
