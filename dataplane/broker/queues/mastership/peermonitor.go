package mastership

import (
	"slices"
	"time"
)

// This file detects mirrors that are silent or slow, by the rule in docs/design/metadata.md, Silent and slow mirrors. A confirm waits for
// every mirror in the view, so one such mirror delays all publishers of its queue until the master leaves it out. A mirror is judged
// against the queue's other copies, so that load which slows all nodes removes none. A probe is a small frame that a node answers at once
// with an Echo. A padded probe is larger, and measures the rate of the link. A witness is another mirror that is asked whether it finds a
// node silent too. All times are by one clock of this node.
const (
	// ProbeInterval is the time between two probes of a node that may be silent.
	ProbeInterval = 20 * time.Millisecond
	// SampleInterval is the time between two probes of a node that may be slow.
	SampleInterval = 4 * ProbeInterval

	minSilenceLimit = 130 * time.Millisecond
	silenceFactor   = 8                      // the silence limit is this many times the longest recent delay
	maxDelay        = 250 * time.Millisecond // longer delays count as this
	delayMemory     = 10 * time.Second       // delays are remembered for one to two such periods
	probeGap        = 5 * ProbeInterval      // after a longer pause between probes, silence is counted anew

	samplePeriod  = 250 * time.Millisecond
	sampleGap     = 2 * time.Second // after a longer pause, samples are collected anew
	samplesNeeded = 8               // this many samples must all show that a node is slow
	slowFactor    = 4
	minExcess     = time.Millisecond // smaller differences are noise

	// minPadding and maxPadding bound the size of a padded probe, in bytes.
	minPadding            = 5000
	maxPadding            = 80_000
	minMeasurableTransfer = 4 * time.Millisecond // if padding takes less time to arrive, it is made larger
	rateSamples           = 3
	rateDutyPart          = 20 // padding uses at most 1/rateDutyPart of a link's time
)

// DiskStats is what a node's journal has written since it was opened.
type DiskStats struct {
	Commits uint64        `msgpack:"c"`
	Bytes   uint64        `msgpack:"b"`
	Time    time.Duration `msgpack:"t"` // total time that the commits took
}

// Echo is a node's answer to a probe.
type Echo struct {
	Sent time.Duration `msgpack:"s"` // when the probe was sent
	Disk DiskStats     `msgpack:"d"`
	// Silences says, for each node that the probe asked about, how long it has not answered the sender of the echo.
	Silences map[string]time.Duration `msgpack:"i"`
	// Padding is the size of a padded probe. Transfer is the time between its arrival and that of the preceding probe.
	Padding  int           `msgpack:"p"`
	Transfer time.Duration `msgpack:"x"`
	// Received is how many bytes the node has received from all others.
	Received uint64 `msgpack:"r"`
}

// PeerMonitor tracks how fast the other nodes answer and write, and judges each against its peers. The zero value is ready for use.
type PeerMonitor struct {
	nodes         map[string]*peerMeasurements
	longestDelays [2]time.Duration // the longest delays in this period of delayMemory and in the one before
	period        time.Duration
}

// peerMeasurements holds the measurements of one node: its unanswered probes, its reports as a witness, and samples of its round trips, its disk
// and its link.
type peerMeasurements struct {
	lastProbeAt    time.Duration            // when it was last probed
	unanswered     int                      // unanswered probes in a row
	since          time.Duration            // when the first of those probes was sent
	received       uint64                   // total bytes that have come from it
	absent         bool                     // it was found silent, or reported so
	returnedAt     time.Duration            // when it answered again after that
	witnessReports map[string]witnessReport // what it has said of other nodes, by their names

	periodStart time.Duration // when the present period began
	heard       time.Duration // when sample was last called
	quickest    time.Duration // shortest round trip in the present period
	work        DiskStats     // its DiskStats at the last sample
	workAt      time.Duration
	roundTrips  []time.Duration
	commits     []time.Duration // mean duration of a commit in each period
	writeRates  []float64       // bytes per second in each period

	intake intake // how fast it receives data

	padding            int
	nextPaddedProbeAt  time.Duration
	transfers          []time.Duration // transfer times, scaled to maxPadding bytes
	suspectedSince     time.Duration   // since when its link seems slow, or 0
	lastTransferSentAt time.Duration   // when the newest of transfers was sent
}

