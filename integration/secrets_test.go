package integration

import (
	"compress/gzip"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// Every secret of TestSecretsStayHome begins like this, and goes on with the name of its place.
var plantedSecret = regexp.MustCompile(`.{0,80}hunter2.{0,40}`)

// bundleText is all that doctor prints, and all that its archive holds.
func bundleText(t *testing.T, c *cluster.Cluster) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "bundle.tar.gz")
	r := c.Tool("rabbitmqctl", 1, "doctor", "--bundle", name)
	file, err := os.Open(name)
	if err != nil {
		t.Fatalf("%v; doctor: %+v", err, r)
	}
	defer file.Close()
	archive, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(archive)
	if err != nil || !strings.Contains(string(text), "node is starting") || !strings.Contains(string(text), "auth_http.user_path") {
		t.Fatalf("the bundle lacks the log or the configuration: %v", err)
	}
	return r.Stdout + r.Stderr + string(text)
}

// plantSecrets gives secrets to a running node in every way there is, also in requests that it refuses.
func plantSecrets(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	uri := func(place string) string { return fmt.Sprintf("amqp://mover:hunter2-%s@%s", place, c.Address(1)) }
	c.Ctl(1, "add_user", "app", "hunter2-user")
	c.Ctl(1, "change_password", "app", "hunter2-changed")
	c.Ctl(1, "set_parameter", "shovel", "s", `{"src-uri":"amqp://","src-queue":"a","dest-uri":["`+uri("shovel")+`"],"dest-queue":"b"}`)
	c.Ctl(1, "set_parameter", "federation-upstream", "u", `{"uri":"`+strings.ReplaceAll(uri("upstream"), "/", `\/`)+`"}`)
	c.Ctl(1, "set_parameter", "federation-upstream", "unused", `{"uri":"amqps://`+c.Address(1)+`?password=key hunter2-keyfile"}`)
	c.Ctl(1, "set_policy", "federated", "^amq.topic$", `{"federation-upstream":"u"}`)
	c.Ctl(1, "set_global_parameter", "vault", `{"token":"hunter2-global"}`)
	c.Tool("rabbitmqctl", 1, "set_parameter", "shovel", "bad", `{"src-uri":"`+uri("bad%")+`","dest-uri":{"a":"`+uri("nested")+`"}}`)
	c.Tool("rabbitmqctl", 1, "set_policy", "bad", ".", `{"federation-upstream":["`+uri("policy")+`"]}`)
	c.Tool("rabbitmqctl", 1, "authenticate_user", "app", "hunter2-wrong")
	harness.HTTPAPI(t, c, 1, "PUT", "users/web", `{"password":"hunter2-web","tags":""}`)
	harness.HTTPAPI(t, c, 1, "PUT", "queues/%2F/q", `{}`)
	harness.HTTPAPI(t, c, 1, "POST", "bindings/%2F/e/amq.headers/q/q", `{"arguments":{"token":"hunter2-binding"}}`)
	harness.HTTPAPI(t, c, 1, "POST", "exchanges/%2F/amq.default/publish",
		`{"properties":{},"routing_key":"q","payload":"hunter2-body","payload_encoding":"string"}`)
	const token = "eyJhbGciOiJub25lIn0.eyJzdWIiOiJhIn0.hunter2-token"
	var logins sync.WaitGroup // each refusal takes seconds
	for _, login := range []amqp.PlainAuth{{Username: "app", Password: "hunter2-login"}, {Password: token}, {Username: token}} {
		logins.Go(func() {
			if conn, err := amqp.DialConfig(c.URI(1), amqp.Config{SASL: []amqp.Authentication{&login}}); err == nil {
				conn.Close()
				t.Errorf("%s logged in", login.Username)
			}
		})
	}
	logins.Wait()
}

// A node that does not start says why on standard error, which is its log.
func TestFailedStartShowsNoSecret(t *testing.T) {
	t.Parallel()
	h := cluster.PrepareHosts(t, 1)
	file := filepath.Join(h.Dir, "definitions.json")
	const shovel = `{"vhosts":[{"name":"/"}],"parameters":[{"vhost":"/","component":"shovel","name":"s",
		"value":{"src-uri":"amqp://","src-queue":"q","dest-uri":{"typo":"amqp://mover:hunter2@127.0.0.1"}}}]}`
	if err := os.WriteFile(file, []byte(shovel), 0o600); err != nil {
		t.Fatal(err)
	}
	h.SetConfig(1, "load_definitions = "+file)
	for _, command := range []string{"server", "check-config"} {
		out, err := h.Command(1, "warren "+command+" --data "+h.DataDir(1)).CombinedOutput()
		if err == nil || plantedSecret.Match(out) || !strings.Contains(string(out), `<<"typo">> => <<"amqp://127.0.0.1">>`) {
			t.Errorf("%s: %v\n%s", command, err, out)
		}
	}
}
