package broker

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/brokertest/slowclients"
	"warren/dataplane/broker/clients"
	"warren/dataplane/door/mqtt/mqtttest"
	"warren/dataplane/door/mqtt/packet"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// ruleTest is a node with the user app, who may do everything, and the queue q.
type ruleTest struct {
	*testing.T
	*member
	protocol string
	q        string
}

var app = login{"app", "app", "/"}

func (r ruleTest) try(l login) (speaker, error) { return speakers[r.protocol](r.member, l) }

func (r ruleTest) connect() speaker {
	r.Helper()
	s, err := r.try(app)
	must.Succeed(r.T, err)
	return s
}

func (r ruleTest) keepsOut(l login) {
	r.Helper()
	if _, err := r.try(l); err == nil {
		r.Errorf("%s is let in", l.user)
	}
}

func (r ruleTest) permit(configure, write, read string) {
	r.do(&state.SetPermission{Permission: state.Permission{User: "app", Vhost: "/", Configure: configure, Write: write, Read: read}})
}

func (r ruleTest) gets(s speaker, want string) {
	r.Helper()
	if body, err := s.receive(); body != want {
		r.Errorf("got %q, %v; want %q", body, err, want)
	}
}

func (r ruleTest) adopt(a parameter.Adoption) {
	r.do(&state.SetParameter{Vhost: "/", Component: state.ComponentAdoption, Name: state.AdoptionName, Value: a.JSON()})
}

const withTokens = "auth_backends.1 = oauth2\nauth_backends.2 = internal\nauth_oauth2.resource_server_id = rabbitmq\n" +
	"auth_oauth2.algorithms.1 = EdDSA\nauth_oauth2.default_key = k\nauth_oauth2.signing_keys.k = KEYFILE"

// tokenKey signs the access tokens of the rules.
var tokenKey = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))

func writeTokenKey(t *testing.T) (path string) {
	path = filepath.Join(t.TempDir(), "key.pem")
	public, err := x509.MarshalPKIXPublicKey(tokenKey.Public())
	must.Succeed(t, errors.Join(err, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public}), 0o600)))
	return path
}

func (r ruleTest) token(life time.Duration) string {
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: tokenKey}, nil)
	must.Succeed(r.T, err)
	token, err := jwt.Signed(signer).Claims(map[string]any{
		"aud": "rabbitmq", "sub": "visitor", "exp": time.Now().Add(life).Unix(), "scope": "rabbitmq.read:*/*/* rabbitmq.write:*/*",
	}).Serialize()
	must.Succeed(r.T, err)
	return token
}

func (r ruleTest) isMQTT() bool { return strings.HasPrefix(r.protocol, "mqtt") }

// either chooses by the protocol.
func (r ruleTest) either(usual, mqtt string) string {
	if r.isMQTT() {
		return mqtt
	}
	return usual
}

// provide declares a queue that the protocol can send to and consume from, and returns its name.
func (r ruleTest) provide(name string, args rabbit.Table) string {
	queue := r.either(name, mqttQueue(name))
	must.Succeed(r.T, r.client().declare(queue, args).QueueBind(queue, name, "amq.topic", false, nil))
	return queue
}

func (r ruleTest) toQ() letter { return letter{key: r.q, body: "x"} }

// fails wants an error with a text. Before version 5, MQTT can only close the connection.
func (r ruleTest) fails(err error, want string) {
	r.Helper()
	if r.isMQTT() && r.protocol != "mqtt50" {
		want = mqtttest.ErrClosed.Error()
	}
	fails(r.T, err, want)
}

