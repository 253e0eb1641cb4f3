package integration

import (
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"reflect"
	"strings"
	"testing"

	"warren/integration/cluster"
)

// terraform sends the requests that Terraform's provider for RabbitMQ (cyrilgdn/rabbitmq) sends, and reads the answers as it does.
type terraform struct {
	t *testing.T
	c *cluster.Cluster
}

// send returns the status, the headers and the body, which is read as JSON.
func (f terraform) send(verb, path, body string) (int, http.Header, any) {
	f.t.Helper()
	r, err := http.NewRequestWithContext(f.t.Context(), verb, f.c.HTTPAddress(2)+"/api/"+path, strings.NewReader(body))
	if err != nil {
		f.t.Fatal(err)
	}
	r.SetBasicAuth("guest", "guest")
	if body != "" {
		r.Header.Set("Content-Type", "application/json")
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		f.t.Fatal(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	var v any
	if err == nil && len(text) > 0 {
		err = json.Unmarshal(text, &v)
	}
	if err != nil {
		f.t.Errorf("%s %s: %s: %v", verb, path, text, err)
	}
	return answer.StatusCode, answer.Header, v
}

// apply creates a resource, and checks that a second plan would find it unchanged: all that was asked for is there.
func (f terraform) apply(path, wanted string, read func(any) any) {
	f.t.Helper()
	if status, _, _ := f.send("GET", path, ""); status != http.StatusNotFound {
		f.t.Errorf("%s: status %d before it was made", path, status)
	}
	if status, _, said := f.send("PUT", path, wanted); status != http.StatusCreated {
		f.t.Errorf("PUT %s: status %d %v", path, status, said)
	}
	_, _, now := f.send("GET", path, "")
	if read != nil {
		now = read(now)
	}
	var want map[string]any
	if err := json.Unmarshal([]byte(wanted), &want); err != nil {
		f.t.Fatal(err)
	}
	has, _ := now.(map[string]any)
	for key, value := range want {
		if key != "password" && !reflect.DeepEqual(has[key], value) {
			f.t.Errorf("%s: %s is %v, want %v", path, key, has[key], value)
		}
	}
}

func (f terraform) destroy(path string) {
	f.t.Helper()
	if status, _, said := f.send("DELETE", path, ""); status != http.StatusNoContent {
		f.t.Errorf("DELETE %s: status %d %v", path, status, said)
	}
	if status, _, _ := f.send("GET", path, ""); status != http.StatusNotFound {
		f.t.Errorf("%s: status %d after it was deleted", path, status)
	}
}

// bind makes a binding, which the provider knows by the key at the end of the header Location, and looks for it in the list.
func (f terraform) bind(path, wanted string) {
	f.t.Helper()
	status, header, said := f.send("POST", path, wanted)
	location := strings.Split(header.Get("Location"), "/")
	key, err := url.PathUnescape(location[len(location)-1])
	if status != http.StatusCreated || err != nil {
		f.t.Fatalf("POST %s: status %d %v, location %v", path, status, said, location)
	}
	_, _, list := f.send("GET", path, "")
	found := false
	all, _ := list.([]any)
	for _, one := range all {
		b, _ := one.(map[string]any)
		found = found || b["properties_key"] == key
	}
	if !found {
		f.t.Errorf("%s: no binding has the key %q of the answer: %v", path, key, list)
	}
	if status, _, said := f.send("DELETE", path+"/"+url.PathEscape(key), ""); status != http.StatusNoContent {
		f.t.Errorf("DELETE %s/%s: status %d %v", path, key, status, said)
	}
}

func terraformWorks(t *testing.T, c *cluster.Cluster) {
	f := terraform{t, c}
	first := func(v any) any {
		if list, ok := v.([]any); ok && len(list) > 0 {
			return list[0]
		}
		return nil
	}
	f.apply("vhosts/tf", `{"description":"made by Terraform","tracing":false,"default_queue_type":"classic"}`, nil)
	if status, _, said := f.send("PUT", "vhost-limits/tf/max-queues", `{"value":50}`); status != http.StatusCreated && status != http.StatusNoContent {
		t.Errorf("limit: status %d %v", status, said)
	}
	if status, _, said := f.send("PUT", "vhost-limits/tf/max-queues", `{"value":null}`); status != http.StatusBadRequest {
		t.Errorf("limit without a number: status %d %v", status, said)
	}
	if _, _, limits := f.send("GET", "vhost-limits/tf", ""); !reflect.DeepEqual(limits, []any{map[string]any{"vhost": "tf", "value": map[string]any{"max-queues": 50.0}}}) {
		t.Errorf("limits: %v", limits)
	}
	f.apply("users/tf", `{"password":"secret","tags":["management","policymaker"]}`, nil)
	f.apply("permissions/tf/tf", `{"configure":".*","write":"^a","read":""}`, nil)
	f.apply("topic-permissions/tf/tf", `{"exchange":"amq.topic","write":".*","read":"^b"}`, first)
	f.apply("exchanges/tf/events", `{"type":"topic","durable":true,"auto_delete":false,"arguments":{"alternate-exchange":"other"}}`, nil)
	f.apply("queues/tf/a%2Fb", `{"durable":true,"auto_delete":false,"arguments":{"x-message-ttl":5000,"x-dead-letter-exchange":"other"}}`, nil)
	f.apply("policies/tf/ha", `{"vhost":"tf","name":"ha","pattern":"^a","apply-to":"queues","priority":3,"definition":{"ha-mode":"nodes","ha-params":["`+c.Name(1)+`","`+c.Name(2)+`"]}}`, nil)
	f.apply("operator-policies/tf/cap", `{"vhost":"tf","name":"cap","pattern":".*","apply-to":"queues","priority":0,"definition":{"max-length":1000}}`, nil)
	f.apply("parameters/shovel/tf/move", `{"value":{"src-uri":["amqp:///tf"],"src-protocol":"amqp091","src-queue":"from","src-prefetch-count":10,`+
		`"dest-uri":["amqp:///tf"],"dest-protocol":"amqp091","dest-queue":"to","ack-mode":"on-confirm","reconnect-delay":1}}`, nil)
	f.apply("parameters/federation-upstream/tf/up", `{"value":{"uri":["amqp:///tf"],"prefetch-count":1000,"reconnect-delay":5,"ack-mode":"on-confirm",`+
		`"trust-user-id":false,"max-hops":1}}`, nil)
	for _, key := range []string{`"order.#"`, `""`, `"a/b %2F ~ ü"`} {
		f.bind("bindings/tf/e/events/q/a%2Fb", `{"source":"events","vhost":"tf","destination":"a/b","destination_type":"queue","routing_key":`+key+`,"arguments":{},"properties_key":""}`)
	}
	f.bind("bindings/tf/e/events/e/amq.fanout", `{"source":"events","destination":"amq.fanout","destination_type":"exchange","routing_key":"k","arguments":{"x-match":"all","n":5}}`)
	for _, path := range []string{
		"parameters/shovel/tf/move", "parameters/federation-upstream/tf/up",
		"operator-policies/tf/cap", "policies/tf/ha", "queues/tf/a%2Fb", "exchanges/tf/events", "topic-permissions/tf/tf", "permissions/tf/tf", "users/tf", "vhosts/tf",
	} {
		f.destroy(path)
	}
}
