package queue_test

import (
	"testing"

	"warren/dataplane/base/info"
	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/metadata/base/clock"
)

func unrouted() (routed bool, bounded []string) { return false, nil }

func TestReturnLossOfAFullQueue(t *testing.T) {
	lettered := queue.Settings{MaxLength: limit(3), DeadLetter: true}
	for name, c := range map[string]struct {
		settings queue.Settings
		routed   bool
		bounded  []string
		want     info.ReturnLoss
	}{
		"no limit":           {settings: queue.Settings{DeadLetter: true}},
		"all fit":            {settings: queue.Settings{MaxLength: limit(4), MaxBytes: limit(4)}},
		"length":             {settings: queue.Settings{MaxLength: limit(3)}, routed: true, want: info.ReturnLoss{Overflow: 1}},
		"bytes":              {settings: queue.Settings{MaxBytes: limit(3)}, want: info.ReturnLoss{Overflow: 2}},
		"refuses instead":    {settings: queue.Settings{MaxLength: limit(3), Overflow: queue.RejectPublish}},
		"keeps its letters":  {settings: queue.Settings{MaxLength: limit(3), DeadLetter: true, KeepLetters: true}},
		"letters are routed": {settings: lettered, routed: true},
		"letters are lost":   {settings: lettered, want: info.ReturnLoss{Overflow: 1, Growing: true}},
		"the target has a limit": {
			settings: lettered, routed: true, bounded: []string{"q"}, want: info.ReturnLoss{Overflow: 1, Bounded: []string{"q"}, Growing: true},
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, queue.Options{})
			r.set(c.settings)
			r.fill("a b")
			wantEqual(t, "while nothing is held", r.proc.ReturnLoss(unrouted), nil)
			r.consume("c", 1, origin.Consume{Prefetch: 2})
			r.fill("c d")
			wantEqual(t, "loss", r.proc.ReturnLoss(func() (bool, []string) { return c.routed, c.bounded }), &c.want)
		})
	}
}

func TestReturnLossCountsTheSurplusAsRoom(t *testing.T) {
	r := withSurplus(t, queue.Settings{MaxLength: limit(1), MaxBytes: limit(1)})
	r.consume("c", 1, origin.Consume{})
	wantEqual(t, "loss", r.proc.ReturnLoss(unrouted), &info.ReturnLoss{})
}

// holdingExpiries is a queue whose consumer has held messages with these expiries since the time 1000.
func holdingExpiries(t *testing.T, limits queue.Limits, expiries ...clock.Even) *rig {
	r := newRig(t, queue.Options{Limits: limits})
	r.at(1000)
	r.consume("c", 1, origin.Consume{})
	for _, expiry := range expiries {
		r.send("b", 1, message.Message{Body: body("m"), Expiry: expiry})
	}
	r.stable()
	return r
}

func TestReturnLossCountsHeldMessagesThatHaveExpired(t *testing.T) {
	r := holdingExpiries(t, queue.Limits{}, 0, 1500, 3000)
	for _, step := range []struct {
		now  clock.Even
		want info.ReturnLoss
	}{
		{1999, info.ReturnLoss{Growing: true}}, // a prompt consumer may still finish the expired message
		{2000, info.ReturnLoss{Expired: map[string]uint64{"c": 1}, Growing: true}},
		{3000, info.ReturnLoss{Expired: map[string]uint64{"c": 2}}},
	} {
		r.at(step.now)
		wantEqual(t, "loss", r.proc.ReturnLoss(unrouted), &step.want)
	}
}

func TestNewMasterReadsTheExpiriesOfHeldMessagesByPortions(t *testing.T) {
	for _, limits := range []queue.Limits{{DatedReads: 2}, {DatedBytes: 2}} {
		r := holdingExpiries(t, limits, 1100, 1100, 1100)
		r.at(1100)
		r.failover("b", len(r.b.log), true)
		wantEqual(t, "first answer", r.proc.ReturnLoss(unrouted), &info.ReturnLoss{Expired: map[string]uint64{"c": 2}, Growing: true})
		wantEqual(t, "second answer", r.proc.ReturnLoss(unrouted), &info.ReturnLoss{Expired: map[string]uint64{"c": 3}})
	}
}
