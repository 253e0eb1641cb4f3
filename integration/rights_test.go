package integration

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/door"
	"warren/integration/cluster"
	"warren/integration/harness"
)

// rightsLacking are the sets of rights in the matrix. Each lacks one right in the virtual host "v", so together they show exactly which rights an
// operation needs. A missing permission is the empty pattern. All have the tag policymaker, and may enter the virtual host "home".
var rightsLacking = []string{"nothing", "vhost", "configure", "write", "read", "topics"}

// rightsLogin is a user of some back end who lacks one right.
type rightsLogin struct{ name, password, lacks string }

// rightsOperation is one operation, with the rights that it needs besides the virtual host, and its ways in.
type rightsOperation struct {
	name, needs string
	// prepare runs as an administrator before each attempt.
	prepare func(*amqp.Channel) error
	// method is the one of the AMQP server's back end that overAMQP reaches.
	method   string
	overAMQP func(*amqp.Channel) error
	overHTTP []rightsRequest
}

// rightsRequest is a request to a route of the HTTP API, as ctl/management/testdata/rights.txt names it.
type rightsRequest struct{ route, path, body string }

func rightsQueue(name string, args amqp.Table) func(*amqp.Channel) error {
	return func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare(name, false, false, false, false, args)
		return err
	}
}

func rightsQueueOperations() []rightsOperation {
	const put, letters = "PUT queues/{vhost}/{name}", `"arguments":{"x-dead-letter-exchange":"amq.fanout"}`
	const alter, elsewhere = "POST queues/{vhost}/{name}/alter", `"node":"rabbit2@localhost"`
	remove := func(ch *amqp.Channel) error { _, err := ch.QueueDelete("new", false, false, false); return err }
	renew := func(ch *amqp.Channel) error { return errors.Join(remove(ch), rightsQueue("new", nil)(ch)) }
	keep := func(ch *amqp.Channel) error { // an application's deletion is kept only if the queue has a message
		err := remove(ch)
		_, declared := ch.QueueDeclare("new", true, false, false, false, nil)
		return errors.Join(err, declared, ch.QueueBind("new", "", "amq.fanout", false, nil), ch.Publish("", "new", false, false, amqp.Publishing{}), remove(ch))
	}
	return []rightsOperation{
		{"declare a queue", "configure", remove, "QueueDeclare", rightsQueue("new", nil), []rightsRequest{
			{put, "queues/v/new", "{}"}, {put, "queues/v/new", "{" + elsewhere + "}"},
		}},
		{"declare a queue with a dead letter exchange", "configure read write", remove, "QueueDeclare",
			rightsQueue("new", amqp.Table{"x-dead-letter-exchange": "amq.fanout"}), []rightsRequest{
				{put, "queues/v/new", "{" + letters + "}"}, {put, "queues/v/new", "{" + letters + "," + elsewhere + "}"},
			}},
		{"alter a queue", "configure", renew, "", nil, []rightsRequest{{alter, "queues/v/new/alter", `{"set":{"x-max-length":9}}`}}},
		{"give a queue a dead letter exchange", "configure read write", renew, "", nil, []rightsRequest{
			{alter, "queues/v/new/alter", `{"set":{"x-dead-letter-exchange":"amq.fanout"}}`},
		}},
		{"delete a queue", "configure", renew, "QueueDelete", remove, []rightsRequest{
			{"DELETE queues/{vhost}/{name}", "queues/v/new", ""},
		}},
		{"undelete a queue", "configure read write", keep, "", nil, []rightsRequest{{"POST deleted/queues/{vhost}/{name}", "deleted/queues/v/new", ""}}},
		{"destroy a deleted queue", "configure", keep, "", nil, []rightsRequest{{"DELETE deleted/queues/{vhost}/{name}", "deleted/queues/v/new", ""}}},
		{"purge", "read", nil, "QueuePurge", func(ch *amqp.Channel) error { _, err := ch.QueuePurge("q", false); return err }, []rightsRequest{
			{"DELETE queues/{vhost}/{name}/contents", "queues/v/q/contents", ""},
		}},
		{"get", "read", nil, "Get", func(ch *amqp.Channel) error { _, _, err := ch.Get("q", true); return err }, []rightsRequest{
			{"POST queues/{vhost}/{name}/get", "queues/v/q/get", `{"count":1,"ackmode":"ack_requeue_true","encoding":"auto"}`},
			{"POST queues/{vhost}/{name}/peek", "queues/v/q/peek", "{}"},
			{"POST queues/{vhost}/{name}/messages/count", "queues/v/q/messages/count", "{}"},
			{"POST queues/{vhost}/{name}/messages/list", "queues/v/q/messages/list", "{}"},
			{"POST queues/{vhost}/{name}/messages/delete", "queues/v/q/messages/delete", `{"select":{"body":"absent"}}`},
			{"POST queues/{vhost}/{name}/removed/count", "queues/v/q/removed/count", `{"removed":"any"}`},
			{"POST queues/{vhost}/{name}/removed/list", "queues/v/q/removed/list", `{"removed":"any"}`},
			{"GET queues/{vhost}/{name}/messages/tasks", "queues/v/q/messages/tasks", ""},
			{"DELETE queues/{vhost}/{name}/messages/tasks/{task}", "queues/v/q/messages/tasks/none", ""},
		}},
		{"consume", "read", nil, "Consume", func(ch *amqp.Channel) error {
			_, err := ch.Consume("q", "", true, false, false, false, nil)
			return err
		}, nil},
		{"move", "read write", func(ch *amqp.Channel) error { return rightsPublish(ch, "", "from") }, "", nil, []rightsRequest{
			{"POST queues/{vhost}/{name}/move", "queues/v/from/move", `{"to":"q","count":1}`},
			{"POST queues/{vhost}/{name}/messages/move", "queues/v/from/messages/move", `{"to":"q","select":{}}`},
			{"POST queues/{vhost}/{name}/removed/replay", "queues/v/from/removed/replay", `{"to":"q","removed":"any"}`},
		}},
		{"search the removed messages of readable queues", "", nil, "", nil, []rightsRequest{
			{"POST removed/{vhost}/count", "removed/v/count", `{"removed":"any"}`},
			{"POST removed/{vhost}/list", "removed/v/list", `{"removed":"any"}`},
		}},
		{"forget removed messages", "configure", nil, "", nil, []rightsRequest{
			{"DELETE queues/{vhost}/{name}/removed", "queues/v/q/removed", ""},
		}},
		{"delete messages for good", "configure read", nil, "", nil, []rightsRequest{
			{"POST queues/{vhost}/{name}/messages/delete", "queues/v/q/messages/delete", `{"select":{"body":"absent"},"for_good":true}`},
		}},
	}
}

