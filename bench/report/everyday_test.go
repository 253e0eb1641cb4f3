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

func TestPageOfAVolumeHasCommandsThatRunAnywhere(t *testing.T) {
	var page strings.Builder
	r := &measure.Result{Command: "warren-bench everyday --dir /a --peer-dir /b --json c subscribe"}
	if err := Volume(&page, "cheap", "", []*measure.Result{r}, []string{"sync"}); err != nil {
		t.Fatal(err)
	}
	if want := "1. `bench/on-volumes cheap everyday subscribe`\n\nThis has failed: sync\n"; !strings.HasSuffix(page.String(), want) {
		t.Errorf("the page ends otherwise than with %q:\n%s", want, &page)
	}
}
