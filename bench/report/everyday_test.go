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

func TestPageOfVolumesKeepsTheOtherGrade(t *testing.T) {
	section := func(grade, text string) string { return volumeHeading(grade) + "\n" + text + "\n" }
	page := VolumesPage("", "ordinary", section("ordinary", "old"))
	page = VolumesPage(page, "cheap", section("cheap", "kept"))
	page = VolumesPage(page, "ordinary", section("ordinary", "new"))
	if want := aboutVolumes + section("ordinary", "new") + section("cheap", "kept"); page != want {
		t.Errorf("the page is\n%s\nand should be\n%s", page, want)
	}
}

func TestVolumeShowsBothQueueVersions(t *testing.T) {
	var results []*measure.Result
	for _, run := range []struct {
		peer string
		kind measure.Kind
		rate float64
	}{{"warren", measure.Mirrored, 60}, {"rabbitmq", measure.MirroredV1, 20}, {"rabbitmq", measure.Mirrored, 120}} {
		results = append(results, &measure.Result{
			Command: "warren-bench everyday", Peer: run.peer, Queue: run.kind, Everyday: &measure.Everyday{PerSec: run.rate},
			Params: measure.Params{Load: "transactions", Library: load.AMQP091},
		})
	}
	var page strings.Builder
	if err := Volume(&page, "cheap", "", results, nil); err != nil || !strings.Contains(page.String(), "| 20, 1 run | 120, 1 run | – | 3.00; 0.50; – |") {
		t.Errorf("%v\n%s", err, &page)
	}
}
