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
		var l Loss
		var s TCPStats
		for _, one := range c.samples {
			s.Packets, s.Lost, s.Arrived = s.Packets+one.packets, s.Lost+one.lost, s.Arrived+uint64(one.arrived)
			l.Observe(s)
		}
		if l.Lossy() != c.lossy {
			t.Errorf("%s: lossy is %v", name, !c.lossy)
		}
	}
}
