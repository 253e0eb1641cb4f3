package integration

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"warren/integration/cluster"
)

// A node that has no metadata yet says that it is starting. It does not deny that a user or a virtual host exists, and it has metrics.
func TestStartingNodeSaysSo(t *testing.T) {
	t.Parallel()
	c := cluster.Prepare(t, 2)
	c.Spawn(1)
	get := func(url string) (status int, body []byte) {
		cluster.Eventually(t, 30*time.Second, "an answer from "+url, func() bool {
			r, err := http.Get(url)
			if err != nil {
				return false
			}
			defer r.Body.Close()
			status = r.StatusCode
			body, err = io.ReadAll(r.Body)
			return err == nil
		})
		return status, body
	}
	status, body := get(strings.Replace(c.HTTPAddress(1), "//", "//guest:guest@", 1) + "/api/queues/%2F")
	if status != http.StatusServiceUnavailable || !bytes.Contains(body, []byte("is starting")) {
		t.Errorf("queues: %d %s", status, body)
	}
	if status, body := get(c.MetricsAddress(1) + "/metrics"); status != http.StatusOK {
		t.Errorf("metrics: %d %s", status, body)
	}
}
