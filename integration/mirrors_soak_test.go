//go:build soak

package integration

import (
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// B47: the mirror of TestMirrorIsSuspended, which is kept out for five seconds, is then synchronised again.
func TestSuspendedMirrorComesBack(t *testing.T) {
	suspendMirror(t, func(c *cluster.Cluster, leader int, s *harness.Stream) {
		harness.AwaitCopiesAt(t, c, leader, "orders", "the mirror is back", harness.InSync(2))
		s.Count(t, 200)
	})
}
