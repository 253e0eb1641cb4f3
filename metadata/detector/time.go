package detector

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"warren/metadata/base/clock"
)

// Messages and unused queues must expire at the same moment on every node, whatever the nodes' clocks show: a master may move at any time,
// and setting a clock must not make anything expire early. So the nodes of a cluster share a time. It starts from the members' clocks, and
// advances by each node's count of elapsed time. The leader's heartbeats carry the authoritative value, and a new leader continues from its
// own reading. A node that starts has only a guess from its clock, which may be wrong, so it sends no time until it has the cluster's.

const (
	// timeTolerance is how far the leader's time may seem to be behind, because heartbeats take time to arrive.
	timeTolerance = 200 * time.Millisecond
	// timeSamples is how many heartbeats must agree before this node's time is set back, since a single one may have been delayed.
	timeSamples = 10
	// timeWait is how long a starting node waits for the leader's time. It is also the longest delay of a heartbeat that the node allows
	// for.
	timeWait = 3 * time.Second
	// guessDelay is how far the guesses of other nodes may seem to be behind because their heartbeats were delayed.
	guessDelay = 1500 * time.Millisecond
)

// sharedTime is this node's reading of the cluster's time. Readers need no lock. A reading passes three stages. It is a guess until has is
// set by the first time that another node sends, or by this node becoming the leader. Until known is set, any node may still advance it,
// and a prompt answer of the leader may set it back at once. From then on it follows the leader, and goes back only after timeSamples
// heartbeats agree (adjustTo).
type sharedTime struct {
	ahead atomic.Int64 // the cluster's time minus the local elapsed time, in milliseconds
	has   atomic.Bool  // the reading is the cluster's time, and no longer a guess from this machine's clock
	known atomic.Bool  // the start is over: this node has led, has a prompt answer of the leader, or has given up waiting for one

	mu           sync.Mutex
	maybeDelayed bool          // the heartbeats from which the time was taken may all have been delayed
	firstLedAt   time.Duration // when this node first led; 0: never
	asked        time.Duration // when a node that seemed to be behind was last asked for a prompt answer
	behind       []int64       // by how much the leader's time seemed to be behind, newest last
}

// at returns the cluster's time when the local elapsed time is now.
func (t *sharedTime) at(now time.Duration) clock.Even {
	return clock.Even(now.Milliseconds() + t.ahead.Load())
}

// guess sets the time to a guess, unless this node has the cluster's time or has finished its start.
func (t *sharedTime) guess(now time.Duration, to clock.Even) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.has.Load() && !t.known.Load() {
		t.ahead.Add(to.Sub(t.at(now)))
	}
}

// guessTime guesses the cluster's time from this machine's clock and from what the node stored when it last ran: the cluster's lead over
// the clock (TimeAhead), and a time that the cluster had already reached (TimeReached). It is repeated at each tick, because the clock may
// be set while the node waits for the others.
func (d *Detector) guessTime() {
	byClock := clock.Even(d.cfg.Wall()).Add(d.cfg.TimeAhead)
	d.time.guess(d.cfg.Clock(), max(byClock, d.cfg.TimeReached))
}

// medianGuess is the median of the members' guesses. Of two middle ones it is the earlier, by which no message expires early.
func (c *core) medianGuess(now time.Duration, members []string, own clock.Even) clock.Even {
	ahead := []int64{0}
	for _, member := range members {
		if p := c.peers[member]; member != c.self && p != nil && p.last.EstimatedTime != 0 {
			ahead = append(ahead, p.last.EstimatedTime.Sub(own)+(now-p.lastAt).Milliseconds())
		}
	}
	median := clock.Median(ahead, math.MinInt64)
	if median < 0 && median >= -guessDelay.Milliseconds() {
		return own
	}
	return own.Add(median)
}

// timeToSend returns the time to send in a heartbeat, or 0 if this node has only a guess.
func (t *sharedTime) timeToSend(now time.Duration) clock.Even {
	if !t.has.Load() {
		return 0
	}
	return t.at(now)
}

// lead is called while this node leads, and reports whether it has the cluster's time. If no member has sent a time, guess becomes the
// cluster's time, once all members were heard or after timeout. If the time came from heartbeats that may have been delayed, lead returns
// false until a prompt one arrives or timeout has passed.
func (t *sharedTime) lead(now, timeout time.Duration, allHeard bool, guess clock.Even) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.firstLedAt == 0 {
		t.firstLedAt = now
	}
	memberMayKnow := !t.has.Load() && !allHeard
	if (t.maybeDelayed || memberMayKnow) && now-t.firstLedAt < timeout {
		return false
	}
	if !t.has.Load() && !t.known.Load() {
		t.ahead.Add(guess.Sub(t.at(now)))
	}
	t.has.Store(true)
	t.known.Store(true)
	return true
}

