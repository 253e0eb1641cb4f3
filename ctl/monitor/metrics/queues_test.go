package metrics

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"

	"warren/dataplane/base/info"
	"warren/dataplane/base/memory"
	"warren/dataplane/broker/config"
	"warren/metadata/base/must"
)

func TestSeriesOfManyQueuesWaitForMemoryAndSumsDoNot(t *testing.T) {
	queues := make([]info.Queue, 1000)
	for i := range queues {
		queues[i] = info.Queue{Name: fmt.Sprint("q", i), Node: "leader", State: "running"}
	}
	synctest.Test(t, func(t *testing.T) {
		full := memory.NewPool(1 << 20)
		must.Succeed(t, full.Take(context.Background(), 1<<20, "another request"))
		h := New(config.Default().Prometheus, nodeWith("leader", queues), NodeInfo{Node: "leader", ResponsePool: full}, slog.New(slog.DiscardHandler))
		wantStatus := func(path string, want int) {
			t.Helper()
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest("GET", path, nil))
			if w.Code != want {
				t.Errorf("%s is answered with %d, want %d", path, w.Code, want)
			}
		}
		wantStatus("/metrics", http.StatusOK)
		wantStatus("/metrics/per-object", http.StatusInternalServerError)
		full.Release(1 << 20)
		wantStatus("/metrics/per-object", http.StatusOK)
	})
}
