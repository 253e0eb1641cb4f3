package metrics

import (
	"context"
	"log/slog"
	"net/http/httptest"
	"regexp"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
)

// clogged is a node whose queues have had a stuck consumer for 20 minutes.
type clogged struct{ admin.Node }

func (n clogged) Call(ctx context.Context, request string, args any, row func(any) error) error {
	return n.Node.Call(ctx, request, args, func(answer any) error {
		switch a := answer.(type) {
		case info.VHost:
			a.Quota = &info.Quota{Used: 9, Limit: 8, Blocked: true}
			answer = a
		case info.Queue:
			a.Messages, a.MessagesReady, a.OldestAge = 2, 1, 1200
			a.ConsumerProgress = &info.ConsumerProgress{Now: 1200_000, Usual: 40, Quiet: []info.UnackedConsumer{{Messages: 1}}}
			answer = a
		}
		return row(answer)
	})
}

func TestBacklogsAndQuotasAreAtBothPaths(t *testing.T) {
	for _, path := range []string{"/metrics", "/metrics/per-object"} {
		w := httptest.NewRecorder()
		New(config.Default().Prometheus, clogged{node()}, NodeInfo{}, slog.New(slog.DiscardHandler)).ServeHTTP(w, httptest.NewRequest("GET", path, nil))
		for name, value := range map[string]string{
			"queue_consumers_stuck": "[1-9]", "queue_backlog_age_seconds": "1200",
			"vhost_quota_bytes": "8", "vhost_quota_used_bytes": "9", "vhost_quota_blocked": "1",
		} {
			if !regexp.MustCompile(`(?m)^warren_` + name + `(\{.*\})? ` + value + `$`).Match(w.Body.Bytes()) {
				t.Errorf("%s has no %s of %s", path, name, value)
			}
		}
	}
}
