package management

import (
	"bytes"
	"context"
	"encoding/json"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/series"
)

// This file adds time series to responses, as RabbitMQ's API does. For each class of figures, a request gives CLASS_age, how far back the
// samples go, and CLASS_incr, their interval, both in seconds. A figure is one statistic, such as messages_ready, and a column is the
// series of one figure, newest sample first. The samples of a figure X go into the response's field X_details.
//
// withSamplesAll does the work: readSeries fetches the columns, dropUnknownLengths and sumColumns complete them, and addSamples writes the
// columns into the response.

// mostSamples limits the length of one series.
const mostSamples = 500

// mostSamplesInAll limits objects times samples: a full page with 60 intervals each.
const mostSamplesInAll = largestPageSize * 60

var sampleClasses = []string{"lengths", "msg_rates", "data_rates", "node_stats"}

// rangeClasses maps figures to their classes; classOf covers the figures that are not listed.
var rangeClasses = map[string]string{
	"messages": "lengths", "messages_ready": "lengths", "messages_unacknowledged": "lengths", "recv_oct": "data_rates", "send_oct": "data_rates",
	admin.UnknownQueues: "lengths", admin.OldestAge: "lengths", admin.Delayed: "lengths",
	"mem_used": "node_stats", "fd_used": "node_stats", "sockets_used": "node_stats", "proc_used": "node_stats", "disk_free": "node_stats",
}

// sampleRange is the age and the interval that a request gives for a class.
type sampleRange struct{ age, incr time.Duration }

// rangesOf reads the ranges of a request by class.
func rangesOf(q url.Values) (map[string]sampleRange, error) {
	ranges := map[string]sampleRange{}
	for _, class := range sampleClasses {
		age, incr := q.Get(class+"_age"), q.Get(class+"_incr")
		if age == "" && incr == "" {
			continue
		}
		a, err1 := strconv.Atoi(age)
		i, err2 := strconv.Atoi(incr)
		if err1 != nil || err2 != nil || a < 0 || i < 1 || a/i > mostSamples || a > 1<<30 || i > 1<<30 {
			return nil, badRequest("Invalid range parameters: %s_age and %[1]s_incr must be seconds, with %d samples at most", class, mostSamples)
		}
		ranges[class] = sampleRange{time.Duration(a) * time.Second, time.Duration(i) * time.Second}
	}
	return ranges, nil
}

// subject names the objects of one kind whose figures are summed into a series.
type subject struct {
	kind, vhost string
	names       []string
}

// withSamples returns v with the samples that the request asks for added to its X_details fields.
func (r *request) withSamples(v any, of ...subject) (any, error) {
	all, err := r.withSamplesAll([]any{v}, [][]subject{of})
	if err != nil {
		return nil, err
	}
	return all[0], nil
}

// withSamplesAll adds the requested samples to several objects at once. of holds each object's subjects.
func (r *request) withSamplesAll(all []any, of [][]subject) ([]any, error) {
	ranges, err := rangesOf(r.URL.Query())
	if err != nil || len(ranges) == 0 || len(all) == 0 {
		return all, err
	}
	for _, span := range ranges {
		if len(all)*int(span.age/span.incr) > mostSamplesInAll {
			return nil, badRequest("the answer would have more than %d samples; ask for a smaller page or a shorter age", mostSamplesInAll)
		}
	}
	columns := make([]map[string][]series.Sample, len(all)) // for each object, the series by figure
	for i := range columns {
		columns[i] = map[string][]series.Sample{}
	}
	spans := map[sampleRange][]string{} // the classes that share each range
	for class, span := range ranges {
		spans[span] = append(spans[span], class)
	}
	until := map[string]int64{} // time of the newest sample, by class
	for span, classes := range spans {
		newest, err := r.readSeries(span, classes, of, columns)
		if err != nil {
			return nil, err
		}
		for _, class := range classes {
			until[class] = newest
		}
	}
	out := make([]any, len(all))
	for i := range all {
		dropUnknownLengths(columns[i])
		if ages := columns[i][admin.OldestAge]; ages != nil {
			// A negative age means unknown.
			columns[i][admin.OldestAge] = slices.DeleteFunc(ages, func(s series.Sample) bool { return s.Figures[0] < 0 })
		}
		sumColumns(columns[i])
		if some := columns[i]["messages"]; some != nil { // an Erlang figure that a client expects: zeros at the same times
			columns[i]["reductions"] = addColumn(nil, some, 1) // a column has only figure 0, so the index 1 gives zeros
		}
		if some := columns[i]["publish"]; some != nil { // not measured: zeros at the same times
			columns[i]["disk_reads"], columns[i]["disk_writes"] = addColumn(nil, some, 1), addColumn(nil, some, 1)
		}
		if out[i], err = plain(all[i]); err != nil {
			return nil, err
		}
		if object, is := out[i].(map[string]any); is {
			addMissingDetails(object, columns[i], of[i])
		}
		addSamples(out[i], columns[i], until)
	}
	return out, nil
}

