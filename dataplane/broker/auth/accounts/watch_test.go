package accounts

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"warren/dataplane/broker/config"
)

// moody is an HTTP service that knows the user a. It gives everybody the status in all, and other users that in
// strangers. A negative status is no answer.
type moody struct{ all, strangers, requests, logins atomic.Int32 }

func (m *moody) RoundTrip(r *http.Request) (*http.Response, error) {
	m.requests.Add(1)
	status, text := m.all.Load(), "allow"
	if r.Method == http.MethodGet && r.URL.Query().Get("username") != "a" {
		m.logins.Add(1)
		if r.URL.Path != "/user" {
			panic("asked about the rights of a user who was denied")
		}
		text = "deny"
		if status == http.StatusOK {
			status = m.strangers.Load()
		}
	}
	if status < 0 {
		return nil, errors.New("connection refused")
	}
	return &http.Response{StatusCode: int(status), Body: io.NopCloser(strings.NewReader(text))}, nil
}

func watched(t *testing.T, strangers int32, chain ...string) (*Checker, *moody) {
	c, _ := newChecker(t, config.Auth{Backends: backends(chain...), HTTP: config.AuthHTTP{
		UserPath: "http://me:secret@s/user?key=secret", VHostPath: "http://s/vhost",
	}})
	m := &moody{}
	m.all.Store(http.StatusOK)
	m.strangers.Store(strangers)
	c.services[config.BackendHTTP].service.(*httpBackend).client.Transport = m
	var watching sync.WaitGroup
	watching.Go(func() { c.Watch(t.Context()) })
	t.Cleanup(watching.Wait)
	time.Sleep(time.Minute)
	return c, m
}

func TestOutageAndRecoveryShowWithoutClients(t *testing.T) {
	for _, status := range []int32{-1, 500, 503} {
		for _, chain := range [][]string{{"http/http"}, {"internal/http"}, {"http/http", "internal/internal"}} {
			synctest.Test(t, func(t *testing.T) {
				c, m := watched(t, http.StatusOK, chain...)
				m.all.Store(status)
				time.Sleep(time.Hour)
				faults, shut := c.Faults(t.Context())
				if len(faults) != 1 || shut != (len(chain) == 1) || strings.Contains(faults[0].Reason, "secret") {
					t.Errorf("%v with status %d: faults %v, shut %v", chain, status, faults, shut)
				}
				m.all.Store(http.StatusOK)
				time.Sleep(3 * time.Second)
				if faults, shut := c.Faults(t.Context()); len(faults) > 0 || shut {
					t.Errorf("%v after the recovery: faults %v, shut %v", chain, faults, shut)
				}
			})
		}
	}
}

func TestStrangersDoNotTakeANodeOutOfService(t *testing.T) {
	for _, status := range []int32{-1, 200, 401, 404, 500, 502} {
		synctest.Test(t, func(t *testing.T) {
			c, _ := watched(t, status, "http/http")
			c.LogIn(t.Context(), "a", "p")
			c.LogIn(t.Context(), "stranger", "p")
			time.Sleep(2 * time.Second)
			if faults, _ := c.Faults(t.Context()); len(faults) > 0 {
				t.Errorf("with status %d for strangers: %v", status, faults)
			}
		})
	}
}

func TestProbesAreGentle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, m := watched(t, http.StatusOK, "http/internal")
		m.requests.Store(0)
		for range 6000 {
			c.Faults(t.Context())
			time.Sleep(10 * time.Millisecond)
		}
		if m.requests.Load() > 31 || m.logins.Load() != 1 {
			t.Errorf("%d requests in a minute, and %d logins in all", m.requests.Load(), m.logins.Load())
		}
	})
}

func TestServicesThatHangUp(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	defer serving.Wait()
	defer l.Close()
	serving.Go(func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			conn.Close()
		}
	})
	c, _ := newChecker(t, config.Auth{
		Backends: backends("ldap/ldap", "oauth2/oauth2"),
		LDAP:     config.LDAP{Servers: []string{"127.0.0.1"}, Port: uint16(l.Addr().(*net.TCPAddr).Port), Timeout: time.Second},
		OAuth2:   config.OAuth2{ResourceServer: "warren", JWKS: "https://" + l.Addr().String()},
	})
	for _, a := range c.services {
		a.probe(context.Background())
	}
	if faults, shut := c.Faults(t.Context()); len(faults) != 2 || !shut {
		t.Errorf("faults %v, shut %v", faults, shut)
	}
}
