//go:build browser

package browser

import (
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

func TestConsoleAltersAQueue(t *testing.T) {
	c := cluster.Start(t, 1)
	harness.HTTPAPI(t, c, 1, "PUT", "queues/%2F/jobs", `{"durable":true,"arguments":{"x-message-ttl":600000,"own":"kept"}}`)
	harness.PublishBodies(t, c, 1, "jobs", 1, 9, 10)
	b := startBrowser(t, c.HTTPAddress(1)+"/")
	b.look("light", 1280)
	b.signIn("guest", "guest")
	b.ready()
	b.open("queues/%2F/jobs?tab=about")
	b.click("Alter")
	b.fill(map[string]string{"x-max-length": "5"})
	b.sees("would drop up to 4 messages of queue 'jobs'")
	b.fill(map[string]string{"x-max-length": "50", "x-message-ttl": ""})
	b.sees("rabbitmqctl alter_queue --set x-max-length=50 --unset x-message-ttl jobs", "keep the time to live")
	b.submit("Alter it")
	b.sees("The queue is altered")
	harness.HasAll(t, c.Ctl(1, "list_queues", "messages", "arguments"), `9	[{"own","kept"},{"x-max-length",50}]`)

	b.click("End former declarations")
	b.click("End them")
	b.sees("Only the present declaration is admitted")
	harness.HasAll(t, c.Ctl(1, "alter_queue", "jobs", "--finish"), "There are no former declarations")
}
