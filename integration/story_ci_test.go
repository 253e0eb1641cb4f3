//go:build ci

package integration

import (
	"net/http"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// From the first start to the loss of the majority and its recovery, an operator can read what happened.
func TestLogTellsTheStory(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	logs(t, c, 1, `\Atime=\S+ level=INFO msg="node is starting" .*version="\d.*data=\S+/data config=\S+rabbitmq.conf`)
	for i := 1; i <= 3; i++ {
		if line := regexp.MustCompile(`.*(level=(WARN|ERROR)|warren recover).*`).FindString(c.Log(i)); line != "" {
			t.Errorf("an ordinary first start logs %s", line)
		}
	}
	c.Signal(3, syscall.SIGHUP) // it is ignored: the node serves, and later stops in good order
	c.Ctl(1, "set_policy", "ha", "^orders", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
	harness.DeclareQueue(t, c, 3, "orders")
	harness.DeclareQueue(t, c, 3, "single")
	harness.MirrorsListed(t, c, 1, "orders", 2)

	if r := c.Tool("rabbitmq-upgrade", 3, "drain"); r.Code != 0 {
		t.Fatalf("drain: %+v", r)
	}
	logs(t, c, masterOf(t, c, 1, "orders"), `copy is promoted.*queue=orders.*was=rabbit3.*reason="the master's node is in maintenance"`)
	if text := harness.Fetch(t, http.DefaultClient, c.MetricsAddress(3)+"/metrics"); !strings.Contains(text, "\nwarren_maintenance 1\n") {
		t.Error("no metric shows the maintenance")
	}
	c.StopNode(3)
	logs(t, c, 3, `msg="node is stopping".*signal(?s:.*)level=INFO msg="node has stopped".*\n\z`)
	logs(t, c, 1, `level=INFO msg="peer has stopped".*peer=rabbit3`)
	c.StartNode(3)
	logs(t, c, 3, "the restart has ended this node's maintenance")
	harness.MirrorsListed(t, c, 3, "orders", 2)

	master := masterOf(t, c, 1, "orders")
	survivor := 3 - master
	c.Kill(master)
	for _, i := range []int{survivor, 3} {
		logs(t, c, i, `level=WARN msg="peer is down".*peer=`+c.Name(master))
	}
	harness.MirrorsListed(t, c, 3, "orders", 1)
	logs(t, c, masterOf(t, c, 3, "orders"), `copy is promoted.*queue=orders.*reason="the master's node is down"`)
	c.Kill(3)
	logs(t, c, survivor, `level=WARN msg="peer process has ended".*peer=rabbit3`)
	logs(t, c, survivor, `level=ERROR msg="node paused".*majority.*cure="start the other nodes`)
	c.StopNode(survivor)
	recoverWithPreview(t, c, survivor, c.Name(master), c.Name(3))
}
