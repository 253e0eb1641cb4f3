package report

import (
	"strings"
	"testing"
	"time"

	"warren/bench/load"
	"warren/bench/measure"
)

func TestOnlyTheLongestRunsOfALoadCount(t *testing.T) {
	var results []*measure.Result
	for rate, seconds := range map[float64]time.Duration{900: 1, 70: 20, 80: 20, 75: 20} {
		results = append(results, &measure.Result{
			Peer: "warren", Queue: measure.Mirrored, Everyday: &measure.Everyday{PerSec: rate},
			Params: measure.Params{Load: "subscribe-alone", Library: load.AMQP091, Duration: seconds * time.Second},
		})
	}
	var page strings.Builder
	if err := Everyday(&page, results); err != nil || !strings.Contains(page.String(), "| 75 (70–80) |") {
		t.Errorf("%v\n%s", err, &page)
	}
}
