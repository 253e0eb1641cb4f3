package door

import (
	"testing"
	"time"
)

// waits is as much of a channel as the consumer timeout needs.
type waits struct {
	overdueSchedule
	unacked Deliveries
	nextTag uint64
}

func (w *waits) overdue(now time.Time, timeoutOf func(any) time.Duration) time.Duration {
	return w.overdueSchedule.overdue(now, func(now time.Time) Ages { return w.unacked.CollectAges(now, nil) }, timeoutOf)
}

// TestOverdue looks at a channel every minute: only a delivery that has waited for the whole timeout closes it.
func TestOverdue(t *testing.T) {
	const timeout = 30 * time.Minute
	var o waits
	now := time.Unix(1000, 0)
	give := func() { o.nextTag++; o.unacked.Add(o.nextTag, Token{}) }
	look := func(minutes int) (at int) {
		for i := range minutes {
			now = now.Add(time.Minute)
			if o.overdue(now, func(any) time.Duration { return timeout }) > 0 {
				return i + 1
			}
		}
		return 0
	}
	if look(60) != 0 {
		t.Fatal("overdue with nothing delivered")
	}
	for range 100 { // a consumer that is always behind, but never for long
		give()
		give()
		if look(20) != 0 {
			t.Fatal("overdue after 20 minutes")
		}
		if _, ok := o.unacked.Take(o.nextTag-1, true, nil); !ok {
			t.Fatal("no such delivery")
		}
		if look(9) != 0 {
			t.Fatal("overdue after 29 minutes")
		}
		o.unacked.Take(o.nextTag, true, nil)
	}
	give()
	give()
	o.unacked.Take(o.nextTag, false, nil)
	for range 10 { // later ones are acknowledged at once, the first one never
		give()
		o.unacked.Take(o.nextTag, false, nil)
		if look(3) != 0 {
			t.Fatal("overdue before the timeout")
		}
	}
	if at := look(10); at != 1 {
		t.Errorf("overdue %d minutes after the timeout", at)
	}
	if len(o.unacked.marks) > 31 {
		t.Errorf("%d marks", len(o.unacked.marks))
	}
}

// A delivery from a queue with a long timeout neither closes the channel nor hides a later one that is overdue.
func TestOverdueByQueue(t *testing.T) {
	o, now := waits{nextTag: 1}, time.Unix(1000, 0)
	look := func(minute time.Duration) time.Duration {
		return o.overdue(now.Add(minute*time.Minute), func(ref any) time.Duration { return ref.(time.Duration) })
	}
	o.unacked.Add(1, Token{Ref: time.Hour})
	look(0)
	o.nextTag++
	o.unacked.Add(2, Token{Ref: 5 * time.Minute})
	if first, early, late := look(40), look(44), look(45); first != 0 || early != 0 || late != 5*time.Minute {
		t.Errorf("overdue: %v, %v, %v", first, early, late)
	}
}
