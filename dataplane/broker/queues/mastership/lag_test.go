package mastership

import (
	"testing"
	"time"
)

// A mirror that is one second behind a steady stream is seen to be, and one that receives everything at once is not.
func TestLag(t *testing.T) {
	now := time.Unix(1000, 0)
	follow := func(behind uint64, looks int) (l Lag) {
		for last := uint64(1000); looks > 0; looks-- { // ten operations a look, four looks a second
			l.Sample(now, Progress{Last: last, Received: last - behind})
			now, last = now.Add(250*time.Millisecond), last+10
		}
		return l
	}
	for behind, want := range map[uint64]time.Duration{0: 0, 5: 0, 40: 750 * time.Millisecond, 400: 9750 * time.Millisecond} {
		for _, looks := range []int{50, 51, 52, 53} {
			if l := follow(behind, looks); l.Behind() < want || l.Behind() > want+time.Second && behind < 400 || want == 0 && l.Behind() != 0 {
				t.Errorf("%d operations behind, after %d looks: %v, want about %v", behind, looks, l.Behind(), want)
			}
		}
	}
	l := follow(400, 50)
	l.Sample(now, Progress{Last: 5000, Received: 5000})
	if l.Behind() != 0 {
		t.Errorf("a mirror that has everything is %v behind", l.Behind())
	}
}