func rightsPublish(ch *amqp.Channel, exchange, key string) error {
	closed := ch.NotifyClose(make(chan *amqp.Error, 1))
	if err := ch.Confirm(false); err != nil {
		return err
	}
	confirm, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, amqp.Publishing{})
	if err == nil && !confirm.Wait() {
		return <-closed
	}
	return err
}

func rightsExchangeOperations() []rightsOperation {
	const put, publish, bindings = "PUT exchanges/{vhost}/{name}", "POST exchanges/{vhost}/{name}/publish", "bindings/{vhost}/e/{source}/{kind}/{destination}"
	const message = `{"routing_key":"k","properties":{},"payload":"","payload_encoding":"string"}`
	declare := func(args amqp.Table) func(*amqp.Channel) error {
		return func(ch *amqp.Channel) error {
			return ch.ExchangeDeclare("new", "direct", false, false, false, false, args)
		}
	}
	remove := func(ch *amqp.Channel) error { return ch.ExchangeDelete("new", false, false) }
	bindQueue := func(ch *amqp.Channel) error { return ch.QueueBind("q", "b", "amq.topic", false, nil) }
	bindExchange := func(ch *amqp.Channel) error { return ch.ExchangeBind("amq.fanout", "b", "amq.direct", false, nil) }
	return []rightsOperation{
		{"declare an exchange", "configure", remove, "ExchangeDeclare", declare(nil), []rightsRequest{{put, "exchanges/v/new", "{}"}}},
		{"declare an exchange with an alternate one", "configure read write", remove, "ExchangeDeclare",
			declare(amqp.Table{"alternate-exchange": "amq.fanout"}),
			[]rightsRequest{{put, "exchanges/v/new", `{"arguments":{"alternate-exchange":"amq.fanout"}}`}}},
		{"delete an exchange", "configure", func(ch *amqp.Channel) error { return errors.Join(remove(ch), declare(nil)(ch)) },
			"ExchangeDelete", remove, []rightsRequest{{"DELETE exchanges/{vhost}/{name}", "exchanges/v/new", ""}}},
		{"publish", "write", nil, "Publish", func(ch *amqp.Channel) error { return rightsPublish(ch, "", "k") },
			[]rightsRequest{{publish, "exchanges/v/amq.default/publish", message}}},
		{"publish to a topic", "write topics", nil, "Publish", func(ch *amqp.Channel) error { return rightsPublish(ch, "amq.topic", "k") },
			[]rightsRequest{{publish, "exchanges/v/amq.topic/publish", message}}},
		{"publish in a transaction", "write topics", nil, "Check", func(ch *amqp.Channel) error {
			closed := ch.NotifyClose(make(chan *amqp.Error, 1))
			if errors.Join(ch.Tx(), ch.Publish("amq.topic", "k", false, false, amqp.Publishing{}), ch.TxRollback()) != nil {
				return <-closed
			}
			return nil
		}, nil},
		{"bind a queue to a topic", "read write topics", nil, "QueueBind", bindQueue,
			[]rightsRequest{{"POST " + bindings, "bindings/v/e/amq.topic/q/q", `{"routing_key":"b"}`}}},
		{"unbind a queue from a topic", "read write topics", bindQueue, "QueueUnbind",
			func(ch *amqp.Channel) error { return ch.QueueUnbind("q", "b", "amq.topic", nil) },
			[]rightsRequest{{"DELETE " + bindings + "/{properties}", "bindings/v/e/amq.topic/q/q/b", ""}}},
		{"bind an exchange", "read write", nil, "ExchangeBind", bindExchange,
			[]rightsRequest{{"POST " + bindings, "bindings/v/e/amq.direct/e/amq.fanout", `{"routing_key":"b"}`}}},
		{"unbind an exchange", "read write", bindExchange, "ExchangeUnbind",
			func(ch *amqp.Channel) error { return ch.ExchangeUnbind("amq.fanout", "b", "amq.direct", false, nil) },
			[]rightsRequest{{"DELETE " + bindings + "/{properties}", "bindings/v/e/amq.direct/e/amq.fanout/b", ""}}},
	}
}

