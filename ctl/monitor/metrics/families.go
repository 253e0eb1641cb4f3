package metrics

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	dto "github.com/prometheus/client_model/go"
)

// labels are label pairs, sorted by name. Several series may share them.
type labels []*dto.LabelPair

// label makes labels from alternating names and values. The caller must pass the names in sorted order.
func label(pairs ...string) labels {
	out := make(labels, len(pairs)/2)
	for i := range out {
		pairs[2*i+1] = validText(pairs[2*i+1])
		out[i] = &dto.LabelPair{Name: &pairs[2*i], Value: &pairs[2*i+1]}
	}
	return out
}

// validText replaces each byte that is not UTF-8 with the replacement character and two hexadecimal digits, so that different names stay
// different. Prometheus rejects a whole scrape for one such byte.
func validText(name string) string {
	if utf8.ValidString(name) {
		return name
	}
	var text []byte
	for len(name) > 0 {
		r, size := utf8.DecodeRuneInString(name)
		text = utf8.AppendRune(text, r)
		if r == utf8.RuneError && size == 1 {
			text = fmt.Appendf(text, "%02X", name[0])
		}
		name = name[size:]
	}
	return string(text)
}

// families holds the metrics of one response, by name. A family here is Prometheus's term for all series of one metric, not a group that
// /metrics/detailed selects. The metrics do not go through the client library's registry (docs/decisions/0005-metrics.md).
type families map[string]*dto.MetricFamily

// series adds n series to the family called name. set returns the value and labels of each. The family is a counter if its name ends in
// _total, and a gauge otherwise.
func (f families) series(name, help string, n int, set func(i int) (float64, labels)) {
	if n == 0 { // a family without series cannot be written
		return
	}
	family := f[name]
	if family == nil {
		kind := dto.MetricType_GAUGE
		if strings.HasSuffix(name, "_total") {
			kind = dto.MetricType_COUNTER
		}
		family = &dto.MetricFamily{Name: &name, Help: &help, Type: &kind}
		f[name] = family
	}
	all := make([]struct {
		metric  dto.Metric
		gauge   dto.Gauge
		counter dto.Counter
		value   float64
	}, n)
	family.Metric = slices.Grow(family.Metric, n)
	for i := range all {
		one := &all[i]
		one.value, one.metric.Label = set(i)
		if *family.Type == dto.MetricType_COUNTER {
			one.counter.Value, one.metric.Counter = &one.value, &one.counter
		} else {
			one.gauge.Value, one.metric.Gauge = &one.value, &one.gauge
		}
		family.Metric = append(family.Metric, &one.metric)
	}
}

// sorted returns the families by name.
func (f families) sorted() []*dto.MetricFamily {
	return slices.SortedFunc(maps.Values(f), func(a, b *dto.MetricFamily) int { return cmp.Compare(a.GetName(), b.GetName()) })
}
