//go:build ci

package integration

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/integration/cluster"
	"warren/integration/harness"
	"warren/metadata/base/must"
)

func startWithIssuer(t *testing.T) (*cluster.Cluster, *harness.TokenIssuer) {
	issuer := harness.NewTokenIssuer(t)
	return cluster.StartConfigured(t, 1, strings.Join([]string{
		"auth_backends.1 = oauth2", "auth_backends.2 = internal", "auth_oauth2.resource_server_id = rabbitmq",
		"auth_oauth2.jwks_uri = " + issuer.URL + "/keys", "auth_oauth2.https.cacertfile = " + issuer.Authority,
	}, "\n")), issuer
}

// followWithToken begins a live answer, and returns a channel that tells when the server has ended it.
func followWithToken(t *testing.T, url, token string) <-chan time.Time {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer "+token)
	answer, err := http.DefaultClient.Do(request)
	if err != nil || answer.StatusCode != http.StatusOK {
		t.Fatalf("%s: %v, %v", url, answer, err)
	}
	ended := make(chan time.Time, 1)
	go func() {
		defer answer.Body.Close()
		_, _ = io.Copy(io.Discard, answer.Body) // how it ends does not matter
		ended <- time.Now()
	}()
	return ended
}

func TestExpiredTokenEndsLiveAnswers(t *testing.T) {
	t.Parallel()
	c, issuer := startWithIssuer(t)
	c.Ctl(1, "trace_on")
	const scopes = "rabbitmq.tag:management rabbitmq.configure:*/* rabbitmq.write:*/* rabbitmq.read:*/* rabbitmq.read:*/*/*"
	paths := []string{"/api/trace/%2F", "/api/live?get=events&every=1", "/api/live?get=events&every=60"}
	for _, path := range paths {
		followWithToken(t, c.HTTPAddress(1)+path, issuer.Token("stays", time.Hour, scopes))
	}
	const life = 5 * time.Second
	expires, ends := time.Now().Add(life).Truncate(time.Second), map[string]<-chan time.Time{}
	for _, path := range paths {
		ends[path] = followWithToken(t, c.HTTPAddress(1)+path, issuer.Token("expires", life, scopes))
	}
	for path, ended := range ends {
		if at := next(t, ended, "the end of "+path); at.Before(expires) {
			t.Errorf("%s ended %v before its token", path, expires.Sub(at))
		}
	}
	cluster.Eventually(t, harness.Hang, "only the answers with a valid token are listed", func() bool {
		return c.Ctl(1, "-s", "list_connections", "user") == strings.Repeat("stays\n", len(paths))
	})
}

func TestRenewedTokenWithFewerRightsEndsAConsumer(t *testing.T) {
	t.Parallel()
	c, issuer := startWithIssuer(t)
	const others = "rabbitmq.configure:*/* rabbitmq.write:*/* "
	conn, err := amqp.DialConfig(c.URI(1), amqp.Config{
		SASL: []amqp.Authentication{&amqp.PlainAuth{Password: issuer.Token("a", time.Hour, others+"rabbitmq.read:*/*")}},
	})
	must.Succeed(t, err)
	defer conn.Close()
	consume := func(queue string) (<-chan amqp.Delivery, <-chan *amqp.Error) {
		ch := harness.ChannelOf(t, conn)
		_, err := ch.QueueDeclare(queue, true, false, false, false, nil)
		must.Succeed(t, err)
		deliveries, err := ch.Consume(queue, "", false, false, false, false, nil)
		must.Succeed(t, err)
		return deliveries, ch.NotifyClose(make(chan *amqp.Error, 1))
	}
	publisher := harness.ChannelOf(t, conn)
	kept, _ := consume("kept")
	lost, ended := consume("lost")
	must.Succeed(t, publisher.Publish("", "lost", false, false, amqp.Publishing{}))
	next(t, lost, "a delivery with the first token")

	must.Succeed(t, conn.UpdateSecret(issuer.Token("a", time.Hour, others+"rabbitmq.read:*/kept"), "fewer rights"))
	if e := next(t, ended, "the end of the consumer"); e == nil || e.Code != amqp.AccessRefused {
		t.Errorf("the consumer's channel ended with %v", e)
	}
	must.Succeed(t, publisher.Publish("", "kept", false, false, amqp.Publishing{}))
	next(t, kept, "a delivery from the queue that the new token may read")
	cluster.Eventually(t, harness.Hang, "the held message is ready again", func() bool {
		return strings.Contains(c.Ctl(1, "-s", "list_queues", "name", "messages_ready", "consumers"), "lost\t1\t0")
	})

	must.Succeed(t, conn.UpdateSecret(issuer.Token("a", time.Hour, "rabbitmq.read:elsewhere/*"), "another virtual host"))
	if _, err := harness.ChannelOf(t, conn).QueueDeclarePassive("kept", true, false, false, false, nil); err == nil {
		t.Error("a token without a scope for the virtual host counts a queue's messages")
	}
}