func rightsOperations() []rightsOperation {
	const parameter = "PUT parameters/{component}/{vhost}/{name}"
	return slices.Concat(rightsQueueOperations(), rightsExchangeOperations(), []rightsOperation{
		{"enter the virtual host", "", nil, "Qos", func(ch *amqp.Channel) error { return ch.Qos(1, 0, true) }, []rightsRequest{
			{"GET queues/{vhost}", "queues/v", ""},
			{"GET live", "live?get=queues/v", ""}, // the console's way in
			{parameter, "parameters/shovel/home/s", `{"value":{"src-uri":"amqp:///v","src-queue":"idle","dest-uri":"amqp:///home","dest-queue":"q"}}`},
			{parameter, "parameters/federation-upstream/home/u", `{"value":{"uri":"amqp:///v"}}`},
		}},
	})
}

// A method of the AMQP server's back end, or a route that permissions decide, must have an operation in the matrix.
func TestRightsMatrixIsComplete(t *testing.T) {
	covered := []string{"Settle", "Flush", "Cancel", "Drained", "Close"} // they concern only what the channel has got before
	for _, op := range rightsOperations() {
		covered = append(covered, op.method)
		for _, r := range op.overHTTP {
			covered = append(covered, r.route)
		}
	}
	for method := range reflect.TypeFor[door.ChannelBackend]().Methods() {
		if !slices.Contains(covered, method.Name) {
			t.Errorf("no operation reaches amqp.ChannelBackend.%s", method.Name)
		}
	}
	rows, err := os.ReadFile("../ctl/management/testdata/rights.txt")
	if err != nil {
		t.Fatal(err)
	}
	for row := range strings.Lines(string(rows)) {
		words := strings.Fields(row)
		if len(words) == 4 && words[0] != "GET" && words[2] == "management" && !slices.Contains(covered, words[0]+" "+words[1]) {
			t.Errorf("no operation takes the route %s %s", words[0], words[1])
		}
	}
}

// rightsCluster has the virtual hosts of the matrix. Its user guest is the administrator.
type rightsCluster struct {
	*cluster.Cluster
	admin *amqp.Connection
}

var rightsAdministrator = rightsLogin{name: "guest", password: "guest"}

