package metrics

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/broker/config"
)

// A node that hangs gets eight scrapes, and two more from another address. They end after 30 seconds.
func TestScrapesAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hanging := admin.NewHandlers(nil, []admin.Handler{admin.HandleQuery(admin.Activity, func(ctx context.Context, _ admin.ActivityQuery) (admin.NodeActivity, error) {
			<-ctx.Done()
			return admin.NodeActivity{}, ctx.Err()
		})})
		h, began := New(config.Default().Prometheus, hanging, NodeInfo{}, slog.New(slog.DiscardHandler)), time.Now()
		var running sync.WaitGroup
		for _, client := range []struct {
			address string
			places  int
		}{{"first:1", 8}, {"second:1", 2}} {
			for i := range client.places + 1 {
				running.Go(func() {
					r, w := httptest.NewRequest("GET", "/metrics", nil), httptest.NewRecorder()
					r.RemoteAddr = client.address
					h.ServeHTTP(w, r)
					status, after := http.StatusInternalServerError, 30*time.Second
					if i == client.places {
						status, after = http.StatusServiceUnavailable, 0
					}
					if w.Code != status || time.Since(began) != after {
						t.Errorf("scrape %d of %s: %d after %v, want %d after %v", i+1, client.address, w.Code, time.Since(began), status, after)
					}
				})
				synctest.Wait()
			}
		}
		running.Wait()
	})
}
