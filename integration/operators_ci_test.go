//go:build ci

package integration

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"reflect"
	"regexp"
	"strings"
	"testing"
	"time"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// TestOperators checks on one cluster that what operators set is enforced, also by other nodes than the one that was told.
func TestOperators(t *testing.T) {
	c := cluster.Start(t, 3)
	t.Run("permissions", func(t *testing.T) { permissionsRefuse(t, c) })
	t.Run("limits", func(t *testing.T) { limitsRefuse(t, c) })
	t.Run("ring", func(t *testing.T) { ringIsExplained(t, c) })
	t.Run("clients", func(t *testing.T) { clientsAreListedAndClosed(t, c) })
	t.Run("HTTP API", func(t *testing.T) { httpAPIWorks(t, c) })
	t.Run("Terraform", func(t *testing.T) { terraformWorks(t, c) })
	t.Run("Bad input", func(t *testing.T) { refusesBadInput(t, c) })
	t.Run("definitions", func(t *testing.T) { definitionsComeBack(t, c) })
}

// httpAPIWorks does through the HTTP API of several nodes what Terraform and rabbitmqadmin do.
func httpAPIWorks(t *testing.T, c *cluster.Cluster) {
	for _, step := range []struct {
		node       int
		verb, path string
		body       string
		status     int
		want       string // in the answer
	}{
		{1, "PUT", "vhosts/web", `{"description":"Web shop","tags":"a,b"}`, 201, ""},
		{2, "PUT", "vhosts/web", `{"description":"Shop"}`, 204, ""},
		{3, "GET", "vhosts/web?columns=name,description,tags", "", 200, `{"description":"Shop","name":"web","tags":["a","b"]}`},
		{2, "PUT", "users/web", `{"password":"pw","tags":"management"}`, 201, ""},
		{2, "PUT", "permissions/web/web", `{"configure":".*","write":".*"}`, 400, "{key_missing,read}"},
		{2, "PUT", "permissions/web/web", `{"configure":".*","write":".*","read":".*"}`, 201, ""},
		{1, "PUT", "policies/web/all", `{"pattern":"^q","definition":{"ha-mode":"all"},"apply-to":"queues"}`, 201, ""},
		{1, "PUT", "policies/web/all", `{"pattern":"^q","definition":{"ha-mode":"some"}}`, 400, "is not a valid ha-mode value"},
		{1, "PUT", "queues/web/q%2F1", `{"durable":"true","arguments":{"x-max-length":5}}`, 201, ""},
		{2, "PUT", "queues/web/q%2F1", `{"durable":true,"arguments":{"x-max-length":5}}`, 204, ""},
		{2, "PUT", "queues/web/q%2F1", `{"durable":false}`, 400, "inequivalent arg 'durable' for queue 'q/1' in vhost 'web'"},
		{2, "PUT", "queues/web/amq.q", `{}`, 401, "Access refused."},
		{1, "PUT", "queues/web/there", `{"durable":"true","auto_delete":"false","node":"` + c.Name(3) + `"}`, 201, ""},
		{1, "GET", "queues/web/there?columns=node", "", 200, `{"node":"` + c.Name(3) + `"}`},
		{3, "PUT", "exchanges/web/x", `{"type":"topic","durable":true}`, 201, ""},
		{3, "PUT", "exchanges/web/x", `{"type":"fanout","durable":true}`, 400, "inequivalent arg 'type'"},
		{1, "POST", "bindings/web/e/x/q/q%2F1", `{"routing_key":"a.*"}`, 201, ""},
		{1, "POST", "bindings/web/e/x/q/none", `{}`, 404, "no queue 'none' in vhost 'web'"},
		{2, "GET", "bindings/web/e/x/q/q%2F1/a.%252A?columns=routing_key", "", 200, `{"routing_key":"a.*"}`},
		{2, "POST", "exchanges/web/x/publish", `{"routing_key":"a.b","properties":{"headers":{"n":1}},"payload":"aGk=","payload_encoding":"base64"}`, 200, `{"routed":true}`},
		{2, "POST", "exchanges/web/x/publish", `{"routing_key":"b","properties":{},"payload":"hi","payload_encoding":"string"}`, 200, `{"routed":false}`},
		{3, "POST", "queues/web/q%2F1/get", `{"count":"5","ackmode":"ack_requeue_true","encoding":"auto"}`, 200, `"properties":{"headers":{"n":1}},"payload":"hi"`},
		{3, "POST", "queues/web/q%2F1/get", `{"count":5,"ackmode":"what","encoding":"auto"}`, 400, "ackmode must be"},
		{1, "GET", "queues/web/q%2F1?columns=messages,policy,slave_nodes", "", 200, `"messages":1,"policy":"all","slave_nodes":["`},
		{1, "POST", "queues/web/q%2F1/peek", `{"count":3}`, 200, `"redelivered":true,"unacknowledged":false,"exchange":"x","routing_key":"a.b","properties":{"headers":{"n":1}},"payload":"hi","payload_encoding":"string"}]`},
		{1, "POST", "queues/web/q%2F1/peek", `{"offset":1}`, 200, `[]`},
		{1, "POST", "queues/web/q%2F1/move", `{}`, 200, `{"moved":0,"stayed":1}`}, // it is no dead letter
		{1, "POST", "queues/web/q%2F1/move", `{"to":"none"}`, 200, `{"moved":0,"stayed":1}`},
		{1, "POST", "queues/web/q%2F1/move", `{"to":"q/1"}`, 400, "already"},
		{1, "POST", "queues/web/q%2F1/move", `{"to":"there"}`, 200, `{"moved":1,"stayed":0}`},
		{1, "POST", "queues/web/there/peek", `{}`, 200, `"properties":{"headers":{"n":1}},"payload":"hi"`},
		{3, "POST", "queues/web/there/move", `{"to":"q/1","count":5}`, 200, `{"moved":1,"stayed":0}`},
		{1, "PUT", "queues/web/first", `{"durable":true,"arguments":{"x-dead-letter-exchange":""}}`, 201, ""},
		{1, "POST", "exchanges/web/amq.default/publish", `{"routing_key":"there","payload":"","payload_encoding":"string",` +
			`"properties":{"headers":{"x-death":[{"queue":"second"},{"queue":"first"}]}}}`, 200, `{"routed":true}`},
		{1, "POST", "queues/web/there/move", `{"to":"first"}`, 200, `{"moved":1,"stayed":0}`},
		{1, "POST", "queues/web/first/peek", `{}`, 200, `"x-death":[{"queue":"first"}]`}, // or "second" would be taken for a cycle
		{1, "DELETE", "queues/web/first", "", 204, ""},
		{1, "GET", "queues/web/q%2F1/ring?columns=why", "", 200, `"text":"Queue 'q/1' is mirrored to all nodes: policy 'all' sets ha-mode to all."`},
		{1, "GET", "copies?name=q%2F1", "", 200, `"messages":1,"policy":"all","state":"running","mirrored":true,"copies_wanted":3,`},
		{2, "POST", "queues/web/q%2F1/actions", `{"action":"sync"}`, 204, ""},
		{2, "POST", "queues/web/q%2F1/actions", `{"action":"transfer","node":"` + c.Name(2) + `"}`, 204, ""},
		{1, "GET", "queues/web/q%2F1?columns=node", "", 200, `{"node":"` + c.Name(2) + `"}`},
		{3, "GET", "events?kind=promotion&vhost=web", "", 200, "the master of queue 'q/1' moved from " + c.Name(1) + " to " + c.Name(2)},
		{1, "GET", "what-if/stop/" + c.Name(2), "", 200, `{"vhost":"web","name":"q/1","to":"` + c.Name(1) + `"}]},"lose":{"count":0`},
		{3, "POST", "what-if/policy/web/all", `{"pattern":"^q","definition":{"ha-mode":"exactly","ha-params":1},"apply-to":"queues"}`, 200, `"unmirrored":1,"changes":1,"queues":[{"vhost":"web","name":"q/1"`},
		{3, "GET", "policies/web/all?columns=definition", "", 200, `"ha-mode":"all"`},
		{1, "POST", "queues/web/q%2F1/deletion/protection", "", 204, ""},
		{2, "GET", "queues/web/q%2F1?columns=protected_from_deletion", "", 200, `{"protected_from_deletion":true}`},
		{3, "DELETE", "queues/web/q%2F1", "", 400, "it is protected from deletion"},
		{2, "DELETE", "vhosts/web", "", 412, "its queue 'q/1' is protected from deletion"},
		{2, "DELETE", "queues/web/q%2F1/deletion/protection", "", 204, ""},
		{2, "POST", "vhosts/web/deletion/protection", "", 204, ""},
		{3, "DELETE", "vhosts/web", "", 412, "it is protected from deletion"},
		{3, "GET", "definitions?columns=vhosts", "", 200, `"protected_from_deletion":true`},
		{1, "DELETE", "vhosts/web/deletion/protection", "", 204, ""},
		{1, "DELETE", "queues/web/q%2F1?if-empty=true", "", 400, "not empty"},
		{1, "DELETE", "queues/web/q%2F1/contents", "", 204, ""},
		{1, "DELETE", "bindings/web/e/x/q/q%2F1/a.*", "", 204, ""},
		{1, "DELETE", "queues/web/q%2F1?if-empty=true", "", 204, ""},
		{1, "DELETE", "queues/web/q%2F1", "", 404, "Object Not Found"},
		{2, "GET", "nodes?columns=name,running,type", "", 200, `{"name":"` + c.Name(3) + `","running":true,"type":"disc"}`},
		{2, "GET", "overview?columns=rabbitmq_version,disable_stats", "", 200, `{"disable_stats":false,"rabbitmq_version":"3.13.7"}`}, // NServiceBus
		{2, "GET", "feature-flags?columns=name,state", "", 200, `{"name":"stream_queue","state":"enabled"}`},
		{2, "GET", "queues/web/there?columns=type,arguments,consumer_utilisation,effective_policy_definition", "", 200,
			`{"arguments":{},"consumer_utilisation":0,"effective_policy_definition":{},"type":"classic"}`},
		{2, "GET", "aliveness-test/%2F", "", 200, `{"status":"ok"}`},
		{2, "PUT", "topic-permissions/%2F/guest", `{"exchange":null,"write":"^a","read":"^a"}`, 400, "not null"},
		{2, "GET", "health/checks/node-is-mirror-sync-critical", "", 200, `{"status":"ok"}`},
		{3, "PUT", "users/bulk", `{"password":"pw","tags":""}`, 201, ""},
		{3, "POST", "users/bulk-delete", `{"users":["nobody","bulk"]}`, 204, ""},
		{3, "GET", "users/bulk", "", 404, ""},
		{3, "DELETE", "users/web", "", 204, ""},
		{3, "DELETE", "vhosts/web", "", 204, ""},
		{3, "GET", "vhosts/web", "", 404, ""},
	} {
		status, text := harness.HTTPAPI(t, c, step.node, step.verb, step.path, step.body)
		if status != step.status || !strings.Contains(text, step.want) {
			t.Errorf("%s %s %s: %d %s; want %d %s", step.verb, step.path, step.body, status, text, step.status, step.want)
		}
	}
	cluster.Eventually(t, 30*time.Second, "the published message in the samples of a queue and of the whole", func() bool {
		const ranges = "?msg_rates_age=60&msg_rates_incr=5&lengths_age=60&lengths_incr=5"
		var overview struct {
			Stats struct {
				Ack     *int                                     // although it is not asked for, as in RabbitMQ
				Publish struct{ Samples []struct{ Sample int } } `json:"publish_details"`
			} `json:"message_stats"`
		}
		s := &overview.Stats
		return harness.GetJSON(t, c.HTTPAddress(2)+"/api/overview"+ranges+"&columns=message_stats.publish_details.samples", &overview) &&
			s.Ack != nil && len(s.Publish.Samples) > 0 && s.Publish.Samples[0].Sample > 0
	})
	metrics, err := http.Get(c.MetricsAddress(2) + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer metrics.Body.Close()
	if text, err := io.ReadAll(metrics.Body); err != nil || !bytes.Contains(text, []byte("\nrabbitmq_queue_messages ")) {
		t.Errorf("metrics: %s, %v", text, err)
	}
	var overview struct {
		Listeners []struct{ Protocol string }
	}
	_, text := harness.HTTPAPI(t, c, 1, "GET", "overview", "")
	if err := json.Unmarshal([]byte(text), &overview); err != nil || len(overview.Listeners) < 3*c.Nodes {
		t.Errorf("listeners of %d nodes: %+v, %v", c.Nodes, overview, err)
	}
	status := c.Ctl(1, "cluster_status")
	for i := 1; i <= c.Nodes; i++ {
		for _, protocol := range []string{"http", "http/prometheus", "clustering", "amqp"} {
			if n := len(regexp.MustCompile("(?m)^Node: "+c.Name(i)+", .* protocol: "+protocol+", ").FindAllString(status, -1)); n != 1 {
				t.Errorf("cluster_status names %d listeners of %s for %s:\n%s", n, c.Name(i), protocol, status)
			}
		}
	}
}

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