// startRightsCluster creates a user of the cluster for each name, who lacks what the map says.
func startRightsCluster(t *testing.T, configuration string, users map[string]string) rightsCluster {
	c := rightsCluster{Cluster: cluster.StartConfigured(t, 2, configuration)}
	type object = map[string]any
	file := map[string][]object{
		"vhosts": {{"name": "v"}, {"name": "home"}},
		"queues": {{"vhost": "v", "name": "q", "durable": true}, {"vhost": "v", "name": "from", "durable": true}},
	}
	for name, lacks := range users {
		file["users"] = append(file["users"], object{"name": name, "password": "internal", "tags": "policymaker"})
		file["permissions"] = append(file["permissions"], object{"user": name, "vhost": "home", "configure": "", "write": "", "read": ""})
		patterns := object{"user": name, "vhost": "v", "configure": ".*", "write": ".*", "read": ".*"}
		switch lacks {
		case "vhost":
			continue
		case "topics":
			file["topic_permissions"] = append(file["topic_permissions"], object{"user": name, "vhost": "v", "exchange": "amq.topic", "write": "", "read": ""})
		case "configure", "write", "read":
			patterns[lacks] = ""
		}
		file["permissions"] = append(file["permissions"], patterns)
	}
	text, _ := json.Marshal(file) // maps of texts
	if status, answer := c.request(t, rightsAdministrator, "POST", "definitions", string(text)); status != http.StatusNoContent {
		t.Fatalf("import: %d %s", status, answer)
	}
	var err error
	if c.admin, err = c.dial(rightsAdministrator); err != nil {
		t.Fatalf("who imports a virtual host has no permissions in it: %v", err)
	}
	t.Cleanup(func() { c.admin.Close() })
	return c
}

func (c rightsCluster) dial(l rightsLogin) (*amqp.Connection, error) {
	return amqp.DialConfig(c.URI(1), amqp.Config{Vhost: "v", SASL: []amqp.Authentication{&amqp.PlainAuth{Username: l.name, Password: l.password}}})
}

// request returns, of a live answer, the status in its first event.
func (c rightsCluster) request(t *testing.T, l rightsLogin, verb, path, body string) (status int, answer string) {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), verb, c.HTTPAddress(1)+"/api/"+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	request.SetBasicAuth(l.name, l.password)
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if response.Header.Get("Content-Type") != "text/event-stream" {
		text, _ := io.ReadAll(response.Body) // a text that is cut short fails the comparison
		return response.StatusCode, string(text)
	}
	for lines := bufio.NewScanner(response.Body); lines.Scan(); {
		if _, err := fmt.Sscanf(lines.Text(), `data: {"get":0,"status":%d`, &status); err == nil {
			return status, lines.Text()
		}
	}
	return 0, "no event"
}

func rightsChannel(conn *amqp.Connection, f func(*amqp.Channel) error) error {
	ch, err := conn.Channel()
	if err != nil {
		return err
	}
	defer ch.Close()
	return f(ch)
}

// checkMatrix runs every operation through every way in. An attempt must succeed or be refused for its rights, as the operation says.
func (c rightsCluster) checkMatrix(t *testing.T, l rightsLogin) {
	conn, dialled := c.dial(l)
	if dialled == nil {
		defer conn.Close()
	}
	for _, op := range rightsOperations() {
		want := l.lacks != "vhost" && !strings.Contains(op.needs, l.lacks)
		prepare := func() {
			if op.prepare == nil {
				return
			}
			if err := rightsChannel(c.admin, op.prepare); err != nil {
				t.Fatalf("prepare to %s: %v", op.name, err)
			}
		}
		if op.overAMQP != nil {
			prepare()
			err := dialled
			if err == nil {
				err = rightsChannel(conn, op.overAMQP)
			}
			if want && err != nil || !want && code(err) != amqp.AccessRefused && code(dialled) != amqp.NotAllowed {
				t.Errorf("%s over AMQP: got %v, want allowed = %v", op.name, err, want)
			}
		}
		for _, r := range op.overHTTP {
			prepare()
			verb, _, _ := strings.Cut(r.route, " ")
			status, answer := c.request(t, l, verb, r.path, r.body)
			refused := status == http.StatusUnauthorized && !strings.Contains(answer, "Login failed") ||
				status == http.StatusBadRequest && (strings.Contains(answer, "ACCESS_REFUSED") || strings.Contains(answer, "may not connect"))
			allowed := status/100 == 2 || strings.Contains(answer, "no such task")
			if want && !allowed || !want && !refused {
				t.Errorf("%s by %s %s %s: got %d %s, want allowed = %v", op.name, verb, r.path, r.body, status, answer, want)
			}
		}
	}
}

