package fair

import "testing"

func TestLoss(t *testing.T) {
	type sample struct{ packets, lost, arrived uint32 }
	sound, bad, cut := sample{5000, 0, 1}, sample{10, 2, 1}, sample{2, 2, 0}
	for name, c := range map[string]struct {
		samples []sample
		lossy   bool
	}{
		"after a flood": {[]sample{sound, sound, bad, bad, bad}, true},
		"with stalls":   {[]sample{bad, cut, cut, bad, cut, bad}, true},
		"a short cut":   {[]sample{sound, bad, cut, cut, cut, cut, bad}, false},
		"a little":      {[]sample{{500, 9, 1}, {500, 9, 1}, {500, 9, 1}, {500, 9, 1}}, false},
		"mended":        {[]sample{bad, bad, bad, sound}, false},
	} {
		var l LossTracker
		var s TCPStats
		for _, one := range c.samples {
			s.Packets, s.Lost, s.Arrived = s.Packets+one.packets, s.Lost+one.lost, s.Arrived+uint64(one.arrived)
			l.Observe(s)
		}
		if l.IsLossy() != c.lossy {
			t.Errorf("%s: lossy is %v", name, !c.lossy)
		}
	}
}

func TestBusy(t *testing.T) {
	type sample struct{ packets, lost uint32 }
	flood, limited, bad := sample{5000, 0}, sample{300, 100}, sample{10, 2}
	for name, c := range map[string]struct {
		samples []sample
		busy    bool
	}{
		"at a rate limit":       {[]sample{limited, limited, limited}, true},
		"with a stall":          {[]sample{limited, limited, bad}, true},
		"a fault after a flood": {[]sample{flood, flood, bad, bad, bad}, false},
		"a fault during one":    {[]sample{flood, {5000, 2}, bad, bad, bad}, false},
	} {
		var l LossTracker
		var s TCPStats
		for _, one := range c.samples {
			s.Packets, s.Lost, s.Arrived = s.Packets+one.packets, s.Lost+one.lost, s.Arrived+1400*uint64(one.packets-one.lost)
			l.Observe(s)
		}
		if !l.IsLossy() || l.Busy() != c.busy {
			t.Errorf("%s: lossy is %v, and busy %v", name, l.IsLossy(), l.Busy())
		}
	}
}
