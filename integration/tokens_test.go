package integration

import (
	"net/http"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
)

// Clients log in with access tokens. What they may do is in the tokens, and ends with them, unless they are renewed. Others do not need the issuer.
func TestAccessTokens(t *testing.T) {
	t.Parallel()
	issuer := harness.NewTokenIssuer(t)
	c := cluster.StartConfigured(t, 1, "auth_backends.1 = oauth2\nauth_backends.2 = internal\nauth_oauth2.resource_server_id = rabbitmq\n"+
		"auth_oauth2.jwks_uri = "+issuer.URL+"/keys\nauth_oauth2.https.cacertfile = "+issuer.Authority+"\n")
	dial := func(token string) (*amqp.Connection, error) {
		return amqp.DialConfig(c.URI(1), amqp.Config{SASL: []amqp.Authentication{&amqp.PlainAuth{Password: token}}})
	}
	connect := func(token string) *amqp.Connection {
		t.Helper()
		conn, err := dial(token)
		if err != nil {
			t.Fatal(err)
		}
		return conn
	}
	const own = "rabbitmq.configure:%2F/own-* rabbitmq.write:%2F/amq.topic rabbitmq.write:%2F/amq.topic/eu.*"
	short := issuer.Token("a", 4*time.Second, own)
	ends, renewed, usurped := connect(short), connect(short), connect(short)
	ended := ends.NotifyClose(make(chan *amqp.Error, 1))
	if err := renewed.UpdateSecret(issuer.Token("a", time.Hour, own), "renewed"); err != nil {
		t.Errorf("a new token: %v", err)
	}
	if err := usurped.UpdateSecret(issuer.Token("b", time.Hour, own), "another's"); err == nil {
		t.Error("a connection took another user's token")
	}

	limited(t, renewed)
	if _, err := dial(harness.NewTokenIssuer(t).Token("a", time.Hour, own)); err == nil {
		t.Error("a token of another issuer was accepted")
	}
	if _, err := dial(issuer.Token("a", time.Hour, "openid")); err == nil {
		t.Error("a token without scopes opened the virtual host")
	}
	bearer(t, c, issuer.Token("a", time.Hour, own+" rabbitmq.tag:management"))

	if err := <-ended; err == nil || err.Code != amqp.ConnectionForced || !strings.Contains(err.Reason, "token has expired") {
		t.Errorf("the connection whose token expired ended with %v", err)
	}
	if renewed.IsClosed() {
		t.Error("the connection whose token was renewed has ended")
	}
	issuer.Close()
	for _, uri := range []string{c.URI(1), strings.Replace(c.URI(1), "guest:guest", "a:"+issuer.Token("a", time.Hour, own), 1)} {
		if conn, err := amqp.Dial(uri); err != nil {
			t.Errorf("without the issuer: %v", err)
		} else {
			conn.Close()
		}
	}
	if log := c.Log(1); strings.Contains(log, short) || !strings.Contains(log, "another user: b instead of a") {
		t.Errorf("the log has a token, or not why one was refused:\n%s", log)
	}
}

// limited checks what a user may do who may configure own-* in /, and publish to amq.topic with eu.*.
func limited(t *testing.T, conn *amqp.Connection) {
	t.Helper()
	for what, want := range map[string]int{"own-q": 0, "other": amqp.AccessRefused} {
		ch, err := conn.Channel()
		if err != nil {
			t.Fatal(err)
		}
		_, err = ch.QueueDeclare(what, true, false, false, false, nil)
		if code(err) != want {
			t.Errorf("declare %s: %v", what, err)
		}
	}
	for key, want := range map[string]bool{"eu.paris": true, "us.boston": false} {
		ch, err := conn.Channel()
		if err == nil {
			err = ch.Confirm(false)
		}
		if err != nil {
			t.Fatal(err)
		}
		confirm, err := ch.PublishWithDeferredConfirm("amq.topic", key, false, false, amqp.Publishing{})
		if err != nil {
			t.Fatal(err)
		}
		if acked, err := confirm.WaitContext(t.Context()); acked != want {
			t.Errorf("publish to %s: %v, %v", key, acked, err)
		}
	}
}

func code(err error) int {
	if e, ok := err.(*amqp.Error); ok {
		return e.Code
	}
	return 0
}

// bearer checks what the HTTP API does for a user who may configure own-* in / only.
func bearer(t *testing.T, c *cluster.Cluster, token string) {
	t.Helper()
	for _, tc := range []struct {
		method, path string
		want         int
	}{
		{http.MethodGet, "/api/whoami", http.StatusOK}, {http.MethodGet, "/api/queues/%2F", http.StatusOK}, {http.MethodGet, "/api/users", http.StatusUnauthorized},
		{http.MethodPut, "/api/queues/%2F/own-2", http.StatusCreated}, {http.MethodPut, "/api/queues/%2F/other", http.StatusUnauthorized},
	} {
		request, err := http.NewRequest(tc.method, c.HTTPAddress(1)+tc.path, strings.NewReader("{}"))
		if err != nil {
			t.Fatal(err)
		}
		request.Header.Set("Authorization", "Bearer "+token)
		answer, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
		if answer.StatusCode != tc.want {
			t.Errorf("%s %s with a token: %s", tc.method, tc.path, answer.Status)
		}
	}
}
