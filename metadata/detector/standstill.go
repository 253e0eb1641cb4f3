package detector

import (
	"math/bits"
	"slices"
	"time"
)

const (
	// trickle is how many bytes a second may still pass a link that loses a third of its packets.
	trickle = 50_000
	// busyFor is how long a flood counts at most. It outlasts the losses by which a link counts as lossy.
	busyFor = 6 * time.Second
	// busyBeforeLosses is how long it counts while the node's links are not lossy. It covers the three looks that find a link lossy.
	busyBeforeLosses = 1500 * time.Millisecond
	// slowCall is from when a disk counts as slow. A ring can wait for a few calls in a row.
	slowCall = 100 * time.Millisecond
	// probesUnderWay is by how many bytes Links.Work may fall and come back. More were lost with their link.
	probesUnderWay = 512 << 10
)

// busyRate is from how many bytes a second a node's links count as busy: whoever waits for them may be behind a rate limit.
// The trickles of bad links add up, while a limit is for the whole node. So the rate stays below a third of a limit of 5 Mbit/s.
func busyRate(voters int) int {
	links := min(max(voters-1, 2), 4)
	return links * trickle
}

// noteTraffic lets each byte count for as long as it would take at busyRate, so that a single burst does not pass for a flood.
// What sound links have carried says little of what they carry once they lose packets.
func (c *core) noteTraffic(now time.Duration, carried int64, voters int) {
	earned := time.Duration(max(carried-c.carried, 0)) * (time.Second / time.Duration(busyRate(voters)))
	most := busyBeforeLosses
	if c.limping[c.self] {
		most = busyFor
	}
	until := max(c.busyUntil, now-c.t.Interval) + earned
	c.busyUntil = max(c.busyUntil, min(until, now+most))
	c.carried = min(max(c.carried, carried), carried+probesUnderWay)
}

// standstills has a bit for each of the last ticks, the newest lowest. It is set if clients waited for a node although its
// links were not busy and no disk was slow. Bad links stop work in fits, so no single tick tells.
type standstills uint16

// among is how many of the last ticks were standstills.
func (s standstills) among(ticks int) int { return bits.OnesCount16(uint16(s) & (1<<ticks - 1)) }

// lately says that work has stood still for longer than one burst behind a rate limit explains.
func (s standstills) lately() bool { return s.among(10) >= 3 }

// mostly says that work stands still, and has for longer than the search for a detour takes.
func (s standstills) mostly() bool { return s.among(1) > 0 && s.among(12) >= 8 }

// noteStandstills lets traffic excuse only the ticks for which it counts. A slow disk shows at some ticks only, and so explains
// the earlier ones, too.
func (c *core) noteStandstills(now time.Duration) {
	slow := c.anyReports(now, func(r report) bool { return r.Slow })
	for _, name := range c.order {
		p := c.peers[name]
		itself := p.last.Report
		if itself == nil || slow {
			p.standstills = 0
			continue
		}
		p.standstills <<= 1
		// A report stands until the next is due. Beyond that, silence does not prolong the excuse.
		busy := itself.BusyFor > 0 && now < p.lastAt+c.t.Interval+itself.BusyFor
		awaits := func(r report) bool { return slices.Contains(r.Awaited, name) }
		if !busy && (awaits(*itself) || c.anyReports(now, awaits)) {
			p.standstills |= 1
		}
	}
}