// plain converts an object to generic JSON values, so that fields can be added to it.
func plain(object any) (v any, err error) {
	text, err := json.Marshal(object)
	if err != nil {
		return nil, err
	}
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()
	err = dec.Decode(&v)
	return v, err
}

// classOf returns the class whose CLASS_age and CLASS_incr parameters apply to a figure.
func classOf(column string) string {
	if class := rangeClasses[column]; class != "" {
		return class
	}
	if isVital(column) {
		return "node_stats"
	}
	return "msg_rates"
}

// isVital reports whether a column is one of Warren's own node statistics, which responses show under warren_vitals.
func isVital(column string) bool {
	return slices.Contains(admin.VitalCounters, column) || slices.Contains(admin.VitalLevels, column)
}

// readSeries fetches the series of some classes for each object in of, and adds them to that object's columns. until is the time of the
// newest possible sample.
func (r *request) readSeries(span sampleRange, classes []string, of [][]subject, columns []map[string][]series.Sample) (until int64, _ error) {
	var questions []admin.SeriesQuery
	var owners []int
	for i := range of {
		for _, s := range of[i] {
			questions = append(questions, admin.SeriesQuery{Kind: s.kind, VHost: s.vhost, Names: s.names, Age: span.age, Step: span.incr})
			owners = append(owners, i)
		}
	}
	deleted, err := r.vhostDeletions()
	if err != nil {
		return 0, err
	}
	nodes, err := r.askSeries(questions)
	for _, answers := range nodes {
		for i, answer := range answers {
			to := columns[owners[i]]
			answer.Samples = sinceDeletion(answer.Samples, questions[i], deleted)
			for figure, name := range answer.Columns {
				if slices.Contains(classes, classOf(name)) && columnFitsKind(questions[i].Kind, name) {
					to[name] = addColumn(to[name], answer.Samples, figure)
				}
			}
			until = max(until, answer.Until)
		}
	}
	return until, err
}

// sinceDeletion drops the samples of an earlier, deleted virtual host with the same name.
func sinceDeletion(samples []series.Sample, q admin.SeriesQuery, deleted map[string]int64) []series.Sample {
	since := deleted[q.VHost]
	if q.Kind == admin.SeriesVHost {
		for _, name := range q.Names {
			since = max(since, deleted[name])
		}
	}
	if since == 0 {
		return samples
	}
	margin := 2 * series.Tiers()[0].Step.Milliseconds() // a sample may have been taken a little before its timestamp
	return slices.DeleteFunc(samples, func(s series.Sample) bool { return s.Time <= since+margin })
}

// columnFitsKind reports whether a column belongs to a kind of subject: node statistics and churn to nodes, and the rest to other kinds. Otherwise
// the zeros of the wrong kind would fill the gaps in the real series.
func columnFitsKind(kind, column string) bool {
	object, _, _ := strings.Cut(column, "_")
	churn := object == "connection" || object == "channel" || object == "queue"
	return (kind == admin.SeriesNode) == (churn || classOf(column) == "node_stats")
}

