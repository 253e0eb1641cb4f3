package fair

// A link is lossy if TCP has to send many of its packets again, which delays every queue that uses the link. Package link then looks for a
// route through another node, and reports the link to the failure detector. Latency could not show that fault, since an overloaded or
// distant peer is slow too, but loses no packets.
//
// The test looks at every run of the newest samples, up to lossSamples of them. The link is lossy if in one such run at least lossyShare of
// the packets were lost, with losses in at least lossySamples samples. A brief outage shows in only one sample, and so does not count.
const (
	lossSamples  = 10
	lossySamples = 3
	lossyShare   = 0.08
)

// busyBytes is how many sent bytes the peer must have acknowledged within a sample for the link to count as busy; see Busy.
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

// Observe takes a sample, and is called about twice a second. It ignores a sample in which the peer has acknowledged no bytes
// (TCPStats.Arrived), because such a link is silent and not lossy.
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

// Busy reports whether the link has carried at least busyBytes in at least half of the samples with losses. The losses are then probably
// those of a rate limit that the network's provider has set for one of the two nodes. Any other route would meet the same limit, so package
// link keeps such a link direct.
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
	for i := range min(l.count, lossSamples) { // from the newest, so that heavy traffic before the fault does not hide it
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