// rightsService is an HTTP back end whose users are called http-LACKS.
func rightsService(w http.ResponseWriter, r *http.Request) {
	lacks, ours := strings.CutPrefix(r.FormValue("username"), "http-")
	denied := r.URL.Path == "/vhost" && (lacks == "vhost" && r.FormValue("vhost") == "v" || r.FormValue("ip") != "127.0.0.1") ||
		r.URL.Path == "/topic" && lacks == "topics" || r.FormValue("permission") == lacks
	if !ours || denied || r.URL.Path == "/user" && r.FormValue("password") != "service" {
		fmt.Fprint(w, "deny")
		return
	}
	fmt.Fprint(w, "allow policymaker")
}

func rightsScopes(lacks string) string {
	scopes := "rabbitmq.tag:policymaker rabbitmq.read:home/none"
	for _, permission := range []string{"configure", "write", "read"} {
		switch lacks {
		case "vhost", permission:
		case "topics":
			scopes += " rabbitmq." + permission + ":v/*"
		default:
			scopes += " rabbitmq." + permission + ":v/*/*"
		}
	}
	return scopes
}

// oppositeRights are those of a namesake in the cluster, which must not count for a user of another back end.
func oppositeRights(lacks string) string {
	if lacks == "nothing" {
		return "vhost"
	}
	return "nothing"
}

// Every operation gets the same answer through every way in, for each kind of account and each set of rights.
func TestRightsMatrix(t *testing.T) {
	t.Parallel()
	issuer := harness.NewTokenIssuer(t)
	service := httptest.NewServer(http.HandlerFunc(rightsService))
	t.Cleanup(service.Close)
	configuration := "auth_backends.1 = internal\nauth_backends.2 = oauth2\nauth_backends.3 = http\nauth_oauth2.resource_server_id = rabbitmq\n" +
		"auth_oauth2.jwks_uri = " + issuer.URL + "\nauth_oauth2.https.cacertfile = " + issuer.Authority + "\n"
	for _, path := range []string{"user", "vhost", "resource", "topic"} {
		configuration += fmt.Sprintf("auth_http.%s_path = %s/%[1]s\n", path, service.URL)
	}
	users := map[string]string{}
	var logins []rightsLogin
	for _, l := range rightsLacking {
		users["internal-"+l], users["token-"+l], users["http-"+l] = l, oppositeRights(l), oppositeRights(l)
		logins = append(logins, rightsLogin{"internal-" + l, "internal", l}, rightsLogin{"http-" + l, "service", l},
			rightsLogin{"token-" + l, issuer.Token("token-"+l, time.Hour, rightsScopes(l)), l})
	}
	c := startRightsCluster(t, configuration, users)
	for _, l := range logins {
		t.Run(l.name, func(t *testing.T) { c.checkMatrix(t, l) })
	}
	t.Run("declaration at another node", c.checkDeclarationElsewhere)
	t.Run("administrator without permissions", c.checkAdministrator)
	t.Run("patterns", c.checkPatterns)
	t.Run("sending back", c.checkSendingBack)
	t.Run("administrator with a token", func(t *testing.T) {
		l := rightsLogin{password: issuer.Token("stranger", time.Hour, "rabbitmq.tag:administrator")}
		c.expect(t, l, "PUT", "vhosts/new", "{}", http.StatusCreated, "")
	})
}

func (c rightsCluster) expect(t *testing.T, l rightsLogin, verb, path, body string, wantStatus int, wantText string) {
	t.Helper()
	if status, answer := c.request(t, l, verb, path, body); status != wantStatus || !strings.Contains(answer, wantText) {
		t.Errorf("%s %s: got %d %.300s; want %d and %q", verb, path, status, answer, wantStatus, wantText)
	}
}

