//go:build ci

package integration

import (
	"testing"
	"time"

	"warren/bench/measure"
	benchpeer "warren/bench/peer"
	"warren/integration/cluster"
	"warren/integration/harness"
)

// Each everyday load of the benchmarks gets its work done on a cluster.
func TestLoadsOfTheBenchmarks(t *testing.T) {
	c := cluster.Start(t, 3)
	c.Ctl(1, harness.MirrorAll...)
	named, err := benchpeer.Named("warren", []string{c.URI(1), c.URI(2), c.URI(3)}, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range measure.Loads {
		p, err := l.Prepare(t.Context(), measure.Target{Cluster: named, Kind: measure.Mirrored})
		if err != nil {
			t.Fatalf("%s: %v", l.Name, err)
		}
		if r, err := p.Run(0, time.Millisecond); err != nil || r.Everyday.PerSec <= 0 {
			t.Errorf("%s: %+v, %v", l.Name, r, err)
		}
		if err := p.Close(); err != nil {
			t.Errorf("%s: %v", l.Name, err)
		}
	}
}
