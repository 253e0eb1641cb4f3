//go:build soak

package integration

import (
	"fmt"
	"testing"
	"time"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// BenchmarkApply reports the seconds that "warren apply" takes on three nodes. Half of the objects are queues with three copies, and the
// other half their bindings.
//
//	go test -tags soak -run '^$' -bench 'Apply$' -benchtime 1x -timeout 1h ./integration
func BenchmarkApply(b *testing.B) {
	for _, objects := range []int{1000, 10_000} {
		b.Run(fmt.Sprintf("objects=%d", objects), func(b *testing.B) {
			c := cluster.Start(b, 3)
			c.Ctl(1, harness.MirrorAll...)
			first, altered := topologyOf("q", objects/2, 1000), topologyOf("q", objects/2, 2000)
			for _, run := range []struct{ unit, file string }{
				{"first-s", first}, {"unchanged-s", first}, {"altering-s", altered}, {"pruning-s", topologyOf("q", 0, 0)},
			} {
				began := time.Now()
				harness.ApplyEndsWith(b, 0, c, 1, run.file, "--prune")
				b.ReportMetric(time.Since(began).Seconds(), run.unit)
			}
			b.ReportMetric(0, "ns/op")
		})
	}
}
