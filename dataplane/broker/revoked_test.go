package broker

import (
	"testing"
	"testing/synctest"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/bridge/federation"
	"warren/dataplane/broker/bridge/shovel"
	"warren/dataplane/door"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

// permit gives the user app one pattern for all three permissions.
func (m *member) permit(pattern string) {
	m.t.Helper()
	m.do(&state.PutUser{User: state.User{Name: "app", PasswordHash: state.HashPassword([4]byte{}, "app")}},
		&state.SetPermission{Permission: state.Permission{User: "app", Vhost: "/", Configure: pattern, Write: pattern, Read: pattern}})
}

func (m *member) app() *client {
	m.t.Helper()
	c, err := m.logIn("app", "/")
	must.Succeed(m.t, err)
	return c
}

func TestConsumerEndsWithItsPermission(t *testing.T) {
	inCluster(t, 2, "", func(t *testing.T, n []*member) {
		n[0].permit(".*")
		guest := n[0].client().declare("kept", nil).declare("lost", nil)
		keeper, loser := n[1].app(), n[1].app()
		kept, lost := keeper.consume("kept"), loser.consume("lost")
		keeperEnds, loserEnds := keeper.NotifyClose(make(chan *rabbit.Error, 1)), loser.NotifyClose(make(chan *rabbit.Error, 1))
		guest.publish("lost", "held")
		next(t, lost)
		n[0].permit("^kept$")
		fails(t, next(t, loserEnds), "read access to queue 'lost' in vhost '/' refused")
		guest.empties("lost", "held")
		guest.publish("kept", "m")
		if d := next(t, kept); string(d.Body) != "m" {
			t.Fatalf("the consumer that keeps its permission got %q", d.Body)
		}
		asker, looker := n[1].app(), n[1].app()
		askerEnds := asker.NotifyClose(make(chan *rabbit.Error, 1))
		_, err := asker.Consume("amq.rabbitmq.reply-to", "", true, false, false, false, nil)
		must.Succeed(t, err)
		n[0].do(&state.ClearPermission{User: "app", Vhost: "/"})
		fails(t, next(t, keeperEnds), "ACCESS_REFUSED")
		fails(t, next(t, askerEnds), "access to vhost '/' refused")
		_, err = looker.QueueDeclarePassive("kept", true, false, false, false, nil)
		fails(t, err, "access to vhost '/' refused")
	})
}

func TestOwnQueuesAreGuardedByTheirExchange(t *testing.T) {
	if state.ShovelBuffer != shovel.BufferPrefix || state.FederationBuffer != federation.BufferPrefix {
		t.Fatal("package state does not know the names of the buffers")
	}
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		guest := n[0].client()
		must.Succeed(t, guest.ExchangeDeclare("billing", state.DelayedExchange, true, false, false, false, rabbit.Table{"x-delayed-type": "fanout"}))
		must.Succeed(t, guest.ExchangeDeclare("billing2", state.HistoryExchange, true, false, false, false, nil))
		buffers := []string{shovel.BufferPrefix + "s -> (local):/", federation.BufferPrefix + "x -> site"}
		for _, name := range buffers {
			must.Succeed(t, guest.declare(name, nil).QueueBind(name, "", "billing", false, nil))
		}
		for _, queue := range append(buffers, state.HoldingQueue("billing"), state.HistoryQueue("billing2")) {
			n[0].permit(`^(amq\.|shovel|federation)`)
			_, err := n[0].app().QueuePurge(queue, false)
			fails(t, err, "read access to exchange 'billing")
			_, _, err = n[0].app().Get(queue, true)
			fails(t, err, "read access to exchange 'billing")
			_, err = n[0].app().QueueDelete(queue, false, false, false)
			fails(t, err, "access to exchange 'billing")
			n[0].permit(`^(amq\.|shovel|federation|billing)`)
			_, err = n[0].app().QueuePurge(queue, false)
			must.Succeed(t, err)
		}
	})
}

func TestBufferIsGuardedByFormerAndLaterSources(t *testing.T) {
	inCluster(t, 2, "", func(t *testing.T, n []*member) {
		const buffer = shovel.BufferPrefix + "s -> (local):/"
		n[0].permit(`^(amq\.|shovel)`)
		early := n[1].app().declare(buffer, nil)
		early.consume(buffer)
		ends := early.NotifyClose(make(chan *rabbit.Error, 1))
		guest := n[0].client()
		must.Succeed(t, guest.ExchangeDeclare("billing", "fanout", true, false, false, false, nil))
		must.Succeed(t, guest.QueueBind(buffer, "", "billing", false, nil))
		fails(t, next(t, ends), "read access to exchange 'billing'")
		must.Succeed(t, guest.ExchangeDelete("billing", false, false))
		_, _, err := n[1].app().Get(buffer, true)
		fails(t, err, "read access to exchange 'billing'")
	})
}

