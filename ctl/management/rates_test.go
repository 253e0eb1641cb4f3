package management

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/ctl/admin/series"
	"warren/dataplane/base/info"
)

func TestRates(t *testing.T) {
	busy := named("busy", 1)
	busy.MessageStats = info.Messages{Counts: make([]uint64, info.NumOperations), Rates: make([]float64, info.NumOperations)}
	busy.MessageStats.Counts[info.Published], busy.MessageStats.Rates[info.Published] = 9, 3
	busy.MessageStats.Counts[info.Delivered], busy.MessageStats.Rates[info.Delivered] = 5, 2
	busy.MessageStats.Growth = &info.LengthRates{Ready: 1, Unacknowledged: 2}
	idle := named("idle", 1)
	idle.MessageStats.Since = 1_800_000_000_000
	a := newAPI(t, nil, append(queueHandlers(idle, busy),
		admin.HandleRows(admin.ListChannels, func(context.Context, admin.None, func(info.Channel) error) error { return nil }),
		admin.HandleRows(admin.ListConsumers, func(context.Context, admin.ObjectName, func(info.Consumer) error) error { return nil }))...)
	for path, want := range map[string]string{
		"/api/queues/%2F/busy?columns=message_stats.publish,message_stats.deliver_get_details.rate": `{"message_stats":{"deliver_get_details":{"rate":2},"publish":9}}`,
		"/api/queues?columns=name&sort=message_stats.publish_details.rate&sort_reverse=true":        `[{"name":"busy"},{"name":"idle"}]`,
		"/api/queues?columns=idle_since,messages_details,messages_ready_details": `[{"idle_since":null,"messages_details":{"rate":3},"messages_ready_details":{"rate":1}},` +
			`{"idle_since":"2027-01-15T08:00:00.000+00:00","messages_details":{"rate":0},"messages_ready_details":{"rate":0}}]`,
		"/api/queues?columns=name&sort=message_stats.publish_details.rate": `[{"name":"idle"},{"name":"busy"}]`,
	} {
		if w := ask(a, "GET", path, "administrator", ""); w.Body.String() != want {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}
}

// seriesHandler has two samples of every object: of one ready message and the ninth publish, and of none of both before.
func seriesHandler() admin.Handler {
	return admin.HandleList(admin.Series, func(_ context.Context, queries []admin.SeriesQuery) (out []admin.FigureSeries, _ error) {
		for _, q := range queries {
			if q.Age != time.Minute || q.Step != 5*time.Second {
				return nil, errors.New("another range was asked for")
			}
			out = append(out, admin.FigureSeries{Columns: []string{"messages_ready", "publish"}, Samples: []series.Sample{{Time: 10_000, Figures: []int64{1, 9}}, {Time: 5000}}})
		}
		return out, nil
	})
}

func TestSamples(t *testing.T) {
	busy := named("busy", 1)
	busy.MessageStats = info.Messages{Counts: []uint64{9}, Rates: []float64{3}}
	a := newAPI(t, nil, append(queueHandlers(busy), seriesHandler(),
		admin.HandleRows(admin.ListChannels, func(context.Context, admin.None, func(info.Channel) error) error { return nil }),
		admin.HandleRows(admin.ListConsumers, func(context.Context, admin.ObjectName, func(info.Consumer) error) error { return nil }))...)
	// Both nodes answer, so that everything is there twice.
	const publish = `{"message_stats":{"publish_details":{"avg":9,"avg_rate":3.6,"rate":3,"samples":[{"sample":18,"timestamp":10000},{"sample":0,"timestamp":5000}]}}}`
	for path, want := range map[string]string{
		"queues/%2F/busy?msg_rates_age=60&msg_rates_incr=5&columns=message_stats.publish_details": publish,
		"queues?page=1&msg_rates_age=60&msg_rates_incr=5&columns=message_stats.publish_details":   publish,
		"queues/%2F/busy?lengths_age=60&lengths_incr=5&columns=messages_details.samples":          `{"messages_details":{"samples":[{"sample":2,"timestamp":10000},{"sample":0,"timestamp":5000}]}}`,
		"queues/%2F/busy?lengths_age=60&lengths_incr=5&columns=message_stats.publish_details":     `{"message_stats":{"publish_details":{"rate":3}}}`,
		"queues/%2F/busy?lengths_age=60&lengths_incr=x":                                           "Invalid range parameters",
		"queues/%2F/busy?msg_rates_age=6000&msg_rates_incr=5":                                     "Invalid range parameters",
		"queues/%2F/busy?msg_rates_age=60":                                                        "Invalid range parameters",
	} {
		if w := ask(a, "GET", "/api/"+path, "administrator", ""); !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: %d %s", path, w.Code, w.Body)
		}
	}
}

// The counts of nodes are added up, without those of virtual hosts that the user does not see.
func TestOverviewRates(t *testing.T) {
	counts := info.Messages{Counts: []uint64{7}}
	a := newAPI(t, nil, append(queueHandlers(),
		admin.HandleList(admin.ListExchanges, func(context.Context, admin.ObjectName) ([]info.Exchange, error) { return nil, nil }),
		admin.HandleRows(admin.ListConnections, func(context.Context, admin.None, func(info.Connection) error) error { return nil }),
		admin.HandleQuery(admin.Status, func(context.Context, admin.None) (admin.NodeStatus, error) { return admin.NodeStatus{}, nil }),
		admin.HandleQuery(admin.Activity, func(context.Context, admin.ActivityQuery) (admin.NodeActivity, error) {
			return admin.NodeActivity{Traffic: []info.Traffic{{VHost: "/", Messages: counts}, {VHost: "/", OfExchange: true, Messages: counts}, {VHost: "closed", Messages: counts}}}, nil
		}))...)
	w := ask(a, "GET", "/api/overview?columns=message_stats.publish", "management", "")
	if want := `{"message_stats":{"publish":14,"publish_details":{"rate":0},"confirm":0,`; !strings.HasPrefix(w.Body.String(), want) {
		t.Errorf("%s, want %s", w.Body, want)
	}
}
