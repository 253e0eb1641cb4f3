package broker

import (
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/federation"
	"warren/dataplane/broker/rights"
	"warren/dataplane/broker/shovel"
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
	check(m.t, err)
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
		n[0].do(&state.ClearPermission{User: "app", Vhost: "/"})
		fails(t, next(t, keeperEnds), "ACCESS_REFUSED")
	})
}

func TestOwnQueuesAreGuardedByTheirExchange(t *testing.T) {
	if rights.ShovelBuffer != shovel.BufferPrefix || rights.FederationBuffer != federation.BufferPrefix {
		t.Fatal("package rights does not know the names of the buffers")
	}
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		guest := n[0].client()
		check(t, guest.ExchangeDeclare("billing", state.DelayedExchange, true, false, false, false, rabbit.Table{"x-delayed-type": "fanout"}))
		check(t, guest.ExchangeDeclare("billing2", state.HistoryExchange, true, false, false, false, nil))
		buffers := []string{shovel.BufferPrefix + "s -> (local):/", federation.BufferPrefix + "x -> site"}
		for _, name := range buffers {
			check(t, guest.declare(name, nil).QueueBind(name, "", "billing", false, nil))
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
			check(t, err)
		}
	})
}