// witnessReport is what a witness said of a node: for how long that node was silent. at is when the witness's echo came, and trip is the
// echo's round trip.
type witnessReport struct{ at, trip, silence time.Duration }

// node returns the state of a node, which it makes on first use.
func (p *PeerMonitor) node(name string) *peerMeasurements {
	n := p.nodes[name]
	if n == nil {
		if p.nodes == nil {
			p.nodes = map[string]*peerMeasurements{}
		}
		n = &peerMeasurements{witnessReports: map[string]witnessReport{}, padding: minPadding}
		p.nodes[name] = n
	}
	return n
}

// Forget drops what is known of a node.
func (p *PeerMonitor) Forget(node string) { delete(p.nodes, node) }

// Probe says whether a node is to be probed now, because the last probe is an interval old, and counts the probe.
func (p *PeerMonitor) Probe(now time.Duration, node string, interval time.Duration) bool {
	n := p.node(node)
	if n.lastProbeAt != 0 && now-n.lastProbeAt < interval*3/4 {
		return false
	}
	if n.unanswered == 0 || now-n.lastProbeAt > probeGap {
		n.unanswered, n.since = 0, now
	}
	n.unanswered++
	n.lastProbeAt = now
	return true
}

// RecordReceived notes how many bytes have come from a node in total. Any new byte ends its silence, because on a full link an echo waits behind
// other data.
func (p *PeerMonitor) RecordReceived(node string, total uint64) {
	if n := p.node(node); total != n.received {
		n.received, n.unanswered = total, 0
	}
}

// Silence is for how long a node has been probed without a byte in answer.
func (p *PeerMonitor) Silence(now time.Duration, node string) time.Duration {
	n := p.nodes[node]
	if n == nil || n.unanswered == 0 || now-n.lastProbeAt > probeGap {
		return 0
	}
	return now - n.since
}

// RecordDelay notes that an answer, or this node's own timer, was late by the given time.
func (p *PeerMonitor) RecordDelay(now, by time.Duration) {
	p.rotateDelays(now)
	p.longestDelays[0] = max(p.longestDelays[0], min(by, maxDelay))
}

// rotateDelays moves the two remembered delays on to the present period of delayMemory.
func (p *PeerMonitor) rotateDelays(now time.Duration) {
	switch period := now / delayMemory; {
	case period == p.period+1:
		p.longestDelays, p.period = [2]time.Duration{0, p.longestDelays[0]}, period
	case period != p.period:
		p.longestDelays, p.period = [2]time.Duration{}, period
	}
}

// SilenceLimit is for how long a node may be silent. It grows with the delays of a loaded cluster.
func (p *PeerMonitor) SilenceLimit(now time.Duration) time.Duration {
	p.rotateDelays(now)
	return max(minSilenceLimit, silenceFactor*max(p.longestDelays[0], p.longestDelays[1]))
}

// RecordEcho takes a node's echo, which ends that node's silence. The echo of a padded probe gives a rate of the link. Any other gives a
// round trip, the node's word as a witness, and samples of its disk and its intake.
func (p *PeerMonitor) RecordEcho(now time.Duration, from string, e Echo) {
	n, trip := p.node(from), now-e.Sent
	n.unanswered = 0
	if e.Padding > 0 {
		n.recordTransfer(now, e)
		return
	}
	if n.absent {
		n.absent, n.returnedAt = false, now
	}
	if e.Sent >= n.returnedAt { // late answers from a node that was suspended say nothing about the load
		p.RecordDelay(now, trip)
	}
	for node, silence := range e.Silences {
		n.witnessReports[node] = witnessReport{at: now, trip: trip, silence: silence}
	}
	n.sample(now, trip, e.Disk)
	n.intake.note(now, e.Received)
}

// RecordDiskWork takes a sample of this node's own journal.
func (p *PeerMonitor) RecordDiskWork(now time.Duration, self string, w DiskStats) {
	p.node(self).sample(now, 0, w)
}

