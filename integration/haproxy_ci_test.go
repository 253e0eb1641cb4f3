//go:build ci

package integration

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// loginService is an HTTP back end that allows everything, and can be stopped and started again at its address.
type loginService struct {
	address string
	stop    func()
}

func (s *loginService) start(t *testing.T) {
	l, err := net.Listen("tcp", s.address)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "allow") })}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(l) })
	s.stop = func() { _ = server.Close(); serving.Wait() }
	t.Cleanup(s.stop)
}

func (s *loginService) configuration() string {
	lines := "auth_backends.1 = http\nauth_cache.cache_ttl = 200\n"
	for _, path := range []string{"user", "vhost", "resource", "topic"} {
		lines += fmt.Sprintf("auth_http.%s_path = http://%s/%[1]s\n", path, s.address)
	}
	return lines
}

// startHAProxy puts the configuration of the manual in front of three nodes.
func startHAProxy(t *testing.T, c *cluster.Cluster) (uri string, log func() string) {
	address := harness.FreeAddress(t)
	words := []string{"bind :5672", "bind " + address}
	for i := 1; i <= 3; i++ {
		_, port, _ := net.SplitHostPort(strings.TrimPrefix(c.HTTPAddress(i), "http://"))
		words = append(words, fmt.Sprintf("host%d:5672 port 15672", i), c.Address(i)+" port "+port)
	}
	settings := "global\n    maxconn 100\n" + harness.ProxyExample(t, 0, words...)
	return "amqp://app:secret@" + address, harness.StartProxy(t, address, settings, "/usr/sbin/haproxy", "-db", "-f")
}

// startApplications starts three publishers, which connect again whenever they lose their connections.
func startApplications(t *testing.T, uri string) (apps []*application, stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	apps = []*application{{}, {}, {}}
	for i, app := range apps {
		running.Go(func() {
			pace := time.NewTicker(5 * time.Millisecond)
			defer pace.Stop()
			for attempt := i; ctx.Err() == nil; attempt += len(apps) {
				<-pace.C
				app.publish(ctx, uri, "orders", attempt, pace.C)
			}
		})
	}
	return apps, stop
}

// Three applications publish through HAProxy during a rolling restart, a crash, and an outage of the login service.
func TestBehindHAProxy(t *testing.T) {
	t.Parallel()
	logins := &loginService{address: harness.FreeAddress(t)}
	logins.start(t)
	c := cluster.StartConfigured(t, 3, logins.configuration())
	c.Ctl(1, "set_policy", "all", "^orders$", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
	harness.DeclareQueue(t, c, 1, "orders")
	uri, log := startHAProxy(t, c)

	apps, stop := startApplications(t, uri)
	served := func(when string) {
		t.Helper()
		for _, app := range apps {
			app.isServed(t, when)
		}
	}
	// away takes a node away until HAProxy has noticed, and brings it back.
	away := func(i int, take func(int)) {
		t.Helper()
		cluster.Eventually(t, harness.Hang, "the mirrors are synchronised", func() bool {
			return strings.Count(c.Ctl(i, "list_queues", "synchronised_slave_pids"), "<") == 2
		})
		from := len(log())
		says := func(what string) {
			cluster.Eventually(t, harness.Hang, "HAProxy says "+what, func() bool { return strings.Contains(log()[from:], what) })
		}
		take(i)
		says(fmt.Sprintf("host%d is DOWN", i))
		served("a node has gone")
		c.StartNode(i)
		says(fmt.Sprintf("host%d is UP", i))
	}
	served("the start")
	for i := 1; i <= 3; i++ {
		away(i, c.StopNode)
	}
	away(1, c.Kill)
	served("the crash")
	before := len(log())
	logins.stop()
	for i := 1; i <= 3; i++ {
		cluster.Eventually(t, harness.Hang, "the node has noticed the outage", func() bool {
			status, text := harness.HTTPAPI(t, c, i, "GET", "health/checks/is-in-service", "")
			if status != http.StatusOK {
				t.Errorf("is-in-service of node %d answers %d %s", i, status, text)
			}
			return strings.Contains(text, "cannot use its login service")
		})
	}
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); { // HAProxy would have seen two failed checks
		served("the end of the login service") // nobody can connect again, so they have kept their connections
	}
	if r := c.Tool("rabbitmq-diagnostics", 2, "check_in_service"); r.Code != 0 {
		t.Errorf("the readiness probe fails: %+v", r)
	}
	logins.start(t)
	served("the return of the login service")

	stop()
	if strings.Contains(log(), "no server available") || strings.Contains(log()[before:], "is DOWN") {
		t.Error("HAProxy had no node, or took one out during the outage of the login service")
	}
	want := map[string]bool{}
	for _, app := range apps {
		for _, body := range app.confirmed {
			want[body] = true
		}
	}
	awaitBodies(t, c, "orders", want)
}