func (c rightsCluster) checkDeclarationElsewhere(t *testing.T) {
	user := rightsLogin{name: "internal-nothing", password: "internal"}
	c.expect(t, user, "PUT", "queues/v/far", `{"node":"rabbit2@localhost","vho\u017ft":"home"}`, http.StatusCreated, "")
	c.expect(t, user, "GET", "queues/v/far?columns=node", "", http.StatusOK, "rabbit2@localhost")
	c.expect(t, user, "GET", "queues/home/far", "", http.StatusNotFound, "")
	c.expect(t, user, "PUT", "queues/v/amq.far", `{"node":"rabbit2@localhost"}`, http.StatusUnauthorized, "reserved prefix")
	c.expect(t, user, "PUT", "queues/v/nowhere", `{"node":"rabbit9@localhost"}`, http.StatusBadRequest, "could not be contacted")
	err := rightsChannel(c.admin, func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare("private", false, false, true, false, nil)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	c.expect(t, user, "POST", "queues/v/private/peek", "{}", http.StatusBadRequest, "is exclusive")
}

// Anybody can forge the header from which a dead letter gets its exchange and its key back.
func (c rightsCluster) checkSendingBack(t *testing.T) {
	a, user := rightsAdministrator, rightsLogin{name: "internal-topics", password: "internal"}
	for _, queue := range []string{"forged", "origin"} {
		c.expect(t, a, "PUT", "queues/v/"+queue, "{}", http.StatusCreated, "")
	}
	for _, exchange := range []string{"amq.topic", "amq.direct"} {
		c.expect(t, a, "POST", "exchanges/v/amq.default/publish", `{"routing_key":"forged","payload":"","payload_encoding":"string","properties":`+
			`{"user_id":"guest","headers":{"x-death":[{"queue":"origin","exchange":"`+exchange+`","routing-keys":["k"]}]}}}`, http.StatusOK, "true")
	}
	c.expect(t, user, "POST", "queues/v/forged/messages/move", `{"select":{},"back":true}`, http.StatusOK, "")
	harness.ComesToHave(t, func() string {
		_, tasks := c.request(t, user, "GET", "queues/v/forged/messages/tasks", "")
		return tasks
	},
		`"done":1,"skipped":0,"failed":1`, "amq.topic")
	if _, back := c.request(t, a, "POST", "queues/v/origin/peek", "{}"); !strings.Contains(back, "amq.direct") || strings.Contains(back, "user_id") {
		t.Errorf("sent back: %s", back)
	}
}

func (c rightsCluster) checkAdministrator(t *testing.T) {
	a := rightsAdministrator
	c.expect(t, a, "POST", "definitions", `{"vhosts":[{"name":"shop"}],"queues":[{"vhost":"shop","name":"orders","durable":true}]}`, http.StatusNoContent, "")
	c.expect(t, a, "DELETE", "permissions/shop/guest", "", http.StatusNoContent, "")
	c.expect(t, a, "GET", "queues?columns=name", "", http.StatusOK, `"orders"`)
	c.expect(t, a, "PUT", "policies/shop/p", `{"pattern":"","definition":{"ha-mode":"all"}}`, http.StatusCreated, "")
	c.expect(t, a, "POST", "queues/shop/orders/peek", "{}", http.StatusUnauthorized, "")
	c.expect(t, a, "DELETE", "queues/shop/orders", "", http.StatusUnauthorized, "")
}

func (c rightsCluster) checkPatterns(t *testing.T) {
	a := rightsAdministrator
	for queue, pattern := range map[string]string{"job42": `^job[[:digit:]]+$`, "orders_in": `^orders\_in$`, "a.b": `^\Qa.b\E$`} {
		c.expect(t, a, "PUT", "queues/v/"+url.PathEscape(queue), "{}", http.StatusCreated, "")
		c.expect(t, a, "PUT", "policies/v/for-"+queue, fmt.Sprintf(`{"pattern":%q,"definition":{"max-length":9}}`, pattern), http.StatusCreated, "")
		c.expect(t, a, "GET", "queues/v/"+queue+"?columns=policy", "", http.StatusOK, "for-"+queue)
	}
	c.expect(t, a, "PUT", "policies/v/p", `{"pattern":"(?R)","definition":{"max-length":9}}`, http.StatusBadRequest, "recursion is not supported")
	c.expect(t, a, "PUT", "permissions/v/internal-nothing", `{"configure":"^[^[:digit:]]+$","write":"","read":""}`, http.StatusNoContent, "")
	user := rightsLogin{name: "internal-nothing", password: "internal"}
	c.expect(t, user, "PUT", "queues/v/letters", "{}", http.StatusCreated, "")
	c.expect(t, user, "PUT", "queues/v/7]", "{}", http.StatusUnauthorized, "")
}
