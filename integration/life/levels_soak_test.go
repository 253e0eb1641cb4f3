//go:build soak

package life

import "testing"

func TestGrowthIsMeasuredFaultByFault(t *testing.T) {
	earlier := []float64{120, 120, 120, 150, 150}
	for name, c := range map[string]struct {
		later []float64
		grown float64
	}{
		"one more sample is high":      {[]float64{120, 120, 150, 150, 150}, 0},
		"a leak":                       {[]float64{140, 140, 140, 170, 170}, 20},
		"a leak, and a missing sample": {[]float64{140, 140, 140, 170}, 20},
	} {
		if level, grown := typicalGrowth(earlier, c.later); level != 120 || grown != c.grown {
			t.Errorf("%s: a level of %v has grown by %v, want 120 and %v", name, level, grown, c.grown)
		}
	}
}
