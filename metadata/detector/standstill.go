package detector

import (
	"math/bits"
	"slices"
	"time"
)

// This file gathers the evidence that a node with bad links holds up clients. Packet loss alone takes no node down, because the verdict
// would cost more than the fault. The leader declares such a node down only if clients keep waiting for it, and nothing else explains their
// wait.

const (
	// busyRate is the traffic, in bytes a second, at which a node's links count as busy. Clients that wait for busy links may just be
	// behind a rate limit.
	busyRate = 100_000
	// busyFor is the longest time for which past traffic makes sound links count as busy. Traffic from before a fault must not excuse the
	// fault.
	busyFor = 1500 * time.Millisecond
	// busyWhileLossy replaces busyFor while the links are lossy. It covers the pauses that TCP makes at a rate limit.
	busyWhileLossy = 6 * time.Second
	// slowCall is the duration of a call at which a disk counts as slow. A ring can wait for a few such calls in a row.
	slowCall = 100 * time.Millisecond
	// maxProbeBytesInFlight is how far, in bytes, Links.PayloadBytes may drop temporarily while probes are in flight. A larger drop means that probes were
	// lost with their link.
	maxProbeBytesInFlight = 512 << 10
)

// A standstill is a tick (heartbeat interval) at which clients wait for a node, and neither busy links nor a slow disk explain that. A node
// holds up work if standstillTicks of the last standstillWindow ticks were standstills. That is longer than the search for a detour takes,
// and leaves the node's masters the time to move.
const (
	standstillTicks  = 6
	standstillWindow = 30
)

// noteTraffic extends the time for which this node's links count as busy. carried is the present Links.PayloadBytes. Each new byte adds as much time as it
// would take at busyRate, up to a limit, so that a single burst does not pass for a flood.
func (c *core) noteTraffic(now time.Duration, carried int64) {
	earned := time.Duration(max(carried-c.carried, 0)) * (time.Second / busyRate)
	until := max(c.busyUntil, now-c.t.Interval) + earned
	longest := busyFor
	if c.lossyOutsiders[c.self] {
		longest = busyWhileLossy
	}
	c.busyUntil = max(c.busyUntil, min(until, now+longest))
	// c.carried stays at the highest value seen, so that a temporary drop is not counted as new traffic when it ends. It follows only a
	// drop beyond maxProbeBytesInFlight.
	c.carried = min(max(c.carried, carried), carried+maxProbeBytesInFlight)
}

// standstills has a bit for each of the last ticks, with the newest in the lowest bit. A bit is set if that tick was a standstill. Bad
// links stop work intermittently, so a single tick proves nothing.
type standstills uint32

// countInLast counts the standstills within the given number of most recent ticks.
func (s standstills) countInLast(ticks int) int { return bits.OnesCount32(uint32(s) & (1<<ticks - 1)) }

// persistent reports whether the newest tick was a standstill, and at least standstillTicks of the last standstillWindow ticks were.
func (s standstills) persistent() bool {
	return s.countInLast(1) > 0 && s.countInLast(standstillWindow) >= standstillTicks
}

// noteStandstills records for each peer whether this tick is a standstill: some node reports that clients wait for the peer, and the peer's links
// are not busy. A slow disk on any node clears the whole record, because it shows at some ticks only and so explains the earlier ones too.
func (c *core) noteStandstills(now time.Duration) {
	slow := c.anyReports(now, func(r report) bool { return r.Slow })
	for _, name := range c.sortedPeers {
		p := c.peers[name]
		itself := p.last.Report
		if itself == nil || slow {
			p.standstills = 0
			continue
		}
		p.standstills <<= 1
		// A report is valid until the next one is due. Beyond that, silence does not extend the time for which the links count as busy.
		busy := itself.BusyFor > 0 && now < p.lastAt+c.t.Interval+itself.BusyFor
		awaits := func(r report) bool { return slices.Contains(r.Awaited, name) }
		if !busy && (awaits(*itself) || c.anyReports(now, awaits)) {
			p.standstills |= 1
		}
	}
}
