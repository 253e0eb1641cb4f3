//go:build browser

package browser

import (
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

func TestConsoleShowsTimesAndFailingWork(t *testing.T) {
	c := cluster.Start(t, 1)
	b := startBrowser(t, c.HTTPAddress(1)+"/")
	b.look("light", 1280)
	b.signIn("guest", "guest")
	b.ready()
	c.Ctl(1, "set_policy", "short", "^jobs$", `{"max-length":2,"dead-letter-exchange":"","dead-letter-routing-key":"failed"}`)
	harness.DeclareQueue(t, c, 1, "jobs")
	b.wait("the charts have begun", `document.querySelector('warren-chart[aria-label="Messages a second"] svg') !== null`)
	publishMany(t, c, "jobs", 9)
	b.sees("its dead letters have no route, and 7 were dropped", "there is no queue 'failed'", "Delayed")
	b.wait("the confirms are charted", `document.querySelector('warren-chart[aria-label="Time of a confirm"] path.line') !== null`)
	b.open("queues/%2F/jobs")
	b.sees("The dead letters of 'jobs' have no route", "The queue is full, and drops its oldest messages")
	node := "nodes/" + c.Name(1)
	b.open(node)
	b.sees("Disk commit", "Processor limit", "Message store", "Elections")
	b.showsWell("vitals", []string{"", node, "queues/%2F/jobs"})
}