// askSeries fetches the series of the whole cluster in one request. If that is unsupported, it fetches the series of each running node.
func (r *request) askSeries(questions []admin.SeriesQuery) (map[string][]admin.FigureSeries, error) {
	whole, err := admin.ClusterSeries.All(r.Context(), r.node(), questions)
	if admin.CodeOf(err) != admin.CodeUnsupported {
		return map[string][]admin.FigureSeries{"": whole}, err
	}
	cluster, err := admin.ClusterStatus.Ask(r.Context(), r.node(), admin.None{})
	if err != nil {
		return nil, err
	}
	return askRunning(r.Context(), r.api, cluster.Nodes, func(ctx context.Context, n admin.Node) ([]admin.FigureSeries, error) {
		return admin.Series.All(ctx, n, questions)
	}), nil
}

// addColumn adds the figure with the given index in more to column, sample by sample. An index beyond the figures adds zeros. Nodes sample
// at the same timestamps even if their clocks differ, except for the newest samples.
func addColumn(column, more []series.Sample, figure int) []series.Sample {
	if column == nil {
		column = []series.Sample{}
	}
	for _, s := range more {
		n := int64(0)
		if figure < len(s.Figures) {
			n = s.Figures[figure]
		}
		at, found := slices.BinarySearchFunc(column, s.Time, func(c series.Sample, t int64) int { return int(t - c.Time) })
		if !found {
			column = slices.Insert(column, at, series.Sample{Time: s.Time, Figures: []int64{0}})
		}
		column[at].Figures[0] += n
	}
	return column
}

// addMissingDetails adds empty X_details fields, for addSamples to fill, for figures that have a history but that the object currently lacks. That
// happens to a dead node, and to a queue that is down or whose new master has counted nothing yet.
func addMissingDetails(object map[string]any, columns map[string][]series.Sample, of []subject) {
	if len(of) > 1 || of[0].kind == admin.SeriesVHost { // a total
		if columns[admin.UnknownQueues] != nil {
			object[admin.UnknownQueues+"_details"] = map[string]any{}
		}
		if totals, has := object["queue_totals"].(map[string]any); has && columns[admin.Delayed] != nil {
			totals[admin.Delayed+"_details"] = map[string]any{}
		}
		if len(of) > 1 {
			return
		}
	}
	addVitalDetails(object, columns)
	for name, samples := range columns {
		had := slices.ContainsFunc(samples, func(s series.Sample) bool { return s.Figures[0] != 0 })
		if !had || !slices.Contains(chartedFigures, name) {
			continue
		}
		in := object
		if classOf(name) == "msg_rates" {
			in, _ = object["message_stats"].(map[string]any)
			if in == nil {
				in = map[string]any{}
				object["message_stats"] = in
			}
		}
		if in[name+"_details"] == nil {
			in[name+"_details"] = map[string]any{}
		}
	}
}

// addVitalDetails adds the X_details fields for the node statistics that exist only as samples.
func addVitalDetails(object map[string]any, columns map[string][]series.Sample) {
	vitals := map[string]any{}
	for name := range columns {
		if isVital(name) {
			vitals[name+"_details"] = map[string]any{}
		}
	}
	if len(vitals) > 0 {
		object["warren_vitals"] = vitals
	}
}

// chartedFigures lists the figures that addMissingDetails adds.
var chartedFigures = []string{
	"messages", "messages_ready", "messages_unacknowledged", "mem_used", "disk_free", "fd_used",
	"publish", "publish_in", "publish_out", "deliver_get", "ack", "redeliver", admin.OldestAge, admin.Delayed,
}

// dropUnknownLengths removes the samples in which the total queue length is zero while some queues' lengths were unknown, because that zero
// may be wrong. The column admin.UnknownQueues counts the queues whose lengths are missing from a total.
func dropUnknownLengths(columns map[string][]series.Sample) {
	unknown, ready, unacknowledged := columns[admin.UnknownQueues], columns["messages_ready"], columns["messages_unacknowledged"]
	if len(unknown) == 0 || len(unknown) != len(ready) {
		return
	}
	delayed := addColumn(columns[admin.Delayed], unknown, 1) // adds zeros, so that it has the same timestamps
	for i, u := range slices.Backward(unknown) {
		if u.Figures[0] > 0 && ready[i].Figures[0]+unacknowledged[i].Figures[0]+delayed[i].Figures[0] == 0 {
			delayed = slices.Delete(delayed, i, i+1)
			ready, unacknowledged = slices.Delete(ready, i, i+1), slices.Delete(unacknowledged, i, i+1)
		}
	}
	columns["messages_ready"], columns["messages_unacknowledged"], columns[admin.Delayed] = ready, unacknowledged, delayed
}

