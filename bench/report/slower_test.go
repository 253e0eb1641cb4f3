package report

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

func TestSlowerComparesRatios(t *testing.T) {
	const page = `
| | Warren | RabbitMQ, mirrored, version 2 | bare chain | command |
| --- | --- | --- | --- | --- |
| small: messages per second | %s (1–2), window 1,000 | %s | – | 1 |
| … processor time, µs | %s | 700 | – | 1 |
| large: messages per second | 70 | – | 200, 1 run | 2 |
| … processor time, µs | 900 | – | – | 2 |

| load | one unit | Warren | RabbitMQ, mirrored, version 2 |
| --- | --- | --- | --- |
| get | one worker polls | %s | 600 |
`
	documented := fmt.Sprintf(page, "12,000", "2,000", "70", "1,500")
	for measured, want := range map[string][]string{
		fmt.Sprintf(page, "6,000", "1,000", "30", "3,000"): {"0 of 4 ratios", "1 figures were not compared"},
		fmt.Sprintf(page, "6,000", "2,000", "140", "900"): {
			"3 of 4 ratios", `small: messages per second: 3 times the figure of "RabbitMQ, mirrored, version 2"; documented is 6`,
			"small: messages per second … processor time, µs: 0.2 times", "get: 1.5 times",
		},
	} {
		for _, text := range want {
			if got := Slower(documented, measured); !strings.Contains(got, text) {
				t.Errorf("%q is not in\n%s", text, got)
			}
		}
	}
}

func TestTheDocumentedPageCanBeCompared(t *testing.T) {
	page, err := os.ReadFile("../../docs/benchmarks/README.md")
	if err != nil {
		t.Fatal(err)
	}
	var compared int
	got := Slower(string(page), string(page))
	if _, err := fmt.Sscanf(got, "0 of %d ratios", &compared); err != nil || compared < 30 {
		t.Errorf("the page beside itself gives: %s", got)
	}
}
