package fair

import "testing"

// wire carries rate bytes in a millisecond, has a buffer without end, and acknowledges after roundTrip milliseconds.
type wire struct {
	Flight
	rate, roundTrip int
	buffered        int
	carried         []int // in each millisecond
	unacknowledged  int
}

// flood writes all that is allowed for so many milliseconds. It returns the share of the rate that was used, and the longest wait in the buffer.
func (w *wire) flood(milliseconds int) (used float64, wait int) {
	for range milliseconds {
		now := len(w.carried)
		if now > w.roundTrip {
			w.unacknowledged -= w.carried[now-w.roundTrip-1]
		}
		if w.Due(int64(now) * 1e6) {
			w.Observe(int64(now)*1e6, TCPStats{Unacknowledged: w.unacknowledged, RoundTrip: int64(w.roundTrip) * 1e6, Segment: 1400})
		}
		for !w.Full() {
			w.buffered += w.Write()
			w.unacknowledged += w.Write()
			w.Wrote(w.Write())
		}
		wait = max(wait, w.buffered/w.rate)
		sent := min(w.buffered, w.rate)
		w.buffered -= sent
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
	if w.Full() || w.Write() != MostWrite {
		t.Errorf("a large message waits, or leaves in writes of %d bytes", w.Write())
	}
}
