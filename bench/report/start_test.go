package report

import (
	"strings"
	"testing"

	"warren/bench/measure"
)

func TestStartTable(t *testing.T) {
	var out strings.Builder
	err := StartTable(&out, []Starts{{"warren", []measure.StartTimes{{Empty: 9e7, Existing: 1e7}, {Empty: 1e7, Existing: 3e7}, {Empty: 2e7, Existing: 4e7}}}})
	if err != nil || !strings.HasSuffix(out.String(), "| warren | 20 (10 to 90) | 30 (10 to 40) |\n") {
		t.Errorf("%v\n%s", err, out.String())
	}
}
