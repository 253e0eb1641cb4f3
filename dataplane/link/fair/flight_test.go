package fair

import "testing"

// wire carries rate bytes in a millisecond, has a buffer without end, and acknowledges after roundTrip milliseconds.
type wire struct {
	InFlightLimiter
	rate, roundTrip int
	buffered        int
	carried         []int // in each millisecond
	unacknowledged  int
	// lossPerMille is the share of the packets that TCP has to send again.
	lossPerMille  int
	packets, lost float64
}

// flood writes all that is allowed for so many milliseconds. It returns the share of the rate that was used, and the longest wait in the buffer.
func (w *wire) flood(milliseconds int) (used float64, wait int) {
	for range milliseconds {
		now := len(w.carried)
		if now > w.roundTrip {
			w.unacknowledged -= w.carried[now-w.roundTrip-1]
		}
		if w.Due(int64(now) * 1e6) {
			w.Observe(int64(now)*1e6, TCPStats{
				Unacknowledged: w.unacknowledged, RoundTrip: int64(w.roundTrip) * 1e6, Segment: 1400, Packets: uint32(w.packets), Lost: uint32(w.lost),
			})
		}
		for !w.Full() {
			w.buffered += w.WriteSize()
			w.unacknowledged += w.WriteSize()
			w.Wrote(w.WriteSize())
		}
		wait = max(wait, w.buffered/w.rate)
		sent := min(w.buffered, w.rate)
		w.buffered -= sent
		w.packets += float64(sent) / 1400
		w.lost += float64(sent*w.lossPerMille) / 1400 / 1000
		w.carried = append(w.carried, sent)
		used += float64(sent) / float64(w.rate*milliseconds)
	}
	return used, wait
}

func TestFlightUsesTheLinkAndKeepsItsBufferShort(t *testing.T) {
	for _, w := range []wire{{rate: 125}, {rate: 250, roundTrip: 20}, {rate: 1e6}, {rate: 10_000, roundTrip: 300}} {
		w.flood(30_000)
		if used, wait := w.flood(10_000); used < 0.95 || wait > 500+2*w.roundTrip {
			t.Errorf("%d kB/s with a round trip of %d ms: %.2f of it is used, and data waits for %d ms", w.rate, w.roundTrip, used, wait)
		}
	}
}

func TestFlightFollowsALinkThatChanges(t *testing.T) {
	w := wire{rate: 10_000}
	w.flood(1000)
	w.rate = 250
	w.flood(15_000)
	if _, wait := w.flood(5000); wait > 500 {
		t.Errorf("on the narrow link data waits for %d ms", wait)
	}
	w.rate = 1e6
	if used, _ := w.flood(200); used < 0.9 {
		t.Errorf("%.2f of the repaired link is used", used)
	}
}

func TestFlightKeepsItsLimitWhileTheLinkIsIdle(t *testing.T) {
	w := wire{rate: 1e6}
	w.flood(1000)
	for now := int64(2e9); now < 60e9; now += 1e9 {
		w.Observe(now, TCPStats{})
	}
	w.Wrote(10 << 20)
	if w.Full() || w.WriteSize() != MaxWrite {
		t.Errorf("a large message waits, or leaves in writes of %d bytes", w.WriteSize())
	}
}

func TestFlightIsShortWhileTheLinkDropsPackets(t *testing.T) {
	w := wire{rate: 5000}
	for _, phase := range []struct {
		name                  string
		lossPerMille, seconds int
		short                 bool
	}{
		{"a few losses", 10, 10, false},
		{"a rate limit", 300, 1, true},
		{"a few losses after the rate limit", 10, 10, true},
		{"a moment without losses", 0, 2, true},
		{"a long time without losses", 0, 5, false},
	} {
		w.lossPerMille = phase.lossPerMille
		w.flood(phase.seconds * 1000)
		if used, wait := w.flood(1000); used < 0.95 || (wait < 50) != phase.short {
			t.Errorf("%s: %.2f of the link is used, and data waits for %d ms", phase.name, used, wait)
		}
	}
}

func TestFlightFillsALongLinkThatDropsPackets(t *testing.T) {
	w := wire{rate: 10_000, roundTrip: 300, lossPerMille: 300}
	w.flood(30_000)
	if used, _ := w.flood(10_000); used < 0.95 {
		t.Errorf("%.2f of the link is used", used)
	}
}

func TestPacedTooSlowly(t *testing.T) {
	for name, c := range map[string]struct {
		stats TCPStats
		want  bool
	}{
		"a trickle":               {TCPStats{Unacknowledged: 32_000, PacingRate: 7000}, true},
		"the rate of the limit":   {TCPStats{Unacknowledged: 300_000, PacingRate: 1_250_000}, false},
		"bytes on a long way":     {TCPStats{Unacknowledged: 1_000_000, PacingRate: 1_250_000, RoundTrip: 300e6}, false},
		"an unknown rate":         {TCPStats{Unacknowledged: 32_000}, false},
		"a trickle, but no bytes": {TCPStats{PacingRate: 7000}, false},
	} {
		if got := c.stats.PacedTooSlowly(); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
