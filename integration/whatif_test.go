package integration

import (
	"fmt"
	"strings"
	"testing"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestWhatIfChangesNothing tries each request that has a dry run.
func TestWhatIfChangesNothing(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	const rights = `{"configure":"","write":"","read":".*"}`
	for _, step := range [][3]string{
		{"PUT", "queues/%2F/graves", `{"durable":true}`}, {"POST", "bindings/%2F/e/amq.fanout/q/graves", `{}`},
		{"PUT", "queues/%2F/work", `{"durable":true,"arguments":{"x-dead-letter-exchange":"amq.fanout"}}`},
		{"PUT", "exchanges/%2F/news", `{"type":"fanout"}`}, {"POST", "bindings/%2F/e/news/q/work", `{}`},
		{"PUT", "users/ada", `{"password":"secret","tags":"management"}`}, {"PUT", "permissions/%2F/ada", rights},
		{"PUT", "topic-permissions/%2F/ada", `{"exchange":"amq.topic","write":"","read":""}`},
		{"PUT", "parameters/federation-upstream/%2F/far", `{"value":{"uri":"amqp://"}}`},
		{"PUT", "queues/%2F/gone", `{"durable":true}`}, {"DELETE", "queues/%2F/gone", ""}, {"PUT", "vhosts/gone", "{}"}, {"DELETE", "vhosts/gone", ""},
	} {
		if status, text := harness.HTTPAPI(t, c, 1, step[0], step[1], step[2]); status >= 300 {
			t.Fatalf("%s: %d %s", step, status, text)
		}
	}
	harness.PublishBodies(t, c, 1, "work", 1, 3, 10)
	_, before := harness.HTTPAPI(t, c, 1, "GET", "definitions", "")
	const none = `{"effects":[]}`
	for _, tc := range []struct{ method, path, body, want string }{
		{"DELETE", "queues/%2F/work", "{}", `"accept":"deletes:work"`},
		{"DELETE", "queues/%2F/none", "{}", `"refusal":"Not Found"`},
		{"DELETE", "exchanges/%2F/news", "{}", `"kind":"routes"`},
		{"DELETE", "bindings/%2F/e/amq.fanout/q/graves/~", "{}", `"kind":"routes"`},
		{"DELETE", "vhosts/%2F", "{}", `"accept":"deletes:work"`},
		{"DELETE", "users/guest", "{}", `"kind":"lockout"`},
		{"POST", "users/guest/change", `{"password":"other","tags":[]}`, `"kind":"lockout"`},
		{"PUT", "permissions/%2F/guest", rights, `"kind":"rights"`},
		{"DELETE", "permissions/%2F/ada", "{}", `"kind":"rights"`},
		{"PUT", "topic-permissions/%2F/ada", `{"exchange":"amq.topic","write":".*","read":""}`, `"effects":[`},
		{"DELETE", "topic-permissions/%2F/ada/amq.topic", "{}", `"effects":[`},
		{"PUT", "parameters/federation-upstream/%2F/near", `{"value":{"uri":"amqp://"}}`, none},
		{"DELETE", "parameters/federation-upstream/%2F/far", "{}", none},
		{"POST", "deleted/queues/%2F/gone", "{}", none},
		{"POST", "deleted/vhosts/gone", "{}", none},
	} {
		status, text := harness.HTTPAPI(t, c, 1, "POST", "what-if/change", fmt.Sprintf(`{"method":%q,"path":%q,"body":%s}`, tc.method, tc.path, tc.body))
		if status != 200 || !strings.Contains(text, tc.want) {
			t.Errorf("%s %s: %d %s, want %s", tc.method, tc.path, status, text, tc.want)
		}
		if _, after := harness.HTTPAPI(t, c, 1, "GET", "definitions", ""); after != before {
			t.Fatalf("%s %s has changed the definitions from\n%s\nto\n%s", tc.method, tc.path, before, after)
		}
	}

	c.Ctl(1, "set_permissions", "guest", "^$", "^$", ".*")
	for path, missing := range map[string]string{
		"queues/%2F/work": "configure access to queue", "exchanges/%2F/news": "configure access to exchange",
		"bindings/%2F/e/amq.fanout/q/graves/~": "write access to queue",
	} {
		_, text := harness.HTTPAPI(t, c, 1, "POST", "what-if/change", fmt.Sprintf(`{"method":"DELETE","path":%q}`, path))
		if !strings.Contains(text, `{"effects":[],"refusal":"`+missing) {
			t.Errorf("DELETE %s without the permission: %s", path, text)
		}
	}

	harness.HTTPAPI(t, c, 1, "POST", "users/guest/change", `{"tags":"management"}`)
	if status, text := harness.HTTPAPI(t, c, 1, "POST", "what-if/change", `{"method":"DELETE","path":"users/ada"}`); status != 401 {
		t.Errorf("a user who may not delete users gets %d %s", status, text)
	}
}
