package link

import (
	"bytes"
	"context"
	"crypto/tls"
	"net"
	"testing"
	"time"
)

// triangle links a and b with c. They have wrong addresses of each other.
func triangle(t *testing.T, edit func(*Config)) (a, b, c *testNode) {
	const nowhere = "192.0.2.1:1"
	broken := func(cfg *Config) {
		edit(cfg)
		cfg.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if addr == nowhere {
				return nil, net.ErrClosed
			}
			return new(net.Dialer).DialContext(ctx, network, addr)
		}
	}
	a, b, c = start(t, "a@h", broken), start(t, "b@h", broken), start(t, "c@h", edit)
	c.SetPeers([]Peer{a.peer(), b.peer()})
	a.SetPeers([]Peer{{Node: "b@h", Addr: nowhere}, c.peer()})
	b.SetPeers([]Peer{{Node: "a@h", Addr: nowhere}, c.peer()})
	c.rec.waitUps(t, 2)
	return a, b, c
}

func TestLinkThroughATunnel(t *testing.T) {
	ca := newAuthority(t)
	for name, edit := range map[string]func(*Config){
		"cookie": func(*Config) {},
		"certificates": func(c *Config) {
			own := []tls.Certificate{ca.issue(t)}
			c.ServerTLS = &tls.Config{Certificates: own, ClientCAs: ca.pool, ClientAuth: tls.RequireAndVerifyClientCert}
			c.ClientTLS = &tls.Config{Certificates: own, RootCAs: ca.pool, ServerName: "127.0.0.1"}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b, carrier := triangle(t, edit)
			for began := time.Now(); len(a.Connected()) < 2; time.Sleep(20 * time.Millisecond) {
				b.Measure("a@h")
				if time.Since(began) > time.Minute {
					t.Fatal("no link is made")
				}
			}
			sent := bytes.Repeat([]byte("text"), 100_000)
			got, err := a.Call(t.Context(), "b@h", callEcho, sent)
			if info, _ := a.Peer("b@h"); err != nil || !bytes.Equal(got, sent) || info.Via != "c@h" {
				t.Errorf("%d bytes have come back through %q: %v", len(got), info.Via, err)
			}
			if work, least := carrier.PayloadBytes(), 4*int64(len(sent)-trialAllowance); work < least {
				t.Errorf("the carrier counts %d bytes as its work, and has relayed at least %d", work, least)
			}
		})
	}
}

func TestTunnelsLeadOnlyToPeers(t *testing.T) {
	a, _, _ := triangle(t, func(*Config) {})
	stranger := start(t, "d@h", nil).peer()
	for _, to := range []string{stranger.Node, stranger.Addr} {
		if conn, err := a.dialer(to, "c@h")(t.Context(), "tcp", stranger.Addr); err == nil {
			t.Errorf("a tunnel leads to %s: %v", to, conn.Close())
		}
	}
}
