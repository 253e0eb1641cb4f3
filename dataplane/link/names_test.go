package link

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestPeersAreFoundWhileNamesDoNotResolve(t *testing.T) {
	for name, fail := range map[string]func(context.Context){
		"the name is unknown": func(context.Context) {}, "the name server is silent": func(ctx context.Context) { <-ctx.Done() },
	} {
		t.Run(name, func(t *testing.T) {
			var broken atomic.Bool
			a := start(t, "a@h", func(c *Config) {
				c.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
					if strings.HasPrefix(addr, "far:") && broken.Load() {
						fail(ctx)
						return nil, &net.DNSError{Name: "far", Err: name}
					}
					return new(net.Dialer).DialContext(ctx, network, strings.Replace(addr, "far", "127.0.0.1", 1))
				}
			})
			b := start(t, "b@h", nil)
			byName := strings.Replace(b.peer().Addr, "127.0.0.1", "far", 1)
			for _, resolves := range []bool{true, false} {
				broken.Store(!resolves)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				conn, err := a.DialNode(ctx, "b@h", byName, protoTunnel)
				cancel()
				if err != nil {
					t.Fatalf("the name resolves: %t: %v", resolves, err)
				}
				_ = conn.Close()
			}
		})
	}
}
