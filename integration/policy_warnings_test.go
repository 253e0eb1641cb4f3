package integration

import (
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

func TestPolicyThatDisplacesMirrorsWarns(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	_, ch := harness.ChannelTo(t, c.URI(1))
	if _, err := ch.QueueDeclare("work", true, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	c.Ctl(1, "set_policy", "ha", "^", `{"ha-mode":"all"}`)
	for definition, warns := range map[string]bool{`{"message-ttl":1}`: true, `{"message-ttl":1,"ha-mode":"all"}`: false} {
		r := c.Tool("rabbitmqctl", 1, "set_policy", "--priority", "1", "ttl", "^work", definition)
		if r.Code != 0 || strings.Contains(r.Stderr, "replaces policy 'ha', so queue 'work' has no mirrors") != warns {
			t.Errorf("%s: status %d, %q", definition, r.Code, r.Stderr)
		}
	}
}