// sumColumns adds the figures that are sums of others.
func sumColumns(columns map[string][]series.Sample) {
	for sum, parts := range map[string][]string{
		"messages": {"messages_ready", "messages_unacknowledged", admin.Delayed}, "deliver_get": {"deliver", "deliver_no_ack", "get", "get_no_ack"},
	} {
		var all []series.Sample
		for _, part := range parts {
			if columns[part] != nil {
				all = addColumn(all, columns[part], 0)
			}
		}
		if all != nil {
			columns[sum] = all
		}
	}
}

// addSamples adds the samples, the average and the average rate of each figure X to the field X_details, anywhere in v.
func addSamples(v any, columns map[string][]series.Sample, until map[string]int64) {
	object, ok := v.(map[string]any)
	if !ok {
		return
	}
	for name, one := range object {
		details, isObject := one.(map[string]any)
		samples := columns[strings.TrimSuffix(name, "_details")]
		if !isObject || !strings.HasSuffix(name, "_details") || samples == nil {
			addSamples(one, columns, until)
			continue
		}
		if len(samples) == 0 {
			figure := strings.TrimSuffix(name, "_details")
			samples = presentSample(object, figure, presentTime(until[classOf(figure)]))
		}
		type sample struct {
			Sample    int64 `json:"sample"`
			Timestamp int64 `json:"timestamp"`
		}
		list, sum := make([]sample, len(samples)), 0.0
		for i, s := range samples {
			list[i] = sample{s.Figures[0], s.Time}
			sum += float64(s.Figures[0])
		}
		details["samples"], details["avg"], details["avg_rate"] = list, nil, nil
		if len(list) > 0 {
			details["avg"], details["avg_rate"] = sum/float64(len(list)), averageRate(samples)
		}
		if newest := until[classOf(strings.TrimSuffix(name, "_details"))]; newest != 0 {
			details["warren_until"] = newest
		}
	}
}

// presentTime returns the current time in milliseconds, clamped to shortly after the cluster's newest sample in case this node's clock is
// wrong.
func presentTime(newest int64) int64 {
	const longestLag = 10_000
	now := time.Now().UnixMilli()
	if newest == 0 {
		return now
	}
	return min(max(now, newest), newest+longestLag)
}

// presentSample returns a figure's current value as a single sample, or nil if it is unknown. Clients expect at least one sample, even
// before the first is recorded.
func presentSample(object map[string]any, figure string, at int64) []series.Sample {
	number, _ := object[figure].(json.Number)
	n, err := number.Int64()
	if unknown, counted := object[admin.UnknownQueues].(json.Number); err != nil || counted && unknown != "0" {
		return nil
	}
	return []series.Sample{{Time: at, Figures: []int64{n}}}
}

// averageRate returns a figure's average growth per second over its samples, which are ordered newest first.
func averageRate(samples []series.Sample) float64 {
	newest, oldest := samples[0], samples[len(samples)-1]
	if newest.Time == oldest.Time {
		return 0
	}
	return float64(newest.Figures[0]-oldest.Figures[0]) * 1000 / float64(newest.Time-oldest.Time)
}

// sampleRows returns the sample function of a list. It adds no samples if there are more rows than the largest page has.
func sampleRows[T any](r *request, of func(*T) subject) func([]T) ([]any, error) {
	return func(rows []T) ([]any, error) {
		if ranges, err := rangesOf(r.URL.Query()); err != nil || len(ranges) == 0 || len(rows) > largestPageSize {
			return nil, err
		}
		all, subjects := make([]any, len(rows)), make([][]subject, len(rows))
		for i := range rows {
			all[i], subjects[i] = rows[i], []subject{of(&rows[i])}
		}
		return r.withSamplesAll(all, subjects)
	}
}
