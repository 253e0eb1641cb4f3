//go:build ci

package integration

import (
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// A backup has the virtual hosts that were asked for. Its restore renames nodes, and names what exists in another form.
func TestBackupOfChosenVirtualHosts(t *testing.T) {
	t.Parallel()
	p, c := readBackupPage(t), cluster.Start(t, 1)
	vhosts := []string{"first", "second", "left-out"}
	for _, v := range vhosts {
		c.Ctl(1, "add_vhost", v)
		c.Ctl(1, "set_permissions", "-p", v, "guest", ".*", ".*", ".*")
		c.Ctl(1, "set_policy", "-p", v, "placed", "^none", `{"ha-mode":"nodes","ha-params":["rabbit@old"]}`)
		harness.HTTPAPI(t, c, 1, "PUT", "queues/"+v+"/q", `{"durable":true}`)
		harness.HTTPAPI(t, c, 1, "POST", "exchanges/"+v+"/amq.default/publish", `{"routing_key":"q","properties":{},"payload":"m","payload_encoding":"string"}`)
	}
	p.says(p.shell(c, "warren backup create -n rabbit@host1 /backup/some --vhost first --vhost second", 0), "2 messages in 2 queues")

	c.Ctl(1, "delete_vhost", "first")
	c.Ctl(1, "delete_vhost", "left-out")
	c.Ctl(1, "purge_queue", "-p", "second", "q")
	c.Ctl(1, "set_policy", "-p", "second", "placed", "^changed", `{"max-length":1}`)
	p.says(p.shell(c, "warren backup restore -n rabbit@host1 /backup/some --map-node rabbit@old=rabbit@host1", 0),
		"queue \"q\" in vhost \"first\": 1 messages\n  account: 1 in the backup, 1 restored\n", "Restored 2 messages", "differs from the backup, and stays as it is")
	p.says(c.Ctl(1, "list_policies", "-p", "first"), `"ha-params":["`+c.Name(1)+`"]`)
	p.says(c.Ctl(1, "list_policies", "-p", "second"), "^changed")
	if listed := c.Ctl(1, "list_vhosts"); strings.Contains(listed, "left-out") {
		t.Errorf("the restore has brought back a virtual host that was not chosen:\n%s", listed)
	}

	restore := "warren backup restore /backup/some -p first --queue q --address " + c.InternodeAddress(1) + " --cookie-file " + c.CookieFile()
	for _, step := range []struct{ options, want string }{
		{"--if-not-empty skip", "q\t1\n"}, {"--if-not-empty append", "q\t2\n"}, {"--if-not-empty replace", "q\t1\n"}, {"--to-queue other", "other\t1\n"},
	} {
		p.shell(c, restore+" "+step.options, 0)
		p.says(c.Ctl(1, "list_queues", "-p", "first", "name", "messages"), step.want)
	}
}

// A restore gives guest no right that the backup denies it, and brings a deleted user back only on request.
func TestRestoreOfRights(t *testing.T) {
	t.Parallel()
	p, old, fresh := readBackupPage(t), cluster.Start(t, 1), cluster.Start(t, 1)
	old.Ctl(1, "add_user", "leaver", "secret")
	old.Ctl(1, "clear_permissions", "guest")
	p.shell(old, "warren backup create -n rabbit@host1 /backup/rights", 0)

	restore := "warren backup restore -n rabbit@host1 /backup/rights"
	p.says(p.shell(fresh, restore+" --dry-run", 0), "guest has no permissions")
	p.says(fresh.Ctl(1, "list_permissions"), "guest")
	p.shell(fresh, restore, 0)
	if listed := fresh.Ctl(1, "list_permissions"); strings.Contains(listed, "guest") {
		t.Errorf("guest has permissions that the backup lacks:\n%s", listed)
	}

	old.Ctl(1, "delete_user", "leaver")
	p.says(p.shell(old, restore, 0), `leaves out the user "leaver"`)
	if listed := old.Ctl(1, "list_users"); strings.Contains(listed, "leaver") {
		t.Errorf("the deleted user is back:\n%s", listed)
	}
	p.says(p.shell(old, restore+" --restore-rights", 0), "deleted since the backup", "leaver")
}

// A worker declares its deleted queue again, but not the queue's bindings.
func TestRestoreIntoAQueueThatWasDeclaredAgain(t *testing.T) {
	t.Parallel()
	p, c := readBackupPage(t), cluster.Start(t, 1)
	declare := func() { harness.HTTPAPI(t, c, 1, "PUT", "queues/%2F/mail", `{"durable":true}`) }
	bound := func() bool {
		return strings.Contains(c.Ctl(1, "list_bindings", "source_name", "destination_name"), "events\tmail")
	}
	const restore = "warren backup restore -n rabbit@host1 /backup/again --queue mail --if-not-empty "
	declare()
	harness.HTTPAPI(t, c, 1, "PUT", "exchanges/%2F/events", `{"durable":true}`)
	harness.HTTPAPI(t, c, 1, "POST", "bindings/%2F/e/events/q/mail", `{"routing_key":"signup"}`)
	harness.HTTPAPI(t, c, 1, "POST", "exchanges/%2F/events/publish", `{"routing_key":"signup","properties":{},"payload":"m","payload_encoding":"string"}`)
	c.Ctl(1, "protect_queue", "mail")
	p.shell(c, "warren backup create -n rabbit@host1 /backup/again", 0)

	harness.HTTPAPI(t, c, 1, "DELETE", "exchanges/%2F/events", "")
	p.says(p.shell(c, restore+"append", 0), `binding from exchange "events" to queue "mail" with key "signup" in vhost "/" is missing`)
	if bound() {
		t.Error("the original queue has got back a binding that was removed")
	}

	c.Ctl(1, "unprotect_queue", "mail")
	c.Ctl(1, "delete_queue", "mail")
	declare()
	p.shell(c, restore+"append", 0)
	if !bound() {
		t.Error("the new queue lacks the binding")
	}
	p.says(p.shell(c, restore+"replace", 65), "unprotect_queue")
	p.says(c.Ctl(1, "list_queues", "name", "messages"), "mail\t1\n")

	// The protection that the restore itself brings back is no obstacle.
	c.Ctl(1, "unprotect_queue", "mail")
	p.shell(c, restore+"replace", 0)
}
