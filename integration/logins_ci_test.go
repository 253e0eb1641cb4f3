//go:build ci

package integration

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// No client logs in during this test. A node is out of service only while the other one can use the service.
func TestLoginServiceThatIsDown(t *testing.T) {
	t.Parallel()
	var down [3]atomic.Bool
	h := cluster.PrepareHosts(t, 2)
	for i := 1; i <= 2; i++ {
		service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if down[i].Load() {
				panic(http.ErrAbortHandler)
			}
			fmt.Fprint(w, "deny")
		}))
		t.Cleanup(service.Close)
		h.SetConfig(i, "auth_backends.1.authn = http\nauth_backends.1.authz = internal\nauth_http.user_path = "+service.URL+"\n")
		h.Launch(i)
		cluster.Eventually(t, harness.Hang, "the node is up", func() bool { return h.Command(i, "rabbitmqctl await_startup").Run() == nil })
	}
	c := h.Cluster
	for _, command := range [][]string{{"stop_app"}, {"join_cluster", c.Name(1)}, {"start_app"}} {
		c.Ctl(2, command...)
	}
	inService := func(i int, want int) {
		t.Helper()
		cluster.Eventually(t, harness.Hang, fmt.Sprint("is-in-service answers ", want), func() bool {
			status, _ := harness.HTTPAPI(t, c, i, "GET", "health/checks/is-in-service", "")
			return status == want
		})
	}
	gate := func(i int) cluster.Result { return c.Tool("rabbitmq-queues", i, "check_if_node_is_quorum_critical") }
	down[2].Store(true)
	inService(2, 503)
	inService(1, 200)
	if kinds, status := diagnose(t, c, 1); status == 0 || !slices.Contains(kinds, "login_service") || slices.Contains(kinds, "no_service") {
		t.Errorf("the doctor exits with %d and finds %v", status, kinds)
	}
	harness.RefusedWith(t, gate(1), 69, "no node would serve clients who log in through http")
	if r := c.Tool("rabbitmq-diagnostics", 2, "check_in_service"); r.Code != 69 {
		t.Errorf("the readiness probe: %+v", r)
	}
	down[1].Store(true)
	inService(2, 200)
	cluster.Eventually(t, harness.Hang, "the node has noticed", func() bool {
		status, text := harness.HTTPAPI(t, c, 1, "GET", "health/checks/is-in-service", "")
		return status == 200 && strings.Contains(text, "cannot use its login service")
	})
	if r := gate(1); r.Code != 0 || !strings.Contains(r.Stderr, "can log in again") {
		t.Errorf("the gate, while the service is down for all: %+v", r)
	}
	if r := c.Tool("rabbitmq-diagnostics", 1, "ping"); r.Code != 0 {
		t.Errorf("the liveness probe: %+v", r)
	}
	down[2].Store(false)
	inService(1, 503)
	inService(2, 200)
}

func TestTakenHTTPPortAndQueueLimitAreFindings(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	port := taken.Addr().(*net.TCPAddr).Port
	c := cluster.StartConfigured(t, 1, fmt.Sprintf("cluster_queue_limit = 1\nprometheus.tcp.port = %d", port))
	if status, text := harness.HTTPAPI(t, c, 1, "PUT", "queues/%2F/q", `{"durable":true}`); status != 201 {
		t.Fatal(status, text)
	}
	if kinds, _ := diagnose(t, c, 1); !slices.Contains(kinds, "port_closed") || !slices.Contains(kinds, "queue_limit") {
		t.Errorf("the doctor finds %v", kinds)
	}
	taken.Close()
	cluster.Eventually(t, harness.Hang, "the node has its port", func() bool {
		kinds, _ := diagnose(t, c, 1)
		return !slices.Contains(kinds, "port_closed")
	})
}

func TestStuckDeadLettersAndLastMirrorsAreNamed(t *testing.T) {
	t.Parallel()
	c := cluster.StartConfigured(t, 3, "")
	put := func(method, path, body string) {
		t.Helper()
		if status, text := harness.HTTPAPI(t, c, 1, method, path, body); status > 299 {
			t.Fatal(path, status, text)
		}
	}
	put("PUT", "policies/%2F/two", fmt.Sprintf(`{"pattern":"^two$","definition":{"ha-mode":"nodes","ha-params":[%q,%q]}}`, c.Name(1), c.Name(3)))
	put("PUT", "queues/%2F/two", `{"durable":true}`)
	put("PUT", "queues/%2F/q", `{"durable":true,"arguments":{"x-queue-type":"quorum","x-message-ttl":1,"x-overflow":"reject-publish",
		"x-dead-letter-exchange":"missing","x-dead-letter-strategy":"at-least-once"}}`)
	put("POST", "exchanges/%2F/amq.default/publish", `{"routing_key":"q","payload":"m","payload_encoding":"string","properties":{}}`)
	cluster.Eventually(t, harness.Hang, "the doctor finds the dead letter", func() bool {
		kinds, _ := diagnose(t, c, 1)
		return slices.Contains(kinds, "dead_letters_stuck")
	})
	if r := c.Tool("rabbitmqctl", 1, "retire_nodes", c.Name(3)); r.Code != 0 || !strings.Contains(r.Stderr, "no synchronised mirror, such as 'two'") {
		t.Errorf("retire_nodes: %+v", r)
	}
	c.Ctl(1, "stop_app")
	c.Ctl(2, "stop_app")
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 2, "reset"), 69, "may have the last complete copies")
}