func TestBufferTakesMessagesOnlyByTheRightsOfItsSource(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		guest := n[0].client().declare("plain", nil)
		must.Succeed(t, guest.ExchangeDeclare("billing", "fanout", true, false, false, false, nil))
		for _, buffer := range []string{shovel.BufferPrefix + "s -> (local):/", federation.BufferPrefix + "x -> site"} {
			must.Succeed(t, guest.declare(buffer, nil).QueueBind(buffer, "", "billing", false, nil))
			n[0].permit(`^(amq\.|shovel|federation|plain|dying)`)
			app := n[0].app()
			ends := app.NotifyClose(make(chan *rabbit.Error, 1))
			must.Succeed(t, app.Publish("", buffer, false, false, rabbit.Publishing{Body: []byte("by name")}))
			fails(t, next(t, ends), "write access to exchange 'billing'")

			watcher := n[0].client()
			plain := watcher.consume("plain")
			for _, header := range []string{"CC", "BCC"} { // also of those who may: a shovel passes the header on
				copied := rabbit.Publishing{Body: []byte(header), Headers: rabbit.Table{header: []any{buffer}}}
				must.Succeed(t, guest.Publish("", "plain", false, false, copied))
				must.Succeed(t, next(t, plain).Ack(false))
			}
			dying := "dying " + buffer
			must.Succeed(t, guest.declare(dying, rabbit.Table{"x-message-ttl": int32(0), "x-dead-letter-exchange": ""}).
				QueueBind(dying, buffer, "amq.direct", false, nil))
			letter := rabbit.Publishing{Body: []byte("dead"), Headers: rabbit.Table{"CC": []any{"plain"}}}
			must.Succeed(t, guest.Publish("amq.direct", buffer, false, false, letter))
			must.Succeed(t, next(t, plain).Ack(false))
			must.Succeed(t, watcher.Close())

			n[0].permit(`^(amq\.|billing)`)
			n[0].app().publish(buffer, "allowed")
			guest.empties(buffer, "allowed")
		}
	})
}

func TestImpersonatorEndsWithItsTag(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		n[0].permit(".*")
		n[0].do(&state.SetUserTags{Name: "app", Tags: []string{"impersonator"}})
		app := n[0].app().declare("q", nil)
		ends := app.NotifyClose(make(chan *rabbit.Error, 1))
		asGuest := rabbit.Publishing{UserId: "guest", Body: []byte("m")}
		must.Succeed(t, app.Publish("", "q", false, false, asGuest))
		next(t, n[0].client().consume("q"))
		open, err := n[0].app().conn.Channel()
		must.Succeed(t, err)
		must.Succeed(t, open.Tx())
		must.Succeed(t, open.Publish("", "q", false, false, asGuest))
		must.Succeed(t, open.Qos(0, 0, false)) // answered when the message has joined the transaction
		n[0].do(&state.SetUserTags{Name: "app"})
		fails(t, open.TxCommit(), "has lost the tag impersonator")
		must.Succeed(t, app.Publish("", "q", false, false, asGuest))
		fails(t, next(t, ends), "user_id property set to 'guest'")
	})
}

// A node that is silent for a moment must not go on delivering to a user whose deletion was answered.
func TestRevocationWaitsForASilentNode(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[0].permit(".*")
		heal := n[2].cutOff()
		defer heal()
		n[0].do(&state.DeleteUser{Name: "app"})
		if status := n[0].sees(n[2]).Status; status.Up() {
			t.Errorf("the deletion was answered while the silent node is %v", status)
		}
	})
}

// Requests that wait for a silent master must not reach its successor with a permission that has ended meanwhile.
func TestWaitingRequestsEndWithTheirPermission(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[0].permit(".*")
		n[0].policy("^ha", `{"ha-mode":"all"}`)
		if n[2].meta.IsLeader() { // the permission would end only after the failover
			n[1], n[2] = n[2], n[1]
		}
		requests := map[string]func(c *client, queue string) error{
			"ha.get": func(c *client, q string) error { _, _, err := c.Get(q, true); return err },
			"ha.consume": func(c *client, q string) error {
				_, err := c.Consume(q, "", true, false, false, false, nil)
				return err
			},
			"ha.purge":  func(c *client, q string) error { _, err := c.QueuePurge(q, false); return err },
			"ha.delete": func(c *client, q string) error { _, err := c.QueueDelete(q, false, false, false); return err },
		}
		clients := map[string]*client{}
		for queue := range requests {
			n[2].client().declare(queue, nil)
			n[2].awaitMirrors(queue, 2)
			n[0].client().publish(queue, "kept")
			clients[queue] = n[0].app()
		}
		heal := n[2].cutOff()
		defer heal()
		answers := make(chan error, len(requests))
		for queue, request := range requests {
			go func() { answers <- request(clients[queue], queue) }()
		}
		synctest.Wait()
		n[0].permit("^$")
		for range requests {
			fails(t, next(t, answers), "ACCESS_REFUSED")
		}
		for queue := range requests {
			n[0].client().empties(queue, "kept")
		}
	})
}

// A node that is down is not told whose connections an operator closes, so none of its logins may outlast its absence.
func TestLoginsEndWithTheAbsenceOfTheirNode(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		n[0].permit(".*")
		logIn := func(m *member) door.User { return m.Accounts.LogIn(t.Context(), "app", "app").User() }
		healthy, absent := logIn(n[1]), logIn(n[2])
		heal := n[2].cutOff()
		until(t, "the node is declared down", func() bool { return !n[0].sees(n[2]).Status.Up() })
		heal()
		until(t, "the node is back", func() bool { return n[0].sees(n[2]).Status.Up() })
		if healthy.Ended() || !absent.Ended() || logIn(n[2]).Ended() {
			t.Errorf("ended: on the healthy node %t, on the absent one %t, after its return %t", healthy.Ended(), absent.Ended(), logIn(n[2]).Ended())
		}
	})
}
