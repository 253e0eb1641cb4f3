package selection

import (
	"fmt"
	"strings"
	"testing"
	"time"
	_ "time/tzdata"

	"warren/metadata/base/clock"
)

func inBerlin(t *testing.T, text string) time.Time {
	zone, err := time.LoadLocation("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	now, err := time.ParseInLocation(time.DateTime, text, zone)
	if err != nil {
		t.Fatal(err)
	}
	return now
}

func TestLocalMoments(t *testing.T) {
	for _, c := range []struct {
		now, text string
		isEnd     bool
		want      string
	}{
		{"2027-01-09 15:00:00", "14:02", false, "2027-01-09T13:02:00Z"},
		{"2027-01-09 15:00:00", "14:02:11", true, "2027-01-09T13:02:11.999Z"},
		{"2027-01-09 00:10:00", "23:50", false, "2027-01-08T22:50:00Z"},
		{"2027-01-09 14:02:00", "14:02:11", false, "2027-01-09T13:02:11Z"}, // the operator's clock is behind
		{"2027-01-09 23:59:58", "00:00:03", false, "2027-01-09T23:00:03Z"},
		{"2027-01-09 15:00:00", "2027-01-08", false, "2027-01-07T23:00:00Z"},
		{"2027-01-09 15:00:00", "2027-01-08", true, "2027-01-08T22:59:59.999Z"},
		{"2027-01-09 15:00:00", "2027-01-08 09:30", false, "2027-01-08T08:30:00Z"},
		{"2027-01-09 15:00:00", "2027-01-08T09:30:01", false, "2027-01-08T08:30:01Z"},
		{"2027-01-09 15:00:00", "2027-01-08T09:30:01.5-05:00", true, "2027-01-08T14:30:01.5Z"},
		{"2027-01-09 15:00:00", "1d30m", false, "2027-01-08T13:30:00Z"},
		{"2026-10-25 09:00:00", "02:30", false, "add the offset"},
		{"2026-10-25 09:00:00", "03:30", false, "2026-10-25T02:30:00Z"},
		{"2027-03-28 09:00:00", "02:30", false, "add the offset"},
		{"2027-01-09 15:00:00", "14", false, "it must be a time such as"},
		{"2027-01-09 15:00:00", "", false, "it must be a time such as"},
		{"2027-01-09 15:00:00", "01/08/2027", false, "it must be a time such as"},
		{"2027-01-09 15:00:00", "-5m", false, "it must be a time such as"},
	} {
		now := inBerlin(t, c.now)
		m, err := ParseLocalMoment(c.text, c.isEnd, now)
		got := clock.Real(m.Resolve(clock.Exact(now).Even, nil)).Time().UTC().Format(time.RFC3339Nano)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%q at %s is %s, want %s", c.text, c.now, got, c.want)
		}
	}
}

func TestLocalTextIsReadAsTheSameSecond(t *testing.T) {
	now := inBerlin(t, "2026-10-25 09:00:00")
	for ago, want := range map[time.Duration]string{
		1500 * time.Millisecond: "08:59:58", 390 * time.Minute: "2026-10-25T02:30:00+01:00", 30 * time.Hour: "2026-10-24T04:00:00",
	} {
		if got := LocalText(clock.RealOf(now.Add(-ago)), now); got != want {
			t.Errorf("%v ago is %s, want %s", ago, got, want)
		}
	}
}

func TestTokenCannotNameQueues(t *testing.T) {
	c := RemovedCursor{
		Began: 5, Silent: []string{"b"}, After: ID{1, 2, 3}, BatchAfter: 4, Batch: &QueueBatch{Queues: []BatchQueue{{ID: 1}}},
	}
	got, err := ParseToken(c.Token())
	if c.Batch = nil; err != nil || fmt.Sprint(got) != fmt.Sprint(c) {
		t.Errorf("the token gives %v, %v", got, err)
	}
}

func TestUnknownPeriodsAreMergedAndBounded(t *testing.T) {
	var c Caveats
	c.AddUnknown(Unknown{Queue: "a", From: 5, Until: 6, Reason: "x"})
	c.AddUnknown(Unknown{Queue: "b", From: 7, Reason: "x"})
	if want := (Unknown{Queue: "a", OtherQueues: 1, From: 5, Reason: "x"}); len(c.Unknown) != 1 || c.Unknown[0] != want {
		t.Errorf("two queues with one reason give %v", c.Unknown)
	}
	for i := range 100 {
		c.AddUnknown(Unknown{Queue: "a", From: clock.Real(10 + i), Until: clock.Real(11 + i), Reason: "y"})
	}
	if last := c.Unknown[len(c.Unknown)-1]; len(c.Unknown) != mostUnknown || last.Until != 110 {
		t.Errorf("there are %d periods, and the last is %v", len(c.Unknown), last)
	}
}
