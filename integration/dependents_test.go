package integration

import (
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

func TestDeletionOfAnExchangeThatOthersSendToGivesAWarning(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	c.Ctl(1, "set_policy", "letters", "^by-policy|^overridden", `{"dead-letter-exchange":"dlx"}`)
	for path, body := range map[string]string{
		"exchanges/%2F/dlx": "{}", "exchanges/%2F/unused": "{}", "exchanges/%2F/in": `{"arguments":{"alternate-exchange":"dlx"}}`,
		"queues/%2F/by-policy": "{}", "queues/%2F/by-argument": `{"arguments":{"x-dead-letter-exchange":"dlx"}}`,
		"queues/%2F/overridden": `{"arguments":{"x-dead-letter-exchange":"dlx2"}}`,
	} {
		harness.HTTPAPI(t, c, 1, "PUT", path, body)
	}
	const warning = "Without exchange 'dlx' and its bindings, the dead letters of queues 'by-argument', 'by-policy', " +
		"and the unroutable messages of exchange 'in' reach no queue."
	want := `{"dead_letter_exchange_of":["by-argument","by-policy"],"alternate_exchange_of":["in"],"warning":"` + warning + `"}`
	if _, got := harness.HTTPAPI(t, c, 1, "GET", "exchanges/%2F/dlx/dependents", ""); strings.TrimSpace(got) != want {
		t.Errorf("the dependents are %s, want %s", got, want)
	}
	const ended = "Warning: the change ends the route for the unroutable messages of exchange 'in': exchange 'dlx' does not exist afterwards\n" +
		"Warning: the change ends the route for the dead letters of queues 'by-argument', 'by-policy': exchange 'dlx' does not exist afterwards\n"
	for name, want := range map[string]string{"unused": "", "dlx": ended} {
		r := c.Session("rabbitmqadmin", 1, "", "-U", c.HTTPAddress(1), "delete", "exchange", "name="+name)
		if r.Code != 0 || r.Stdout != "exchange deleted\n" || r.Stderr != want {
			t.Errorf("the deletion of %s gives %+v, want %q on standard error", name, r, want)
		}
	}
	if log := c.Log(1); strings.Count(log, "deleted exchange is still in use") != 1 || !strings.Contains(log, warning) {
		t.Errorf("the log lacks the warning, or has too many:\n%s", log)
	}
}
