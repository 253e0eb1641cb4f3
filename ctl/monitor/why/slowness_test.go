package why

import (
	"strings"
	"testing"
	"time"

	"warren/dataplane/base/info/vitals"
	"warren/metadata/state"
)

func millis(n float64) vitals.Reading {
	return vitals.Reading{Took: time.Duration(n * float64(time.Millisecond)), Periods: 6}
}

// The queue is on a and b, and its publishers are at a. The simulation has the cases that need no processor.
func TestSlownessBlamesTheRightStep(t *testing.T) {
	q := &state.Queue{ID: 1, Durable: true, Master: "a", Status: state.QueueRunning,
		Members: []state.Member{{Node: "a", State: state.MemberUp}, {Node: "b", State: state.MemberUp}}}
	for name, tc := range map[string]struct {
		confirm, disk, trip float64
		processor           vitals.Processor
		older, slowDisk     bool
		want                string
	}{
		"a limit lengthens all times": {confirm: 90, disk: 40, trip: 40, processor: vitals.Processor{Throttled: 0.6},
			want: "86 ms of that is the processor of b: its processor limit stops the node for up to 60% of the time."},
		"a busy node": {confirm: 90, disk: 5, trip: 14, processor: vitals.Processor{Busy: 0.97}, want: "keeps its processors 97% busy."},
		"a slow disk on a crowded machine": {confirm: 130, disk: 120, trip: 2, processor: vitals.Processor{Waiting: 0.8, Turn: millis(2)},
			slowDisk: true, want: "is the disk of b."},
		"a full link":   {confirm: 3000, disk: 2, trip: 90, want: "3.0 s of that is the link between a and b, where messages wait to be sent."},
		"a long line":   {confirm: 900, disk: 2, trip: 1, want: "wait behind earlier ones, or are large."},
		"an older node": {confirm: 130, trip: 1, older: true, want: "The times of b are unknown."},
	} {
		v := Vitals{
			"a": {
				Disk: millis(2), Links: map[string]vitals.Link{"b": {Reading: millis(tc.trip), Usual: time.Millisecond}},
				Confirms: map[uint64]vitals.Confirms{1: {Reading: millis(tc.confirm), Persistent: true}},
			},
			"b": {Disk: millis(tc.disk), DiskLatency: millis(tc.disk), Processor: tc.processor},
		}
		if tc.older {
			delete(v, "b")
		}
		if got := v.ExplainSlowConfirms(q).Text; !strings.HasSuffix(got, tc.want) || v.SlowDisk("b") != tc.slowDisk {
			t.Errorf("%s: %q; the disk is slow: %t", name, got, v.SlowDisk("b"))
		}
	}
}
