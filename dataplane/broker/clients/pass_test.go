package clients

import (
	"context"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	client "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/brokertest"
	"warren/dataplane/door"
)

// pass is a login that expires. Its secrets say for how long they last.
type pass struct{ until atomic.Pointer[time.Time] }

func (p *pass) Expires() time.Time { return *p.until.Load() }

func (p *pass) Renew(_ context.Context, secret string) error {
	lasts, err := time.ParseDuration(secret)
	if err == nil {
		p.until.Store(new(time.Now().Add(lasts)))
	}
	return err
}

// A connection lasts as long as its newest secret, also if that ends sooner than the one before. One that is refused ends it.
func TestSecretsEndConnections(t *testing.T) {
	r := newRig(t)
	r.server.Start()
	r.server.Reconcile()
	for secret, want := range map[string]string{"1ms": "the access token has expired", "forged": "New secret was refused"} {
		p := &pass{}
		p.until.Store(new(time.Now().Add(time.Hour)))
		near, far := net.Pipe()
		r.server.currentServing().amqp.ServeLocal(far, door.User{Name: "guest", Credential: p})
		c, err := client.Open(near, client.Config{Vhost: "/", SASL: []client.Authentication{&client.ExternalAuth{}}})
		if err != nil {
			t.Fatal(err)
		}
		closed := c.NotifyClose(make(chan *client.Error, 1))
		if err := c.UpdateSecret("2h", ""); err != nil {
			t.Fatal(err)
		}
		_ = c.UpdateSecret(secret, "") // the end may come before the answer
		brokertest.Until(t, "the end of the connection", func() bool { return len(closed) > 0 })
		if why := <-closed; !strings.Contains(why.Reason, want) {
			t.Errorf("%s: closed with %v", secret, why)
		}
	}
	c, err := r.dial("guest", "guest")
	if err == nil {
		err = c.UpdateSecret("anything", "")
	}
	if err != nil {
		t.Errorf("a login that does not expire: %v", err)
	}
}
