package metrics

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"warren/ctl/admin"
	"warren/ctl/monitor/metrics"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
)

func zero[A, R any](context.Context, A) (r R, _ error) { return r, nil }

// node has the masters of 10,000 mirrored queues.
func node() admin.Node {
	return admin.NewHandlers(nil, []admin.Handler{
		admin.HandleQuery(admin.Activity, zero),
		admin.HandleQuery(admin.Status, zero),
		admin.HandleQuery(admin.ClusterStatus, zero),
		admin.HandleList(admin.ClientsOfNode, zero),
		admin.HandleList(admin.Logins, zero),
		admin.HandleList(admin.Certificates, zero),
		admin.HandleList(admin.LoginFaults, zero),
		admin.HandleList(admin.Refusals, zero),
		admin.HandleList(admin.ListPortReadiness, zero),
		admin.HandleList(admin.ListVHosts, func(context.Context, admin.ObjectName) ([]info.VHost, error) { return []info.VHost{{Name: "/"}}, nil }),
		admin.HandleRows(admin.ListQueues, func(_ context.Context, _ admin.QueueQuery, row func(info.Queue) error) (err error) {
			for i := 0; i < 10_000 && err == nil; i++ {
				err = row(info.Queue{Name: fmt.Sprintf("q%05d", i), VHost: "/", Mirrored: true, Figures: info.Figures{Messages: uint64(i)}})
			}
			return err
		}),
	})
}

// replay gives the library series that are known already. It describes none, which spares them some of the registry's checks.
type replay map[string]*dto.MetricFamily

func (replay) Describe(chan<- *prometheus.Desc) {}

func (r replay) Collect(out chan<- prometheus.Metric) {
	for name, f := range r {
		var names, values []string
		for _, l := range f.Metric[0].Label {
			names = append(names, l.GetName())
		}
		desc := prometheus.NewDesc(name, f.GetHelp(), names, nil)
		for _, m := range f.Metric {
			values = values[:0]
			for _, l := range m.Label {
				values = append(values, l.GetValue())
			}
			out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, m.GetGauge().GetValue(), values...)
		}
	}
}

func scrape(b *testing.B, h http.Handler, encoding string) *httptest.ResponseRecorder {
	r, w := httptest.NewRequest("GET", "/metrics/per-object", nil), httptest.NewRecorder()
	r.Header.Set("Accept-Encoding", encoding)
	h.ServeHTTP(w, r)
	if w.Code != http.StatusOK {
		b.Fatal(w.Body)
	}
	return w
}

func BenchmarkScrape(b *testing.B) {
	ours := metrics.New(config.Default().Prometheus, node(), metrics.NodeInfo{}, slog.Default())
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(scrape(b, ours, "identity").Body)
	if err != nil {
		b.Fatal(err)
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(replay(families))
	for name, h := range map[string]http.Handler{"warren": ours, "library": promhttp.HandlerFor(registry, promhttp.HandlerOpts{})} {
		for _, encoding := range []string{"identity", "gzip"} {
			b.Run(name+"/"+encoding, func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					scrape(b, h, encoding)
				}
			})
		}
	}
}
