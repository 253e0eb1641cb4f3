package report

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren/bench/measure"
)

func TestGrowthShowsWhatWasMeasured(t *testing.T) {
	var page strings.Builder
	dir := filepath.Join(t.TempDir(), "pictures")
	err := Growth(&page, dir, "warren-bench growth", "a machine", []measure.Step{
		{Curve: "queues", Peer: "warren", Size: 10, Seconds: 0.1, MB: 30, PerSecond: 2000, FailoverMS: 40},
		{Curve: "queues", Peer: "warren", Size: 100, Seconds: 0.5, MB: 35, PerSecond: 1900, FailoverMS: 50},
		{Curve: "queues", Peer: "rabbitmq", Version: "3.13.7", Size: 10, Seconds: 0.3, MB: 140, PerSecond: 400, FailoverMS: 250},
		{Curve: "bindings", Peer: "warren", Size: 10, Seconds: 0.01, MB: 30, IdlePercent: 3, PerSecond: 2000},
	})
	if err != nil {
		t.Fatal(err)
	}
	for text, want := range map[string]bool{
		"| warren | 100 | 500 | 35.0 | 0.0 | 95.0 | 50.0 |\n": true, "| warren | 10 | 10.0 | 30.0 | 3.0 | 100 |\n": true,
		"(pictures/growth-queues-failover.svg)": true, "growth-bindings": false, "## Consumers": false,
		"| rabbitmq | 10 | 300 | 140 | 0.0 | 100 | 250 |\n": true, "rabbitmq 3.13.7": true,
	} {
		if strings.Contains(page.String(), text) != want {
			t.Errorf("%q is there: %t\n%s", text, !want, &page)
		}
	}
	svg, err := os.ReadFile(filepath.Join(dir, "growth-queues-time.svg"))
	if lines := strings.Count(string(svg), "<path"); err != nil || lines != 2 {
		t.Errorf("%d lines for two brokers, %v", lines, err)
	}
}