// IsSilent reports whether a node has been silent for longer than the limit, and at least half of the witnesses confirm that while
// they answer promptly themselves. Fewer witnesses could be cut off together with this node.
func (p *PeerMonitor) IsSilent(now time.Duration, node string, witnesses []string) bool {
	limit := p.SilenceLimit(now)
	if p.Silence(now, node) < limit {
		return false
	}
	agreeing := 0
	for _, w := range witnesses {
		o := p.node(w).witnessReports[node] // half the limit suffices below, since the witness began to probe later than this node
		if now-o.at <= 2*ProbeInterval && o.trip <= limit/4 && o.silence >= limit/2 {
			agreeing++
		}
	}
	silent := agreeing > 0 && 2*agreeing >= len(witnesses)
	p.node(node).absent = p.node(node).absent || silent
	return silent
}

// SilenceAsWitness returns Silence for a master that asks this node as a witness. It marks a node that is silent for long as absent, so
// that its late echoes do not count as delays.
func (p *PeerMonitor) SilenceAsWitness(now time.Duration, node string) time.Duration {
	silence := p.Silence(now, node)
	p.node(node).absent = p.node(node).absent || silence >= minSilenceLimit/2
	return silence
}

// sample takes one round trip and the state of the node's journal. About once in each samplePeriod it records the period's
// quickest round trip, mean time of a commit, and rate of writing. After a gap or a restart of the node it begins anew.
func (n *peerMeasurements) sample(now, trip time.Duration, w DiskStats) {
	if n.heard == 0 || now-n.heard > sampleGap || w.Commits < n.work.Commits {
		n.roundTrips, n.commits, n.writeRates, n.transfers, n.suspectedSince = nil, nil, nil, nil, 0
		n.periodStart, n.quickest, n.work, n.workAt = now, trip, w, now
	}
	n.heard, n.quickest = now, min(n.quickest, trip)
	if now-n.periodStart < samplePeriod*9/10 {
		return
	}
	n.roundTrips = keepLast(n.roundTrips, n.quickest, samplesNeeded)
	n.periodStart, n.quickest = now, trip
	if commits := w.Commits - n.work.Commits; commits > 0 {
		n.commits = keepLast(n.commits, (w.Time-n.work.Time)/time.Duration(commits), samplesNeeded)
		n.writeRates = keepLast(n.writeRates, float64(w.Bytes-n.work.Bytes)/(now-n.workAt).Seconds(), samplesNeeded)
		n.work, n.workAt = w, now
	}
}

// keepLast appends v to a list of at most that many values, and drops the oldest value if the list is full.
func keepLast[T any](list []T, v T, most int) []T {
	if len(list) == most {
		list = slices.Delete(list, 0, 1)
	}
	return append(list, v)
}

// Padding is the size of the padded probe that is to measure the link to a node now; 0: none is due.
func (p *PeerMonitor) Padding(now time.Duration, node string) int {
	n := p.node(node)
	if now < n.nextPaddedProbeAt {
		return 0
	}
	n.nextPaddedProbeAt = now + sampleGap // an echo sets this time anew
	return n.padding
}

// recordTransfer takes the echo of a padded probe, and records the transfer time, scaled to maxPadding bytes. If the transfer was too
// quick to measure, it only makes the next padding larger. A long transfer makes the next padding smaller, and its pause longer.
func (n *peerMeasurements) recordTransfer(now time.Duration, e Echo) {
	n.nextPaddedProbeAt = now + max(samplePeriod/2, rateDutyPart*e.Transfer)
	if e.Transfer < minMeasurableTransfer && e.Padding < maxPadding {
		n.padding = min(4*e.Padding, maxPadding)
		return
	}
	if e.Transfer > 8*minMeasurableTransfer {
		n.padding = max(e.Padding/4, minPadding)
	}
	n.lastTransferSentAt = e.Sent
	n.transfers = keepLast(n.transfers, e.Transfer*maxPadding/time.Duration(e.Padding), rateSamples)
}

// Cause is why a mirror is left out.
type Cause string

// The causes, as the log names them.
const (
	CauseSilent Cause = "it does not answer"
	CauseLossy  Cause = "its links lose packets"
	CauseDisk   Cause = "its disk is slow"
	CauseLink   Cause = "its link is slow"
	CauseStall  Cause = "it made no progress for ha-mirror-timeout"
)

// Comparison names a mirror and those that it is judged against.
type Comparison struct {
	Node string
	// DiskPeers are the queue's other synchronised copies, the master among them. LinkPeers are those of their mirrors that are at least
	// as far from the master as Node.
	DiskPeers, LinkPeers []string
	Load                 Load // how long the master has lately waited for replication
	// SendRate is how many bytes per second the master's node sends to all others.
	SendRate float64
}