// adjustTo adjusts this node's time to the time theirs in a heartbeat. During the start any node's time is taken, and afterwards the leader's. A later
// time is taken at once, since no delay can make a sender seem ahead. An earlier time is taken only after timeSamples heartbeats agree, or from the
// leader's first prompt answer. prompt means that the heartbeat was under way for at most timeTolerance.
func (t *sharedTime) adjustTo(now time.Duration, theirs clock.Even, leader, prompt bool) {
	if leader && (prompt || theirs == 0) { // a leader that has no time yet sends 0
		defer t.known.Store(true)
	}
	if theirs == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	// ahead is by how much the sender's time is ahead of this node's. doubted says that this node's time came only from heartbeats that may
	// have been delayed. Each case below that does not return moves this node's time by ahead.
	ahead, doubted := theirs.Sub(t.at(now)), t.maybeDelayed
	t.maybeDelayed = !prompt && (doubted || !t.has.Load())
	switch {
	case !t.has.Load(): // any node's time is better than a guess
	// this node has taken a follower's time that is ahead of the leader's
	case leader && prompt && !t.known.Load() && ahead < -timeTolerance.Milliseconds():
	case !leader && ((t.known.Load() && !doubted) || ahead <= 1): // a follower may only advance a time that is not settled yet
		return
	case ahead > 1: // more than rounding: no delay makes the leader seem ahead
	case ahead >= -timeTolerance.Milliseconds():
		t.behind = t.behind[:0]
		return
	default:
		t.behind = append(t.behind, -ahead)
		if len(t.behind) < timeSamples {
			return
		}
		for _, d := range t.behind { // go back by the smallest of the samples
			ahead = max(ahead, -d)
		}
	}
	t.ahead.Add(ahead)
	t.has.Store(true)
	t.behind = t.behind[:0]
}

// mayBeLate reports whether the time in a heartbeat could seem to be behind only because the heartbeat was in flight for up to transit.
// Such a heartbeat must not set the time back, even on a starting node. The next prompt heartbeat would set it forward again, and messages
// would expire early.
func (t *sharedTime) mayBeLate(now time.Duration, theirs clock.Even, transit time.Duration) bool {
	behind := t.at(now).Sub(theirs)
	return behind > timeTolerance.Milliseconds() && behind <= transit.Milliseconds()+1
}

// ignoreDelayed records that a heartbeat's time was ignored because the heartbeat may have been delayed. It reports whether to ask the sender for a
// prompt answer, which shows whether its time is really behind. It asks at most once per interval.
func (t *sharedTime) ignoreDelayed(now, interval time.Duration) (ask bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.maybeDelayed = t.maybeDelayed || !t.has.Load()
	if now-t.asked < interval {
		return false
	}
	t.asked = now
	return true
}

// leaderHasTime says whether this node, which leads, has the cluster's time.
func (d *Detector) leaderHasTime() bool {
	now, allHeard := d.cfg.Clock(), true
	guess := d.time.at(now)
	if !d.time.has.Load() {
		members := d.cfg.Members()
		d.mu.RLock()
		allHeard = d.core.heardAll(members)
		guess = max(d.core.medianGuess(now, members, guess), d.cfg.TimeReached)
		d.mu.RUnlock()
	}
	return d.time.lead(now, d.memberWait(), allHeard, guess)
}

// memberWait is for how long a leader without the cluster's time waits for silent members.
func (d *Detector) memberWait() time.Duration { return 2 * d.cfg.Timing.Interval }

// Time returns the time that all nodes of the cluster share. Setting a clock does not move it.
func (d *Detector) Time() clock.Even { return d.time.at(d.cfg.Clock()) }

// SharedTime is Time, and 0 while that is only this node's guess.
func (d *Detector) SharedTime() clock.Even { return d.time.timeToSend(d.cfg.Clock()) }

// LearnTime waits until Time is the cluster's: until this node leads, or the leader has answered promptly. It gives up when ctx ends,
// and after three seconds or six heartbeats. A node calls it before its queues run, since their messages would expire by its own clock.
func (d *Detector) LearnTime(ctx context.Context) {
	defer func() { d.compareClocks(d.cfg.Members()) }()
	late := time.NewTimer(max(timeWait, 3*d.memberWait()))
	defer late.Stop()
	again := time.NewTicker(d.cfg.Timing.Interval)
	defer again.Stop()
	for asked := ""; ; {
		d.mu.RLock()
		heard := d.heard
		d.mu.RUnlock()
		leader, _ := d.cfg.Raft.Leader()
		leadsWithTime := leader == d.cfg.Self && d.leaderHasTime()
		if leadsWithTime || d.time.known.Load() {
			return
		}
		if leader != "" && leader != d.cfg.Self && leader != asked {
			d.send(leader, true) // true: the leader answers at once
			asked = leader
		}
		select {
		case <-ctx.Done():
			return
		case <-late.C:
			d.time.known.Store(true)
		case <-heard:
		case <-again.C:
			asked = ""
		}
	}
}
