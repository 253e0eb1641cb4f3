package vitals

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestBusyDiskHasNoLatencyAndAnIdleOneNoReading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Meter
		m.DiskCommitted(66*time.Millisecond, 8e6)
		if r := m.Readings(); r.Disk.Took != 66*time.Millisecond || r.DiskLatency.Took >= SlowDisk || r.Disk.IsSustained() {
			t.Errorf("after one large write: %+v", r)
		}
		time.Sleep(periods * Period)
		if r := m.Readings(); r.Disk != (Reading{}) || m.Totals().DiskCommits.Count != 1 {
			t.Errorf("later: %+v", r)
		}
	})
}

func TestProcessorCountsFromTheStartOfTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Meter
		u := ProcessorUse{Processors: 2, Throttled: time.Hour}
		for range 5 {
			m.RecordProcessorUse(u)
			time.Sleep(Period)
			u.Throttled, u.Run = u.Throttled+Period/2, u.Run+Period/2
		}
		m.RecordProcessorUse(ProcessorUse{Processors: 2}) // it was moved to another group
		if p := m.Readings().Processor; p.Throttled != 0.5 || p.Busy != 0.25 || m.Totals().Throttled != 2*Period {
			t.Errorf("%+v, and %s in all", p, m.Totals().Throttled)
		}
	})
}

func TestLinkThatStaysSlowBecomesUsual(t *testing.T) {
	var l linkMeter
	now := time.Unix(1e9, 0)
	ping := func(took, span time.Duration) time.Duration {
		for end := now.Add(span); now.Before(end); now = now.Add(Period) {
			l.add(now, took)
		}
		return l.usual
	}
	ping(time.Millisecond, 40*time.Hour)
	if soon, late := ping(time.Second, 23*time.Hour), ping(time.Second, 2*time.Hour); soon != time.Millisecond || late != time.Second {
		t.Errorf("%s is usual within a day, and %s after it", soon, late)
	}
}

func TestThrottledTimeDoesNotGrowWithTheProcessors(t *testing.T) {
	const period, stop = 100 * time.Millisecond, 20 * time.Millisecond
	for _, processors := range []time.Duration{1, 2, 64} {
		var meter processorMeter
		began := time.Now()
		meter.add(began, ProcessorUse{})
		meter.add(began.Add(time.Second), ProcessorUse{
			Throttled: processors * stop, ThrottledPeriods: period, ThrottledQuota: processors * (period - stop),
		})
		if got := meter.totalThrottled.Round(time.Millisecond); got != stop {
			t.Errorf("a stop of %v on %d processors counts as %v", stop, processors, got)
		}
	}
}
