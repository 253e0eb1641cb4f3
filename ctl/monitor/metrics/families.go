package metrics

import (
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
type families map[string]*family

// family is one metric. Its gauges or counters are kept as samples until the family is written, since the encoder's form of a series takes
// several times the memory. A histogram has few series, which are in encoded.Metric from the start.
type family struct {
	encoded *dto.MetricFamily
	samples []sample
}

type sample struct {
	value  float64
	labels labels
}

// named returns the family with a name, which it adds if necessary.
func (f families) named(name, help string, kind dto.MetricType) *family {
	if f[name] == nil {
		f[name] = &family{encoded: &dto.MetricFamily{Name: &name, Help: &help, Type: &kind}}
	}
	return f[name]
}

// series adds n series to the family called name. set returns the value and labels of each. The family is a counter if its name ends in
// _total, and a gauge otherwise.
func (f families) series(name, help string, n int, set func(i int) (float64, labels)) {
	if n == 0 { // a family without series cannot be written
		return
	}
	kind := dto.MetricType_GAUGE
	if strings.HasSuffix(name, "_total") {
		kind = dto.MetricType_COUNTER
	}
	to := f.named(name, help, kind)
	to.samples = slices.Grow(to.samples, n)
	for i := range n {
		value, l := set(i)
		to.samples = append(to.samples, sample{value, l})
	}
}

// encodable yields the families by name, in the encoder's form, and removes them. They share their memory, so each is valid only until the next.
func (f families) encodable(yield func(*dto.MetricFamily) bool) {
	var metrics []*dto.Metric
	for _, name := range slices.Sorted(maps.Keys(f)) {
		one := f[name]
		delete(f, name)
		for len(metrics) < len(one.samples) {
			metrics = append(metrics, &dto.Metric{Gauge: &dto.Gauge{}, Counter: &dto.Counter{}}) // the family's type selects one of the two
		}
		for i := range one.samples {
			m, s := metrics[i], &one.samples[i]
			m.Label, m.Gauge.Value, m.Counter.Value = s.labels, &s.value, &s.value
		}
		if len(one.samples) > 0 {
			one.encoded.Metric = metrics[:len(one.samples)]
		}
		if !yield(one.encoded) {
			return
		}
	}
}
