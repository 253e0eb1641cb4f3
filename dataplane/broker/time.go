package broker

import (
	"context"
	"time"

	"warren/metadata/base/clock"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// The cluster measures durations, such as a message's time to live, in even time, which never jumps. So setting the machines' clocks makes
// no message expire early. The calendar, a part of the metadata, translates even time into real time for timestamps. This file keeps the
// calendar up to date (docs/design/time.md).

const (
	// calendarPoll is how often the leader checks whether the machines' clocks were set.
	calendarPoll = 500 * time.Millisecond
	eraTimeout   = 2 * time.Second
)

// Time returns the even time that all nodes of the cluster share. It advances steadily, and does not jump when a clock is set.
func (n *Node) Time() clock.Even { return n.detector.Time() }

// Calendar translates between Time and real time.
func (n *Node) Calendar() clock.Calendar { return n.detector.Calendar() }

// Now is the real time by the median of the nodes' clocks.
func (n *Node) Now() time.Time { return clock.Read(n).Real.Time() }

// RealTime converts t, which this process got from time.Now, to the real instant, whatever the machine's clock showed.
func (n *Node) RealTime(t time.Time) time.Time { return n.detector.RealTime(t) }

// keepCalendar calls updateCalendar periodically while the node is up, until ctx ends.
func (n *Node) keepCalendar(ctx context.Context) {
	for retry.Sleep(ctx, calendarPoll) {
		if n.Up() {
			n.updateCalendar(ctx)
		}
	}
}

// updateCalendar begins a new era if this node leads and the clocks were set. An era is a period with one offset between the even time and
// real time.
func (n *Node) updateCalendar(ctx context.Context) {
	if !n.meta.IsLeader() {
		return
	}
	offset, due := n.detector.NextEra()
	if !due {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, eraTimeout)
	defer cancel()
	step := time.Duration(offset-n.Calendar().Offset()) * time.Millisecond
	_, err := n.meta.Propose(ctx, &state.BeginEra{From: n.Time(), Offset: offset})
	if err != nil {
		n.log.Debug("the calendar is updated at the next look", "error", err)
	} else if step.Abs() >= time.Second {
		n.log.Info("the nodes' clocks were set; timestamps follow them, and no message expires for it", "step", step)
	}
}
