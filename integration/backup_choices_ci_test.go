//go:build ci

package integration

import (
	"strings"
	"testing"

	"warren/integration/cluster"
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
		httpAPI(t, c, 1, "PUT", "queues/"+v+"/q", `{"durable":true}`)
		httpAPI(t, c, 1, "POST", "exchanges/"+v+"/amq.default/publish", `{"routing_key":"q","properties":{},"payload":"m","payload_encoding":"string"}`)
	}
	p.says(p.shell(c, "warren backup create -n rabbit@host1 /backup/some --vhost first --vhost second", 0), "2 messages in 2 queues")

	c.Ctl(1, "delete_vhost", "first")
	c.Ctl(1, "delete_vhost", "left-out")
	c.Ctl(1, "purge_queue", "-p", "second", "q")
	c.Ctl(1, "set_policy", "-p", "second", "placed", "^changed", `{"max-length":1}`)
	p.says(p.shell(c, "warren backup restore -n rabbit@host1 /backup/some --map-node rabbit@old=rabbit@host1", 0),
		"Restored 2 messages", "differs from the backup, and stays as it is")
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
