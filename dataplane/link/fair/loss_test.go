package fair

import "testing"

func TestLoss(t *testing.T) {
	type look struct{ packets, lost, arrived uint32 }
	sound, bad, cut := look{5000, 0, 1}, look{10, 2, 1}, look{2, 2, 0}
	for name, c := range map[string]struct {
		looks []look
		lossy bool
	}{
		"after a flood": {[]look{sound, sound, bad, bad, bad}, true},
		"with stalls":   {[]look{bad, cut, cut, bad, cut, bad}, true},
		"a short cut":   {[]look{sound, bad, cut, cut, cut, cut, bad}, false},
		"a little":      {[]look{{500, 9, 1}, {500, 9, 1}, {500, 9, 1}, {500, 9, 1}}, false},
		"mended":        {[]look{bad, bad, bad, sound}, false},
	} {
		var l Loss
		var s Sighting
		for _, one := range c.looks {
			s.Packets, s.Lost, s.Arrived = s.Packets+one.packets, s.Lost+one.lost, s.Arrived+uint64(one.arrived)
			l.See(s)
		}
		if l.Lossy() != c.lossy {
			t.Errorf("%s: lossy is %v", name, !c.lossy)
		}
	}
}