// rules hold whichever protocol a client speaks.
var rules = []struct {
	name, conf string
	test       func(r ruleTest)
}{
	{"slow publishers", "", func(r ruleTest) {
		pool, body := r.Alarms.Pools.Incoming, string(slowclients.Body(300<<10))
		pool.Add(pool.Limit()) // as by others who have sent half a message
		s := r.connect()
		must.Succeed(r.T, s.send(letter{key: r.q, body: body}))
		r.withoutSpool()
		must.Succeed(r.T, s.send(letter{key: r.q, body: body}))
		pool.Release(pool.Limit())
		for range 2 {
			if got := r.client().take(r.q).Body; string(got) != body {
				r.Errorf("the message has changed, to %d bytes", len(got))
			}
		}
		r.holdsNothing()
	}},
	{"memory is measured before a publish comes from the spool", "", func(r ruleTest) {
		pool, s, sent := r.Alarms.Pools.Incoming, r.connect(), make(chan error, 1)
		pool.Add(pool.Limit())
		r.memory.Store(2 << 30) // the alarms have not looked yet
		go func() { sent <- s.send(letter{key: r.q, body: string(make([]byte, 300<<10))}) }()
		time.Sleep(10 * time.Millisecond)
		if r.Alarms.Local() == 0 {
			r.Error("there is no alarm")
		}
		r.memory.Store(0)
		must.Succeed(r.T, <-sent)
	}},
	{"logins", "", func(r ruleTest) {
		r.do(&state.AddVhost{Name: "other"})
		for _, l := range []login{{"app", "wrong", "/"}, {"nobody", "x", "/"}, {"app", "app", "other"}, {"app", "app", "missing"}} {
			r.keepsOut(l)
		}
		if sum, _ := r.Clients.Logins.Counts(); sum.Failed != 2 {
			r.Errorf("%d failed logins are counted", sum.Failed)
		}
	}},
	{"rights", "", func(r ruleTest) {
		r.permit("^$", ".*", ".*")
		r.fails(r.connect().declare("new"), "configure access to queue '"+r.either("new'", state.SessionPrefix))
		r.permit(".*", "^$", ".*")
		r.fails(r.connect().send(r.toQ()), "write access to exchange '"+r.either("amq.default", "amq.topic"))
		r.permit(".*", ".*", "^$")
		r.fails(r.connect().consume(r.q), "read access to queue '"+r.q)
	}},
	{"topic rights", "", func(r ruleTest) {
		r.do(&state.SetTopicPermission{Permission: state.TopicPermission{User: "app", Vhost: "/", Exchange: "amq.topic", Write: "^a", Read: "^a"}})
		r.fails(r.connect().send(letter{exchange: "amq.topic", key: "b"}), "access to topic 'b'")
		r.fails(r.connect().subscribe("b"), "access to topic 'b'")
		s := r.connect()
		must.Succeed(r.T, errors.Join(s.subscribe("a"), s.send(letter{exchange: "amq.topic", key: "a", body: "x"})))
		r.gets(s, "x")
	}},
	{"a right is taken away", "", func(r ruleTest) {
		s := r.connect()
		must.Succeed(r.T, s.consume(r.q))
		r.permit(".*", ".*", "^$")
		r.fails(s.ended(), "ACCESS_REFUSED")
	}},
	{"messages", "max_message_size = 100", func(r ruleTest) {
		tooLarge := "larger than configured max size 100"
		if r.protocol == "amqp10" { // its client is told the limit; TestAMQP10Refusals has one that ignores it
			tooLarge = "exceeds max of 100"
		}
		r.fails(r.connect().send(letter{key: r.q, body: strings.Repeat("x", 101)}), tooLarge)
		if r.isMQTT() { // it has no user_id, and its expiry is a number
			return
		}
		r.fails(r.connect().send(letter{key: r.q, user: "guest"}), "user_id property set to 'guest'")
		if r.protocol != "amqp10" { // its time to live is a number
			r.fails(r.connect().send(letter{key: r.q, expiration: "soon"}), "invalid expiration 'soon'")
		}
		s := r.connect()
		must.Succeed(r.T, errors.Join(s.send(letter{key: r.q, body: "brief", expiration: "500"}), s.send(letter{key: r.q, body: "x", user: "app"})))
		time.Sleep(time.Second)
		r.client().empties(r.q, "x")
	}},
	{"a full queue", "", func(r ruleTest) {
		full, want := r.provide("full", roomForOne), "refused"
		r.client().publish(full, "fits")
		if r.isMQTT() && r.protocol != "mqtt50" { // it cannot refuse a message
			want = "the connection is closed"
		} else if r.protocol == "amqp10" {
			want = "rejected"
		}
		fails(r.T, r.connect().send(letter{key: full}), want)
	}},
	{"reserved names", "", func(r ruleTest) {
		if err := r.connect().declare("amq.mine"); !r.isMQTT() { // its queues have the broker's names
			r.fails(err, "reserved prefix")
		}
		if r.queue("amq.mine") != nil {
			r.Error("the queue exists")
		}
	}},
	{"connection_max", "connection_max = 2", func(r ruleTest) {
		r.connect() // the other one has declared q
		r.keepsOut(app)
	}},
	{"limits of users and virtual hosts", "", func(r ruleTest) {
		r.connect()
		for _, limit := range []string{state.LimitConnections, state.LimitChannels} {
			r.do(&state.SetUserLimits{User: "app", All: true, Limits: []state.Limit{{Name: limit, Value: 1}}})
			r.keepsOut(app)
		}
		r.do(&state.SetUserLimits{User: "app", All: true})
		r.connect()
		r.do(&state.SetVhostLimits{Vhost: "/", Limits: []state.Limit{{Name: state.LimitConnections, Value: 3}}})
		r.keepsOut(app)
	}},
	{"consumers of a channel", "consumer_max_per_channel = 1", func(r ruleTest) {
		s := r.connect()
		must.Succeed(r.T, s.consume(r.q))
		r.fails(s.subscribe("a"), "reached maximum (1) of consumers")
	}},
	{"default prefetch and consumer timeout", "warren.default_prefetch.count = 1\nmqtt.prefetch = 1\nconsumer_timeout = 20000", func(r ruleTest) {
		r.client().publish(r.q, "1", "2")
		s := r.connect()
		must.Succeed(r.T, s.consume(r.q))
		r.gets(s, "1")
		_, err := s.receive()
		r.fails(err, "delivery acknowledgement on channel 1 timed out")
		time.Sleep(time.Second) // the client hears of its end before its message is back in the queue
		r.client().empties(r.q, "1", "2")
	}},
	{"alarms", "", func(r ruleTest) {
		r.client().publish(r.q, "before")
		reader, writer, sent := r.connect(), r.connect(), make(chan error, 1)
		r.memory.Store(2 << 30)
		until(r.T, "there is an alarm", func() bool { return r.Alarms.All() != 0 })
		time.Sleep(time.Second)
		go func() { sent <- writer.send(r.toQ()) }()
		must.Succeed(r.T, reader.consume(r.q))
		r.gets(reader, "before")
		time.Sleep(10 * time.Second)
		blocked := func(c clients.Client) bool { return c.Connection.State == "blocked" }
		if len(sent) > 0 || !slices.ContainsFunc(r.Clients.Server().Clients(), blocked) {
			r.Fatal("the publisher is not blocked")
		}
		r.memory.Store(0)
		must.Succeed(r.T, next(r.T, sent))
		r.gets(reader, "x")
	}},
	{"quotas", "", obeysQuota},
	{"a publish ends with its blocked connection", "", dropsBlockedPublish},
	{"pauses", "", obeysPause},
	{"listed, counted and closed", "", func(r ruleTest) {
		s := r.connect()
		must.Succeed(r.T, errors.Join(s.send(r.toQ()), s.consume(r.q)))
		r.gets(s, "x")
		if !slices.ContainsFunc(r.Clients.Server().Clients(), func(c clients.Client) bool {
			return c.Connection.User == "app" && info.ProtocolLabel(c.Connection.Protocol) == r.protocol &&
				c.Channels[0].Consumers == 1 && c.Channels[0].Unacknowledged == 1
		}) {
			r.Errorf("the list is %+v", r.Clients.Server().Clients())
		}
		for _, p := range r.Traffic.Protocols() {
			if (p.Messages.Count(info.Published) == 1) != (p.Protocol == r.protocol) {
				r.Errorf("counted: %+v", p)
			}
		}
		r.Clients.Close(r.Context(), clients.Selection{User: "app", Reason: "go away"}, r.config.Node)
		r.fails(s.ended(), "go away")
		r.client().empties(r.q, "x")
	}},
	{"a user is deleted", "", func(r ruleTest) {
		s := r.connect()
		r.do(&state.DeleteUser{Name: "app"})
		r.fails(s.ended(), "user 'app' is deleted")
	}},
	{"a token expires", withTokens, func(r ruleTest) {
		s, err := r.try(login{"", r.token(time.Minute), "/"})
		must.Succeed(r.T, err)
		must.Succeed(r.T, s.consume(r.q))
		r.fails(s.ended(), "the access token has expired")
	}},
	{"maintenance", "", func(r ruleTest) {
		s := r.connect()
		must.Succeed(r.T, r.Maintenance.Drain(r.Context()))
		r.fails(s.ended(), "maintenance")
		r.keepsOut(app)
		must.Succeed(r.T, r.Maintenance.Revive(r.Context()))
		until(r.T, "the node serves", r.Serving)
		s = r.connect()
		r.Clients.Server().Suspend()
		r.keepsOut(app)
		must.Succeed(r.T, errors.Join(s.send(r.toQ()), r.ResumeListeners()))
		r.connect()
	}},
	{"the gate", "", func(r ruleTest) {
		r.client().publish(r.q, "withheld")
		s := r.connect()
		r.adopt(parameter.Adoption{Here: true, Phase: parameter.Cutting})
		r.fails(s.ended(), "is moving")
		r.keepsOut(app)
		r.adopt(parameter.Adoption{Phase: parameter.Settled, URIs: []string{"amqp://nowhere"}})
		r.keepsOut(app)
		r.adopt(parameter.Adoption{Here: true, Phase: parameter.Settled, Withheld: []string{r.q}})
		s = r.connect()
		must.Succeed(r.T, s.consume(r.q))
		if body, err := s.receive(); !errors.Is(err, errNothing) {
			r.Errorf("a withheld queue gives %q, %v", body, err)
		}
	}},
}

func TestMQTTSessionIsNotThatOfATokensNamesake(t *testing.T) {
	withMQTT(t, 1, strings.ReplaceAll(withTokens, "KEYFILE", writeTokenKey(t)), func(t *testing.T, n []*member) {
		n[0].do(&state.PutUser{User: state.User{Name: "visitor", PasswordHash: state.HashPassword([4]byte{}, "visitor")}},
			&state.SetPermission{Permission: state.Permission{User: "visitor", Vhost: "/", Write: "topic"}})
		h := lasting("d")
		h.user, h.password = "visitor", "visitor"
		owner := n[0].device(h)
		owner.must(note("a", "held", 2), packet.PubRec)
		owner.leave()
		h.password = ruleTest{T: t}.token(time.Minute)
		_, err := n[0].tryDevice(h)
		refusedWith(t, err, packet.NotAuthorized)
	})
}
