package check

import (
	"strings"
	"testing"
)

func TestQueuesOfExchangesAreNotImported(t *testing.T) {
	for _, name := range []string{"amq.delayed.x", "amq.history.x"} {
		r := file(t, cluster(t), `{"queues":[{"vhost":"/","name":"`+name+`","durable":true}]}`, Options{})
		if report := strings.Join(printed(&r.Report), "\n"); len(r.Commands) > 0 || !strings.Contains(report, "reserved") {
			t.Errorf("%s: %d commands, and the report\n%s", name, len(r.Commands), report)
		}
	}
}
