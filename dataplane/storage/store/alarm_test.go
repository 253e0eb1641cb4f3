package store

import (
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/pack"
)

func TestDiskAlarmEndsWithAMarginOrAfterSomeTime(t *testing.T) {
	const limit, margin = 100, 10
	var alarm diskAlarm
	now := time.Unix(1, 0)
	for _, step := range []struct {
		what  string
		after time.Duration
		free  int64
		on    bool
	}{
		{"at the limit without an alarm", 0, limit, false},
		{"below the limit", 0, limit - 1, true},
		{"just above the limit", time.Hour, limit + margin - 1, true},
		{"below the limit again", alarmSettleTime - 1, limit - 1, true},
		{"at the limit", 1, limit, true},
		{"at the limit for almost long enough", alarmSettleTime - 1, limit, true},
		{"at the limit for long enough", 1, limit, false},
		{"below the limit once more", 0, 0, true},
		{"at the margin", 0, limit + margin, false},
	} {
		now = now.Add(step.after)
		alarm = alarm.after(step.free, limit, margin, now)
		if alarm.on != step.on {
			t.Errorf("%s: the alarm is on: %v", step.what, alarm.on)
		}
	}
}

func TestFreeSpaceAroundTheLimitRaisesOneAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := tinyDisk(t, 0)
		limit := r.s.space.alarm()
		for range 10 {
			r.leave(limit - 100_000)
			r.free()
			r.leave(limit + 100_000)
			if r.alarmEnds(time.Second) {
				t.Fatal("the alarm has ended within a second")
			}
		}
		if !r.alarmEnds(alarmSettleTime) {
			t.Error("the alarm lasts")
		}
	})
}

func TestRemovalKind(t *testing.T) {
	for name, c := range map[string]struct {
		removed []backingqueue.Range
		want    pack.Removal
	}{
		"an acknowledgement":                   {[]backingqueue.Range{{First: 1001, Last: 1010}}, pack.Gradual},
		"a range that begins before the queue": {[]backingqueue.Range{{First: 0, Last: 1010}}, pack.Gradual},
		"a purge":                              {[]backingqueue.Range{{First: 0, Last: ^uint64(0)}}, pack.AtOnce},
		"a purge around unacknowledged ones":   {[]backingqueue.Range{{First: 1002, Last: 1049}, {First: 1051, Last: 1099}}, pack.AtOnce},
	} {
		if got := removalKind(c.removed, 1001, 1100); got != c.want {
			t.Errorf("%s: kind %d, want %d", name, got, c.want)
		}
	}
}
