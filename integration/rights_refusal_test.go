package integration

import (
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// A refusal that one channel gets ends the connection's consumers of that queue, and no others.
func TestRefusalOfAServiceEndsConsumers(t *testing.T) {
	t.Parallel()
	var refusing atomic.Bool
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer := "allow"
		if refusing.Load() && r.FormValue("name") == "taken" {
			answer = "deny"
		}
		_, _ = io.WriteString(w, answer)
	}))
	defer service.Close()
	configuration := "auth_backends.1 = http\nauth_cache.cache_ttl = 1\n"
	for _, path := range []string{"user", "vhost", "resource", "topic"} {
		configuration += "auth_http." + path + "_path = " + service.URL + "/" + path + "\n"
	}
	conn, err := amqp.Dial(cluster.StartConfigured(t, 1, configuration).URI(1))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	channels := map[string]*amqp.Channel{}
	for _, queue := range []string{"taken", "kept", "asking"} {
		ch, err := conn.Channel()
		if err == nil {
			err = rightsQueue(queue, nil)(ch)
		}
		if err == nil {
			_, err = ch.Consume(queue, "", true, false, false, false, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
		channels[queue] = ch
	}
	closed := channels["taken"].NotifyClose(make(chan *amqp.Error, 1))
	refusing.Store(true)
	cluster.Eventually(t, harness.Hang, "a get is refused", func() bool {
		_, _, err := channels["asking"].Get("taken", true)
		return err != nil
	})
	cluster.Eventually(t, harness.Hang, "the consumer's channel is closed", channels["taken"].IsClosed)
	if err := <-closed; err == nil || err.Code != amqp.AccessRefused {
		t.Errorf("the consumer's channel is closed with %v", err)
	}
	if _, _, err := channels["kept"].Get("kept", true); err != nil {
		t.Errorf("the other consumer's channel: %v", err)
	}
}
