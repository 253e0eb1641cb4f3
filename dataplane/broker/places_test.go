package broker

import (
	"io"
	"sync/atomic"
	"testing"
	"time"

	"warren/dataplane/base/network/connlimit"
	"warren/metadata/base/must"
)

// A port holds as many silent connections as docs/reference/limits.md says, and closes one for each further one.
func TestPortsHoldSoManySilentConnections(t *testing.T) {
	inCluster(t, 1, "proxy_protocol = true", func(t *testing.T, n []*member) {
		for address, limit := range map[string]int{"a:25672": connlimit.CapToFileLimit(256), "a:5672": connlimit.CapToFileLimit(1024)} {
			var closed atomic.Int64
			for _, step := range []struct{ more, closed int }{{limit, 0}, {3, 3}} {
				for range step.more {
					conn, err := n[0].Dial(t.Context(), "tcp", address)
					must.Succeed(t, err)
					defer conn.Close()
					go func() { _, _ = io.Copy(io.Discard, conn); closed.Add(1) }()
				}
				time.Sleep(time.Second)
				if got := int(closed.Load()); got != step.closed {
					t.Errorf("%s with %d places has closed %d connections, want %d", address, limit, got, step.closed)
				}
			}
		}
	})
}
