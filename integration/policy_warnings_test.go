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

func TestPolicyThatWeakensOrMisroutesWarns(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 2)
	harness.HTTPAPI(t, c, 1, "PUT", "queues/%2F/work", `{"durable":true}`)
	harness.HTTPAPI(t, c, 1, "PUT", "queues/%2F/own", `{"durable":true,"arguments":{"x-dead-letter-exchange":"amq.topic"}}`)
	harness.HTTPAPI(t, c, 1, "POST", "bindings/%2F/e/amq.topic/q/work", `{"routing_key":"own.#"}`)
	const safe = `"ha-mode":"all","ha-min-in-sync":2,"ha-promote-on-failure":"when-synced"`
	c.Ctl(1, "set_policy", "ha", "^", "{"+safe+"}")
	for _, tc := range []struct{ pattern, keys, want string }{
		{"^", safe + `,"message-ttl":1`, ""},
		{"^", `"message-ttl":1`, "and 1 more: the copies go from 2 to 1, ha-min-in-sync goes from 2 to 1"},
		{"^work", `"ha-mode":"all","ha-min-in-sync":2`, "from when-synced to always. Only one policy applies to a queue, so repeat the keys of policy 'ha'"},
		{"^later", `"dead-letter-exchange":"","dead-letter-routing-key":"failed"`, "no route: queue 'failed' does not exist"},
		{"^work", safe + `,"dead-letter-exchange":"dlx"`, "exchange 'dlx' does not exist"},
		{"^work", safe + `,"dead-letter-exchange":"amq.fanout"`, "exchange 'amq.fanout' leads to no queue"},
		{"^work", safe + `,"dead-letter-exchange":"amq.topic","dead-letter-routing-key":"own.x"`, ""},
		{"^own", safe + `,"dead-letter-exchange":"","dead-letter-routing-key":"work"`, "exchange 'amq.topic' leads to no queue for the key 'work'"},
		{"^own", safe + `,"dead-letter-exchange":"dlx"`, ""},
	} {
		_, foreseen := harness.HTTPAPI(t, c, 1, "POST", "what-if/policy/%2F/p", `{"priority":1,"pattern":"`+tc.pattern+`","definition":{`+tc.keys+`}}`)
		r := c.Tool("rabbitmqctl", 1, "set_policy", "--priority", "1", "p", tc.pattern, "{"+tc.keys+"}")
		if r.Code != 0 || !strings.Contains(r.Stderr, tc.want) || !strings.Contains(foreseen, tc.want) || tc.want == "" && r.Stderr != "" {
			t.Errorf("%+v: status %d and %q; the console gets %s", tc, r.Code, r.Stderr, foreseen)
		}
		c.Ctl(1, "clear_policy", "p")
	}
	c.Ctl(1, "set_policy", "--priority", "1", "p", "^", "{"+safe+"}")
	if r := c.Tool("rabbitmqctl", 1, "clear_policy", "p"); r.Code != 0 || r.Stderr != "" {
		t.Errorf("a policy that changes nothing is cleared: %+v", r)
	}
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 1, "clear_policy", "ha"), 0, "and 1 more: the copies go from 2 to 1")
}
