package alarms

import (
	"math"
	"testing"
	"time"
)

func TestDiskForecast(t *testing.T) {
	const mb, gb, limit = 1 << 20, 1 << 30, 50 << 20
	steady := func(perSecond int64) func(int64) int64 { return func(s int64) int64 { return s * perSecond } }
	for name, tc := range map[string]struct {
		room  int64
		used  func(second int64) int64
		own   float64 // share
		after time.Duration
		left  time.Duration // 0: no warning
	}{
		"a backlog":         {600 * mb, steady(2 * mb), 1, time.Minute, 4 * time.Minute},
		"another program":   {100 * gb, steady(mb), 0, 10 * time.Hour, 18*time.Hour + 27*time.Minute},
		"both":              {600 * mb, steady(2 * mb), 0.5, time.Minute, 4 * time.Minute},
		"a dump each hour":  {30 * gb, func(s int64) int64 { return s / 3600 * gb }, 0, 10 * time.Hour, 20 * time.Hour},
		"weeks of room":     {1000 * gb, steady(mb / 4), 1, 100 * time.Hour, 0},
		"one large file":    {10 * gb, func(s int64) int64 { return s + min(s/50, 1)*9*gb }, 0, time.Minute, 0},
		"files come and go": {10 * gb, func(s int64) int64 { return s % 60 * 4 * mb }, 1, time.Hour + 55*time.Second, 0},
		"it has stopped":    {600 * mb, func(s int64) int64 { return min(s, 200) * 2 * mb }, 1, 310 * time.Second, 0},
		"the alarm is on":   {60 * mb, steady(2 * mb), 1, time.Minute, 0},
	} {
		var trend Trend
		for s := int64(0); s <= int64(tc.after.Seconds()); s += 5 {
			at := time.Unix(s+1, 0)
			trend.Add(DiskSample{At: at, Free: limit + tc.room - tc.used(s), Own: int64(tc.own * float64(tc.used(s))), OwnAt: at})
		}
		f, warns := trend.Forecast(limit)
		if warns != (tc.left > 0) || (f.Left-tc.left).Abs() > tc.left/5 || warns && math.Abs(f.OwnRate/f.Rate-tc.own) > 0.01 {
			t.Errorf("%s: %+v, want %v", name, f, tc.left)
		}
		if len(trend.samples) > 400 {
			t.Errorf("%s: %d samples are kept", name, len(trend.samples))
		}
	}
}
