package traffic

import (
	"reflect"
	"testing"

	"warren/dataplane/base/info"
	"warren/metadata/base/clock"
)

func TestFailureRates(t *testing.T) {
	var f Failures
	for _, step := range []struct {
		name              string
		now               clock.Even
		rejected, dropped uint64
		want              *info.FailureRates
		steady            bool
	}{
		{"nothing was counted", 1000, 0, 0, &info.FailureRates{}, true},
		{"within the first period", 2000, 10, 0, &info.FailureRates{}, false},
		{"after it", 6000, 50, 5, &info.FailureRates{Rejected: 10, Dropped: 1}, false},
		{"after a quiet period", 11_000, 50, 5, &info.FailureRates{}, true},
		{"a count has begun anew", 12_000, 50, 2, nil, false},
		{"a period later", 17_000, 50, 12, &info.FailureRates{Dropped: 2}, false},
	} {
		got := f.Measure(step.now, step.rejected, step.dropped)
		if steady := f.IsIdle(); !reflect.DeepEqual(got, step.want) || steady != step.steady {
			t.Errorf("%s: the rates are %+v, steady %v; want %+v, steady %v", step.name, got, steady, step.want, step.steady)
		}
	}
}
