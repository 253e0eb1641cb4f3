package fair

// A link is lossy if it has lost at least lossyShare of its packets within the last lossSamples samples, with losses in at least
// lossySamples of them. A busy or distant peer loses no packets, and a brief outage shows in only one sample.
const (
	lossSamples  = 10
	lossySamples = 3
	lossyShare   = 0.08
)

// busyBytes is how many bytes a sample must have carried for its losses to be explained by a rate limit.
const busyBytes = 50_000

// LossTracker follows how many packets a connection loses. The zero value has seen none.
type LossTracker struct {
	last    TCPStats
	samples [lossSamples]struct {
		packets, lost int32
		arrived       uint64
	}
	count int
}

// Observe takes a sample, and is called about twice a second. It ignores a sample in which nothing has arrived, because such a link is
// silent and not lossy.
func (l *LossTracker) Observe(s TCPStats) {
	if s.Arrived == l.last.Arrived {
		return
	}
	sample := &l.samples[l.count%lossSamples]
	sample.packets, sample.lost = int32(s.Packets-l.last.Packets), int32(s.Lost-l.last.Lost)
	sample.arrived = s.Arrived - l.last.Arrived
	l.last = s
	l.count++
}

// Reconnect says that the next samples come from a new connection on the same route, whose counters begin at zero.
func (l *LossTracker) Reconnect() { l.last = TCPStats{} }

// IsLossy says whether TCP spends much of its time waiting to send packets again.
func (l *LossTracker) IsLossy() bool { return l.hasLossesIn(lossySamples) }

// MayBeLossy reports the first sign of a lossy link: the share of lost packets is reached, if only with losses in a single sample.
func (l *LossTracker) MayBeLossy() bool { return l.hasLossesIn(1) }

// Busy reports whether the link has carried at least busyBytes in at least half of the samples with losses, as it does at a rate limit.
func (l *LossTracker) Busy() bool {
	var lossy, busy int
	for _, sample := range l.samples {
		if sample.lost <= 0 {
			continue
		}
		lossy++
		if sample.arrived >= busyBytes {
			busy++
		}
	}
	return busy > 0 && 2*busy >= lossy
}

// hasLossesIn reports whether, for some number of the newest samples, at least least of them have losses, more than least packets were lost, and the lost
// packets are at least lossyShare of all.
func (l *LossTracker) hasLossesIn(least int32) bool {
	var packets, lost, samples int32
	for i := range min(l.count, lossSamples) { // from the newest, so that a flood before the fault does not hide it
		sample := l.samples[(l.count-1-i)%lossSamples]
		packets, lost = packets+sample.packets, lost+sample.lost
		if sample.lost > 0 {
			samples++
		}
		if samples >= least && lost > least && float64(lost) >= lossyShare*float64(packets) {
			return true
		}
	}
	return false
}
