package integration

import (
	"fmt"
	"net"
	"net/http"
	"testing"

	"warren/dataplane/door/stomp/stomptest"
	"warren/integration/cluster"
	"warren/integration/harness"
)

// The container image's guest logs in through a load balancer, over a WebSocket.
func TestGuestOfTheImage(t *testing.T) {
	t.Parallel()
	web := harness.Loopback(harness.FreePort(t))
	c := cluster.StartConfigured(t, 1, "warren.guest_from_private_networks = true\nweb_stomp.proxy_protocol = true\nweb_stomp.tcp.listener = "+web)
	logIn := func(address, origin, password string) error {
		nc, err := net.Dial("tcp", web)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(nc, "PROXY TCP4 %s 127.0.0.1 1234 80\r\n", address)
		nc, err = stomptest.Upgrade(t.Context(), nc, "ws://"+web+"/ws", http.Header{"Origin": {origin}})
		_, err = harness.STOMPOver(t, nc, err, "login", "guest", "passcode", password)
		return err
	}
	if err := logIn("172.17.0.3", "http://localhost:3000", "guest"); err != nil {
		t.Errorf("from a private address: %v", err)
	}
	harness.HasAll(t, fmt.Sprint(logIn("203.0.113.9", "http://localhost:3000", "guest")), "Access refused")
	harness.HasAll(t, fmt.Sprint(logIn("172.17.0.3", "https://news.test", "guest")), "Access refused")
	c.Ctl(1, "change_password", "guest", "its own")
	if err := logIn("203.0.113.9", "https://news.test", "its own"); err != nil {
		t.Errorf("with a password of its own: %v", err)
	}
}

// The owner of a web site can point its name at a node, so a browser cannot log in as guest under such a name.
func TestGuestUnderAReboundName(t *testing.T) {
	t.Parallel()
	c := cluster.StartConfigured(t, 1, "management.cors.allow_origins.1 = http://listed.test:15672")
	c.Ctl(1, "add_user", "ada", "ada")
	c.Ctl(1, "set_user_tags", "ada", "management")
	browser := http.Header{"Accept-Language": {""}}
	for _, try := range []struct {
		user, host string
		header     http.Header
		want       int
	}{
		{"guest", "news.test:15672", browser, http.StatusUnauthorized},
		{"guest", "news.test:15672", http.Header{"Origin": {"http://news.test:15672"}}, http.StatusUnauthorized},
		{"ada", "news.test:15672", browser, http.StatusOK},
		{"guest", "listed.test:15672", browser, http.StatusOK},
		{"guest", "rabbitmq:15672", browser, http.StatusOK},
		{"guest", "script.test:15672", http.Header{}, http.StatusOK},
		{"guest", "tls-proxy.test", http.Header{"Accept-Language": {"en"}, "Sec-Fetch-Mode": {"cors"}}, http.StatusOK},
	} {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, c.HTTPAddress(1)+"/api/whoami", nil)
		if err != nil {
			t.Fatal(err)
		}
		request.Host, request.Header = try.host, try.header.Clone()
		request.SetBasicAuth(try.user, try.user)
		answer, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
		if answer.StatusCode != try.want {
			t.Errorf("%+v: status %d", try, answer.StatusCode)
		}
	}
}
