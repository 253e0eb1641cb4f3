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
		if r.Code != 0 || strings.Contains(r.Stderr, "ends the mirroring of queue 'work'; only one policy applies to each queue, so repeat the keys of policy 'ha'") != warns {
			t.Errorf("%s: status %d, %q", definition, r.Code, r.Stderr)
		}
		c.Ctl(1, "clear_policy", "ttl")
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
		{"^", `"message-ttl":1`, "queues 'own', 'work': the copies go from 2 to 1, ha-min-in-sync goes from 2 to 1"},
		{"^work", `"ha-mode":"all","ha-min-in-sync":2`, "from when-synced to always; only one policy applies to each queue, so repeat the keys of policy 'ha'"},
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
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 1, "clear_policy", "ha"), 0, "queues 'own', 'work': the copies go from 2 to 1")
}

func TestPolicyWithALengthLimitSaysWhatItDrops(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	_, ch := harness.DialChannel(t, c, 1)
	lengths := map[string]int{"a": 100, "b": 30, "c": 100, "d": 100, "e": 100, "f": 100, "g": 100, "short": 5}
	harness.DeclareWith(t, ch, "dead", nil)
	for name, messages := range lengths {
		harness.DeclareWith(t, ch, name, nil)
		harness.PublishBodies(t, c, 1, name, 1, messages, 0)
		harness.Holds(t, c, name, messages)
	}
	for _, tc := range []struct {
		kind, pattern, keys, want, queue string
		left                             int
	}{
		{"policy", "^short", `"max-length":10`, "", "short", 5},
		{"policy", "^c", `"max-length":10,"overflow":"reject-publish"`, "", "c", 100},
		{"policy", "^c", `"max-length":10`, "up to 90 messages of queue 'c' because of max-length", "c", 10},
		{"policy", "^(a|b|short)$", `"max-length":10`, "up to 110 messages of queues 'a', 'b' because", "b", 10},
		{"policy", "^d$", `"max-length":10,"dead-letter-exchange":"","dead-letter-routing-key":"dead"`, "up to 90 messages of queue 'd' to queue 'dead'", "dead", 90},
		{"policy", "^f", `"max-length-bytes":0`, "up to 100 messages of queue 'f'", "f", 0},
		{"operator-policy", "^e", `"max-length":99`, "1 message of queue 'e'", "e", 99},
	} {
		_, foreseen := harness.HTTPAPI(t, c, 1, "POST", "what-if/"+tc.kind+"/%2F/p", `{"pattern":"`+tc.pattern+`","definition":{`+tc.keys+`}}`)
		r := c.Tool("rabbitmqctl", 1, "-q", "set_"+strings.ReplaceAll(tc.kind, "-", "_"), "p", tc.pattern, "{"+tc.keys+"}")
		warns := strings.Contains(r.Stderr, "max-length") || strings.Contains(foreseen, "max-length")
		if r.Code != 0 || r.Stdout != "" || !strings.Contains(r.Stderr, tc.want) || !strings.Contains(foreseen, tc.want) || warns != (tc.want != "") {
			t.Errorf("%+v: got %+v; the console gets %s", tc, r, foreseen)
		}
		harness.Holds(t, c, tc.queue, tc.left)
	}

	c.Ctl(1, "set_policy", "--priority", "2", "roomy", "^g", `{"max-length":1000}`)
	c.Ctl(1, "set_policy", "--priority", "1", "tight", "^g", `{"max-length":40}`)
	harness.RefusedWith(t, c.Tool("rabbitmqctl", 1, "clear_policy", "roomy"), 0, "drops up to 60 messages of queue 'g'")
	harness.Holds(t, c, "g", 40)
}
