package vitals

import "time"

// ProcessorUse holds the operating system's CPU counters for a process. Counters that the system lacks are zero.
type ProcessorUse struct {
	Processors int
	// Run and Waited are the total times that the threads ran and waited for a processor. Turns is the number of times that they were
	// scheduled.
	Run, Waited time.Duration
	Turns       int64
	// Throttled is the time for which a CPU limit has stopped the process, summed over the processors.
	Throttled time.Duration
	// ThrottledPeriods is the total length of the limit's periods in which the process was stopped. ThrottledQuota is the processor time
	// that the limit allowed in those periods.
	ThrottledPeriods, ThrottledQuota time.Duration
}

// throttledSince returns the wall-clock time for which a CPU limit has stopped the process since the sample last. In a throttled period,
// the processors first use up the quota and then all wait. So the stop takes the same share of the period as of the summed processor time,
// however many processors there are.
func (u ProcessorUse) throttledSince(last ProcessorUse) time.Duration {
	summed := max(u.Throttled-last.Throttled, 0)
	periods, quota := u.ThrottledPeriods-last.ThrottledPeriods, u.ThrottledQuota-last.ThrottledQuota
	if periods <= 0 || quota <= 0 {
		return summed // the limit is unknown, or has been changed
	}
	return min(summed, time.Duration(float64(periods)*float64(summed)/float64(summed+quota)))
}

// Processor says how short of processor time a node has recently been. Shares are from 0 to 1.
type Processor struct {
	// Throttled is the share of time in which a CPU limit stopped the node. Waiting is the share in which other programs kept it waiting.
	// Busy is the share of its processors that it used.
	Throttled float64 `msgpack:"throttled"`
	Waiting   float64 `msgpack:"waiting"`
	Busy      float64 `msgpack:"busy"`
	// Turn is how long a thread waited each time before it was scheduled.
	Turn Reading `msgpack:"turn"`
}

// processorMeter turns samples of ProcessorUse into recent readings. It stores a share as a duration, where one second means 100 %.
type processorMeter struct {
	last                           ProcessorUse
	at                             time.Time
	totalThrottled                 time.Duration
	throttled, waiting, busy, turn RecentDurations
}

// RecordProcessorUse records a sample of the system's counters. Call it once per Period.
func (m *Meter) RecordProcessorUse(u ProcessorUse) {
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.processor.add(now, u)
}

// add converts the growth of the counters since the last sample to shares of the elapsed time.
func (p *processorMeter) add(now time.Time, u ProcessorUse) {
	last, since := p.last, p.at
	p.last, p.at = u, now
	if since.IsZero() || !now.After(since) {
		return
	}
	// The counts fall when a thread ends, or the process is moved to another control group.
	share := func(d time.Duration) time.Duration {
		return min(time.Duration(float64(max(d, 0))/now.Sub(since).Seconds()), time.Second)
	}
	throttled := min(u.throttledSince(last), now.Sub(since))
	p.totalThrottled += throttled
	p.throttled.Add(now, share(throttled), 1)
	p.waiting.Add(now, share(u.Waited-last.Waited), 1)
	p.busy.Add(now, share((u.Run-last.Run)/time.Duration(max(u.Processors, 1))), 1)
	p.turn.Add(now, max(u.Waited-last.Waited, 0)/time.Duration(max(u.Turns-last.Turns, 1)), 1)
}

func (p *processorMeter) read(now time.Time) Processor {
	share := func(r *RecentDurations) float64 { return r.Read(now).Took.Seconds() }
	return Processor{Throttled: share(&p.throttled), Waiting: share(&p.waiting), Busy: share(&p.busy), Turn: p.turn.Read(now)}
}
