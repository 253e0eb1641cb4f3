package integration

import (
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// A service that knows passwords is asked by a real node, for AMQP clients and for the HTTP API alike. Users whom the cluster does not
// have stay outside.
func TestPasswordsKeptElsewhere(t *testing.T) {
	t.Parallel()
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := "deny"
		if r.FormValue("password") == "from the service" {
			answer = "allow"
		}
		_, _ = w.Write([]byte(answer))
	}))
	defer service.Close()
	c := cluster.StartConfigured(t, 1, "auth_backends.1.authn = http\nauth_backends.1.authz = internal\nauth_http.user_path = "+service.URL+"\n")
	c.Ctl(1, "add_user", "app", "in the cluster")
	c.Ctl(1, "set_permissions", "app", ".*", ".*", ".*")
	for login, want := range map[string]bool{"app:from the service": true, "app:in the cluster": false, "stranger:from the service": false} {
		name, password, _ := strings.Cut(login, ":")
		conn, err := amqp.DialConfig(c.URI(1), amqp.Config{SASL: []amqp.Authentication{&amqp.PlainAuth{Username: name, Password: password}}})
		if (err == nil) != want {
			t.Errorf("%s: %v", login, err)
		}
		if err == nil {
			conn.Close()
		}
		r := c.Tool("rabbitmqctl", 1, "authenticate_user", name, password)
		if (r.Code == 0) != want {
			t.Errorf("authenticate_user %s: %+v", login, r)
		}
	}
}

// An HTTP service says what its users may do, who need not exist in the cluster. The path of messages asks it once.
func TestPermissionsKeptElsewhere(t *testing.T) {
	t.Parallel()
	var asked atomic.Int32
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked.Add(1)
		answer := "allow"
		if r.FormValue("name") == "other" || r.FormValue("vhost") == "closed" {
			answer = "deny"
		}
		_, _ = w.Write([]byte(answer))
	}))
	defer service.Close()
	c := cluster.StartConfigured(t, 1, strings.ReplaceAll("auth_backends.1 = internal\nauth_backends.2 = http\nauth_http.user_path = URL/user\n"+
		"auth_http.vhost_path = URL/vhost\nauth_http.resource_path = URL/resource\nauth_http.topic_path = URL/topic\nauth_cache.cache_ttl = 600000\n", "URL", service.URL))
	c.Ctl(1, "add_vhost", "closed")
	uri := strings.Replace(c.URI(1), "guest:guest", "app:any", 1)
	if _, err := amqp.Dial(uri + "closed"); err == nil {
		t.Error("a virtual host was opened that the service denies")
	}
	conn, err := amqp.Dial(uri)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err == nil {
		err = ch.Confirm(false)
	}
	if err != nil {
		t.Fatal(err)
	}
	asked.Store(0)
	for range 100 {
		confirm, err := ch.PublishWithDeferredConfirm("amq.topic", "k", false, false, amqp.Publishing{})
		if err != nil {
			t.Fatal(err)
		}
		if ok, err := confirm.WaitContext(t.Context()); !ok {
			t.Fatal(err)
		}
	}
	if n := asked.Load(); n != 2 { // for the exchange, and for the routing key
		t.Errorf("the service was asked %d times for 100 messages", n)
	}
	if _, err := ch.QueueDeclare("other", true, false, false, false, nil); code(err) != amqp.AccessRefused {
		t.Errorf("declare a queue that the service denies: %v", err)
	}
}

// A service can tie the password of a STOMP client to a virtual host, and the cache keeps its answers apart.
func TestSTOMPLoginNamesItsVHost(t *testing.T) {
	t.Parallel()
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := "deny"
		if r.FormValue("vhost") == "/" {
			answer = "allow"
		}
		_, _ = w.Write([]byte(answer))
	}))
	defer service.Close()
	address := harness.Loopback(harness.FreePort(t))
	c := cluster.StartConfigured(t, 1, "auth_backends.1.authn = http\nauth_backends.1.authz = internal\n"+
		"auth_http.user_path = "+service.URL+"\nstomp.listeners.tcp.1 = "+address+"\n")
	c.Ctl(1, "add_vhost", "other")
	c.Ctl(1, "set_permissions", "-p", "other", "guest", ".*", ".*", ".*")
	harness.STOMPTo(t, address)
	nc, err := net.Dial("tcp", address)
	if _, err = harness.STOMPOver(t, nc, err, "host", "other"); err == nil || !strings.Contains(err.Error(), "Access refused") {
		t.Errorf("login to the other virtual host: %v", err)
	}
}
