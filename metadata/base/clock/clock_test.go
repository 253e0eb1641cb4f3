package clock

import (
	"math/rand/v2"
	"testing"
)

func calendarOf(eras ...Era) (c Calendar) {
	for _, e := range eras {
		c = c.With(e)
	}
	return c
}

func TestInstants(t *testing.T) {
	for name, tc := range map[string]struct {
		c    Calendar
		want map[Even]Real
	}{
		"no era":                 {nil, map[Even]Real{5: 5}},
		"the first reaches back": {calendarOf(Era{From: 100, Offset: 7}), map[Even]Real{5: 12, 200: 207}},
		"a step forward":         {calendarOf(Era{}, Era{From: 100, Offset: 50}), map[Even]Real{99: 99, 100: 150}},
		"a step back":            {calendarOf(Era{}, Era{From: 100, Offset: -30}), map[Even]Real{60: 60, 90: 70, 101: 71}},
		"ahead for a while": {
			calendarOf(Era{}, Era{From: 100, Offset: 9000}, Era{From: 110}), map[Even]Real{99: 99, 105: 110, 111: 111},
		},
		"a boot in 1970": {
			calendarOf(Era{}, Era{From: 100, Offset: -100}, Era{From: 105, Offset: -99}, Era{From: 110, Offset: 20}),
			map[Even]Real{99: 99, 107: 107, 110: 130},
		},
	} {
		for even, want := range tc.want {
			if got := tc.c.Real(even); got != want {
				t.Errorf("%s: %d is dated %d, want %d", name, even, got, want)
			}
		}
	}
}

func TestInstantsNeverFallAndAreFoundAgain(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		var c Calendar
		for from := Even(0); from < 100; from += Even(rng.IntN(40)) {
			c = c.With(Era{From: from, Offset: rng.Int64N(200) - 100})
		}
		for i := int64(-200); i < 300; i++ {
			first := c.Even(Real(i))
			if c.Real(Even(i)) > c.Real(Even(i+1)) || c.Real(first) < Real(i) || c.Real(first-1) >= Real(i) {
				t.Fatalf("%v at %d, which begins at %d", c, i, first)
			}
		}
	}
}

func TestFullCalendarKeepsItsLargeSteps(t *testing.T) {
	c := calendarOf(Era{}, Era{From: 10, Offset: 9000})
	for i := range int64(1000) {
		c = c.With(Era{From: Even(20 + i), Offset: 9001 + i})
	}
	if len(c) != MaxEras || c.Real(9) != 9 || c.Real(10) != 9010 || c.Offset() != 10000 {
		t.Errorf("%d eras: %v", len(c), c)
	}
}

func TestQueueKnowsOnlyTheErasOfItsLife(t *testing.T) {
	c := calendarOf(Era{FirstQueue: 1}, Era{From: 100, Offset: 50, FirstQueue: 8})
	if older, newer := c.OfQueue(7).Real(90), c.OfQueue(8).Real(90); older != 90 || newer != 140 {
		t.Errorf("the older queue dates 90 to %d, and the newer one to %d", older, newer)
	}
}

func TestMedian(t *testing.T) {
	for want, values := range map[int64][]int64{9: {9}, 1: {900, 0, 1}, 5: {900, 0}, 800: {900, 800}} {
		if got := Median(values, 5); got != want {
			t.Errorf("the median of %v is %d, want %d", values, got, want)
		}
	}
}
