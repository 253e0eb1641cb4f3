package exitwatch

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"strings"
	"testing"
)

// translated is a connection whose other end sees another address than its own.
type translated struct{ *net.TCPConn }

func (translated) LocalAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2), Port: 1} }

func TestAddressTranslationIsLogged(t *testing.T) {
	for _, translate := range []bool{false, true} {
		a, b := start(t, "a@h"), start(t, "b@h")
		var log bytes.Buffer
		dial := a.cfg.Dial
		a.cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
		a.cfg.Dial = func(ctx context.Context, node, addr string) (net.Conn, error) {
			conn, err := dial(ctx, node, addr)
			if err == nil && translate {
				conn = translated{conn.(*net.TCPConn)}
			}
			return conn, err
		}
		a.Connect("b@h", b.ln.Addr().String(), 1)
		a.hasLine(t, "b@h", anyLine)
		if said := strings.Contains(log.String(), `behind a proxy or NAT: after its death, failover waits for its leases" peer=b@h`); said != translate {
			t.Errorf("with translation %t the log has %q", translate, log.String())
		}
	}
}
