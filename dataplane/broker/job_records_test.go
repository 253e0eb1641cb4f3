package broker

import (
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/bridge/federation"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// What a job knows outlasts its node.

func TestNextNodeEmptiesTheOldQueueOfAShovel(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("ha.to", roomForOne).declare("ha.other", nil)
		setShovel(n, sourceHere+fromFanout)
		c.broadcast("1", "2", "3")
		setShovel(n, sourceHere+`,"src-queue":"ha.other"`)
		first := awaitShovel(n)
		awaitStatus(t, first.shovelStatus, bridge.Blocked, "at an earlier source", 0)
		stopAll(first)
		next := awaitShovel(without(n, first))
		awaitStatus(t, next.shovelStatus, bridge.Blocked, "at an earlier source", 0)
		next.client().empties("ha.to", "1", "2", "3")
		until(t, "the old queue is gone and forgotten", func() bool {
			return len(next.queuesNamed(state.ShovelBuffer))+len(next.shovelRecord().Sources) == 0
		})
	})
}

// leaveOldQueueOfALink gives a link another source while the queue "to" refuses two of three messages.
func leaveOldQueueOfALink(t *testing.T, n []*member) {
	c := n[0].client().declare("to", roomForOne)
	must.Succeed(t, c.ExchangeDeclare("down", "fanout", true, false, false, false, nil))
	must.Succeed(t, c.QueueBind("to", "", "down", false, nil))
	d, err := policy.Parse(`{"federation-upstream":"up"}`, false)
	must.Succeed(t, err)
	n[0].do(&state.SetPolicy{Policy: state.Policy{Vhost: "/", Name: "f", Pattern: "^down$", ApplyTo: policy.ApplyToAll, Definition: d}})
	follow := func(exchange string) {
		n[0].do(&state.SetParameter{
			Vhost: "/", Component: parameter.ComponentUpstream, Name: "up", Value: `{"uri":"amqp://","prefetch-count":1,"exchange":"` + exchange + `"}`,
		})
		until(t, "the link runs", func() bool {
			var all []bridge.Status
			for _, m := range n {
				all = append(all, m.Jobs().Statuses(federation.ExchangeLink)...)
			}
			return len(all) == 1 && all[0].State == bridge.Running && all[0].Details.(federation.Link).Source() == exchange
		})
	}
	follow("amq.fanout")
	c.broadcast("1", "2", "3")
	must.Succeed(t, c.ExchangeDeclare("other", "fanout", true, false, false, false, nil))
	follow("other")
}

func TestOldQueueOfALinkIsEmptiedAfterARestart(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		leaveOldQueueOfALink(t, n)
		stopAll(n...)
		startAll(n...)
		n[0].client().empties("to", "1", "2", "3")
		until(t, "the old queue is gone", func() bool { return len(n[0].queuesNamed(state.FederationBuffer)) == 1 })
	})
}

func TestShovelWaitsForAnOldQueueThatIsDown(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("ha.to", roomForOne).declare("ha.other", nil)
		setShovel(n, `"src-uri":["amqp://guest:guest@a","amqp://guest:guest@b"],"src-queue-args":{"x-warren-mirrored":false}`+fromFanout)
		c.broadcast("1", "2", "3")
		setShovel(n, sourceHere+`,"src-queue":"ha.other"`)
		home := byRole(n, n[0].queuesNamed(state.ShovelBuffer)[0])[0]
		stopAll(home)
		time.Sleep(time.Minute)
		awaitStatus(t, awaitShovel(without(n, home)).shovelStatus, bridge.Blocked, "is down", 0)
		startAll(home)
		time.Sleep(time.Minute)
		home.client().empties("ha.to", "1", "2", "3")
	})
}

func TestLinkWaitsForAnOldQueueThatIsDown(t *testing.T) {
	inCluster(t, 3, "", func(t *testing.T, n []*member) {
		leaveOldQueueOfALink(t, n)
		home := byRole(n, n[0].queuesNamed(state.FederationBuffer + "amq.fanout")[0])[0]
		stopAll(home)
		time.Sleep(time.Minute)
		startAll(home)
		time.Sleep(time.Minute)
		home.client().empties("to", "1", "2", "3")
	})
}

func TestStaticShovelKeepsItsOffset(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		s, err := parameter.ParseShovel(`{"src-uri":"amqp://","src-queue":"log","dest-uri":"amqp://","dest-queue":"to"}`)
		must.Succeed(t, err)
		restartWith := func(shovels ...parameter.StaticShovel) *client {
			stopAll(n...)
			n[0].config.Shovels = shovels
			startAll(n...)
			return n[0].client()
		}
		n[0].client().declare("log", rabbit.Table{"x-queue-type": "stream"}).publish("log", "before")
		c := restartWith(parameter.StaticShovel{Name: "s", Shovel: s})
		awaitShovel(n)
		c.publish("log", "1")
		c.empties("to", "1")
		restartWith().publish("log", "2")
		restartWith(parameter.StaticShovel{Name: "s", Shovel: s}).empties("to", "2")
	})
}
