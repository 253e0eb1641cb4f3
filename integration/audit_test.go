package integration

import (
	"net/http"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// The log says who changed what, by a tool or the HTTP API, and what was refused. It has no passwords.
func TestAudit(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	c.Ctl(1, "add_user", "app", "never-to-be-seen")
	c.Tool("rabbitmqctl", 1, "delete_user", "nobody")
	harness.HTTPAPI(t, c, 1, "PUT", "queues/%2F/q", "{}")
	harness.HTTPAPI(t, c, 1, "DELETE", "queues/%2F/q/contents", "")
	for _, line := range []string{
		"rabbitmqctl purge_queue q", "rabbitmqctl delete_queue q", "rabbitmqctl close_all_user_connections app why", "rabbitmqctl salvage absent",
		"rabbitmq-queues rebalance all", "rabbitmq-queues grow " + c.Name(1) + " all", "rabbitmq-queues shrink " + c.Name(1),
	} {
		words := strings.Fields(line)
		c.Tool(words[0], 1, words[1:]...)
	}
	request, err := http.NewRequest(http.MethodPut, c.HTTPAddress(1)+"/api/vhosts/orders", strings.NewReader("{}"))
	if err != nil {
		t.Fatal(err)
	}
	request.SetBasicAuth("guest", "guest")
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	answer.Body.Close()
	request.SetBasicAuth("mallory", "never-to-be-seen")
	if answer, err = http.DefaultClient.Do(request); err != nil {
		t.Fatal(err)
	}
	answer.Body.Close()
	log := c.Log(1)
	for _, want := range []string{
		`msg="administrative request" node=rabbit1@localhost by="tool at `, `request=add_user name=app`,
		`level=WARN msg="administrative request refused"`, `request=delete_user name=nobody error=`,
		`msg="login refused" node=rabbit1@localhost user=mallory peer=127.0.0.1`,
		`by="user guest at 127.0.0.1" request=`, `by="user guest" request=set_permissions vhost=orders`,
		`by="user guest at 127.0.0.1" request=purge_queue vhost=/ name=q`, `request=delete_queue vhost=/ name=q`,
		`request=close_connections user=app`, `request=salvage set=absent`, `request=rebalance`, `request=grow`, `request=shrink`,
	} {
		if !strings.Contains(log, want) {
			t.Errorf("the log has no %s:\n%s", want, log)
		}
	}
	if got := strings.Count(log, "request=purge_queue"); got != 2 {
		t.Errorf("the log has %d purges, want that of the tool and that over HTTP", got)
	}
	if strings.Contains(log, "never-to-be-seen") {
		t.Error("the log has a password")
	}
}

// A purge is in the log and the history with its user and its count, whichever interface it came through. A protected queue refuses it.
func TestPurgesAreRecordedOrRefused(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	harness.HTTPAPI(t, c, 1, "PUT", "queues/%2F/q", "{}")
	fill := func() {
		harness.HTTPAPI(t, c, 1, "POST", "exchanges/%2F/amq.default/publish",
			`{"properties":{},"routing_key":"q","payload":"x","payload_encoding":"string"}`)
	}
	fill()
	c.Ctl(1, "protect_queue", "q")
	if r := c.Tool("rabbitmqctl", 1, "purge_queue", "q"); r.Code == 0 || !strings.Contains(r.Stderr, "unprotect_queue") {
		t.Errorf("the purge of a protected queue gives %+v", r)
	}
	c.Ctl(1, "unprotect_queue", "q")
	if r := c.Tool("rabbitmqctl", 1, "purge_queue", "q"); strings.Contains(r.Stdout, "1") || r.Stderr != "Messages purged: 1\n" {
		t.Errorf("the count must be on standard error only: %+v", r)
	}
	fill()
	harness.HTTPAPI(t, c, 1, "DELETE", "queues/%2F/q/contents", "")
	fill()
	harness.HTTPAPI(t, c, 1, "DELETE", "vhosts/%2F", "")
	_, events := harness.HTTPAPI(t, c, 1, "GET", "events?kind=messages", "")
	for _, want := range []string{"purged of 1 message by tool at ", "purged of 1 message by user guest", "deleted with 1 message by user guest"} {
		if !strings.Contains(events, want) {
			t.Errorf("the history has no %q: %s", want, events)
		}
	}
	if log := c.Log(1); strings.Count(log, `msg="queue purged"`) != 2 || !strings.Contains(log, `msg="virtual host deleted with messages"`) {
		t.Errorf("the log lacks a removal:\n%s", log)
	}
}
