package queue_test

import (
	"math"
	"testing"

	"warren/dataplane/queue"
)

func TestGrowthFollowsTheLength(t *testing.T) {
	for name, tc := range map[string]struct {
		settings queue.Settings
		want     float64
	}{
		"messages stay":   {queue.Settings{}, 10},
		"messages expire": {queue.Settings{TTL: limit(1000)}, 0},
	} {
		r := newRig(t, queue.Options{})
		r.set(tc.settings)
		for range 120 {
			r.at(r.now + 100)
			r.pub("b", 1, "m")
			r.stable()
		}
		if c := r.proc.Counters(); math.Abs(c.Messages.Growth.Ready-tc.want) > 0.5 || c.IsStable {
			t.Errorf("%s: growth %+v, steady %t; want %v a second, not steady", name, c.Messages.Growth, c.IsStable, tc.want)
		}
		for range 3 {
			r.at(r.now + 5000)
		}
		if c := r.proc.Counters(); c.Messages.Growth.Ready != 0 || !c.IsStable {
			t.Errorf("%s, after a pause: growth %+v, steady %t; want 0, steady", name, c.Messages.Growth, c.IsStable)
		}
	}
}
