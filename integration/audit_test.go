package integration

import (
	"net/http"
	"strings"
	"testing"

	"warren/integration/cluster"
)

// The log says who changed what, by a tool or the HTTP API, and what was refused. It has no passwords.
func TestAudit(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	c.Ctl(1, "add_user", "app", "never-to-be-seen")
	c.Tool("rabbitmqctl", 1, "delete_user", "nobody")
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
	} {
		if !strings.Contains(log, want) {
			t.Errorf("the log has no %s:\n%s", want, log)
		}
	}
	if strings.Contains(log, "never-to-be-seen") {
		t.Error("the log has a password")
	}
}