// SlowCause returns why a mirror slows its queue down, or "" if it does not. A link counts as slow only after all compared links were measured
// again since it was first suspected. measure reports that the caller should send padded probes to the mirror and to LinkPeers.
func (p *PeerMonitor) SlowCause(now time.Duration, c Comparison) (cause Cause, measure bool) {
	n := p.node(c.Node)
	commit, known := p.typicalOfPeers(c.DiskPeers, samplesNeeded, func(n *peerMeasurements) []time.Duration { return n.commits })
	if c.Load.Disk && known && len(n.commits) == samplesNeeded && isMuchSlower(slices.Min(n.commits), commit, c.Load.Wait) && !p.writesMore(c) {
		return CauseDisk, false
	}
	slow, measure := p.slowLink(c, commit)
	switch {
	case !slow:
		n.suspectedSince = 0
	case n.suspectedSince == 0:
		n.suspectedSince = now
	case p.measuredSince(n.suspectedSince, c): // otherwise all links may have become slow since the peers' were measured
		return CauseLink, true
	}
	return "", measure
}

// slowLink reports whether the link to a mirror is much slower than its peers' links: by its rate if the link is at least half
// full, and otherwise by its round trips. commit is how long the peers' disks take. measure reports that the links' rates are
// needed.
func (p *PeerMonitor) slowLink(c Comparison, commit time.Duration) (slow, measure bool) {
	n := p.node(c.Node)
	trip, known := p.typicalOfPeers(c.LinkPeers, samplesNeeded, func(n *peerMeasurements) []time.Duration { return n.roundTrips })
	if !known || len(n.roundTrips) < samplesNeeded || p.receivesMore(c) {
		return false, false
	}
	late := isMuchSlower(slices.Min(n.roundTrips), trip, c.Load.Wait)
	// Nothing needs measuring if the round trips are normal and the peers' disks and links explain the master's wait.
	if !late && c.Load.Wait < slowFactor*(commit+trip)+minExcess {
		return false, false
	}
	transfer, known := p.typicalOfPeers(c.LinkPeers, rateSamples, func(n *peerMeasurements) []time.Duration { return n.transfers })
	if !known || len(n.transfers) < rateSamples {
		return false, true
	}
	// Probes are delayed on a full link, however good it is, so only the rate counts there. A link that was idle needs a few round trips to
	// reach its rate.
	if full := c.SendRate*slices.Max(n.transfers).Seconds() >= maxPadding/2; full {
		return slices.Min(n.transfers) >= slowFactor*max(transfer, trip)+minExcess, true
	}
	return late, true
}

// measuredSince says whether the rates of all links of a comparison were measured again after a time.
func (p *PeerMonitor) measuredSince(t time.Duration, c Comparison) bool {
	return !slices.ContainsFunc(append([]string{c.Node}, c.LinkPeers...), func(node string) bool { return p.node(node).lastTransferSentAt < t })
}

// isMuchSlower reports whether a node's best time is far above the usual one, and explains a good part of the ring's waiting time.
func isMuchSlower(best, usual, wait time.Duration) bool {
	return best >= slowFactor*usual && best-usual >= max(minExcess, wait/4)
}

// typicalOfPeers returns the median of the peers' second worst samples; of two middle values, the upper. known is false while a peer lacks
// samples.
func (p *PeerMonitor) typicalOfPeers(peers []string, need int, of func(*peerMeasurements) []time.Duration) (d time.Duration, known bool) {
	var all []time.Duration
	for _, peer := range peers {
		own := slices.Sorted(slices.Values(of(p.node(peer))))
		if len(own) < need {
			return 0, false
		}
		all = append(all, own[len(own)-2])
	}
	if len(all) == 0 {
		return 0, false
	}
	slices.Sort(all)
	return all[len(all)/2], true
}

// writesMore reports whether a node has much more to write than its peers, as it has while it is being synchronised. It is then busy, not
// slow.
func (p *PeerMonitor) writesMore(c Comparison) bool {
	most := 0.0
	for _, peer := range c.DiskPeers {
		most = max(most, slices.Max(p.node(peer).writeRates))
	}
	return slices.Min(p.node(c.Node).writeRates) > 2*most
}
