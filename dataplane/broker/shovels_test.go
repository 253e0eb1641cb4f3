package broker

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/bridge"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// The source of a shovel, in its own cluster and as if in another one.
const (
	sourceHere      = `"src-uri":"amqp://"`
	sourceElsewhere = `"src-uri":"amqp://guest:guest@a"`
	fromFanout      = `,"src-exchange":"amq.fanout","src-prefetch-count":1`
)

var roomForOne = rabbit.Table{"x-max-length": int64(1), "x-overflow": "reject-publish"}

// setShovel sets the shovel s, which leads to the queue ha.to, and waits until it runs.
func setShovel(n []*member, source string) {
	n[0].t.Helper()
	n[0].do(&state.SetParameter{
		Vhost: "/", Component: parameter.ComponentShovel, Name: "s", Value: `{` + source + `,"dest-uri":"amqp://","dest-queue":"ha.to"}`,
	})
	awaitShovel(n)
}

// awaitShovel returns the node on which the shovel has opened both ends.
func awaitShovel(n []*member) (runner *member) {
	n[0].t.Helper()
	until(n[0].t, "the shovel runs", func() bool {
		i := slices.IndexFunc(n, func(m *member) bool { return m.shovelStatus().From != "" })
		if i >= 0 {
			runner = n[i]
		}
		return i >= 0
	})
	return runner
}

func (m *member) shovelStatus() (s bridge.Status) {
	if jobs := m.Jobs(); jobs != nil {
		for _, s = range jobs.Statuses(parameter.ComponentShovel) {
			return s
		}
	}
	return s
}

func (m *member) shovelRecord() (p *state.Parameter) {
	m.View(func(s *state.State) { p, _ = s.Parameter("/", parameter.ComponentShovel, "s") })
	return p
}

func (m *member) rename(cluster string) {
	m.do(&state.SetGlobalParameter{Name: state.ClusterNameParameter, Value: strconv.Quote(cluster), Text: cluster})
}

// queuesNamed are the names that begin with a prefix.
func (m *member) queuesNamed(prefix string) (names []string) {
	m.View(func(s *state.State) {
		for _, q := range s.VhostQueues("/") {
			if strings.HasPrefix(q.Name, prefix) {
				names = append(names, q.Name)
			}
		}
	})
	return names
}

// broadcast returns when amq.fanout has confirmed the messages.
func (c *client) broadcast(bodies ...string) {
	c.t.Helper()
	for _, body := range bodies {
		confirm, err := c.PublishWithDeferredConfirm("amq.fanout", "", false, false, rabbit.Publishing{Body: []byte(body), DeliveryMode: 2})
		must.Succeed(c.t, err)
		next(c.t, confirm.Done())
		if !confirm.Acked() {
			c.t.Fatalf("the exchange refused %q", body)
		}
	}
}

func without(n []*member, gone *member) []*member {
	return slices.DeleteFunc(slices.Clone(n), func(m *member) bool { return m == gone })
}

func TestShovelKeepsItsQueueWhenTheClusterIsRenamed(t *testing.T) {
	for _, source := range []string{sourceHere, sourceElsewhere} {
		inCluster(t, 1, "", func(t *testing.T, n []*member) {
			c := n[0].client().declare("ha.to", roomForOne)
			setShovel(n, source+fromFanout)
			before := n[0].queuesNamed("shovel: ")
			c.broadcast("1", "2", "3")
			n[0].rename("other")
			stopAll(n...)
			startAll(n...)
			awaitShovel(n)
			c = n[0].client()
			c.broadcast("4")
			c.empties("ha.to", "1", "2", "3", "4")
			if now := n[0].queuesNamed("shovel: "); len(now) != 1 || now[0] != before[0] {
				t.Errorf("the shovel had %q, and has %q", before, now)
			}
		})
	}
}

// federateFanout has a link bring the messages of amq.fanout to the queue ha.to.
func federateFanout(t *testing.T, n []*member, c *client) {
	must.Succeed(t, c.QueueBind("ha.to", "", "amq.direct", false, nil))
	n[0].do(&state.SetParameter{
		Vhost: "/", Component: parameter.ComponentUpstream, Name: "u", Value: `{"uri":"amqp://","exchange":"amq.fanout","prefetch-count":1}`,
	})
	d, err := policy.Parse(`{"federation-upstream":"u"}`, false)
	must.Succeed(t, err)
	n[0].do(&state.SetPolicy{Policy: state.Policy{Vhost: "/", Name: "f", Pattern: "^amq.direct$", ApplyTo: policy.ApplyToAll, Definition: d}})
	time.Sleep(3 * time.Second)
}

func TestLinkKeepsItsQueueWhenTheClusterIsRenamed(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("ha.to", roomForOne)
		federateFanout(t, n, c)
		before := n[0].queuesNamed("federation: ")
		c.broadcast("1", "2", "3")
		n[0].rename("other")
		time.Sleep(10 * time.Second)
		c.broadcast("4")
		c.empties("ha.to", "1", "2", "3", "4")
		if now := n[0].queuesNamed("federation: "); len(now) != 1 || now[0] != before[0] {
			t.Errorf("the link had %q, and has %q", before, now)
		}
	})
}

// A shovel of the same name in another cluster has a queue here, and is not connected at the moment.
func TestShovelLeavesTheQueueOfAnotherCluster(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		const theirs = "shovel: s -> far:/"
		c := n[0].client().declare("ha.to", nil).declare(theirs, nil)
		must.Succeed(t, c.QueueBind(theirs, "", "amq.fanout", false, nil))
		c.broadcast("1")
		setShovel(n, sourceHere+fromFanout)
		c.broadcast("2")
		c.empties("ha.to", "2")
		c.empties(theirs, "1", "2")
	})
}

func TestShovelNeedsNoMajorityOfCopies(t *testing.T) {
	withComputers(t, 3, "", func(t *testing.T, n []*member) {
		n[2].config.Witness = true
		startAll(n...)
		n[0].policy("^ha", `{"ha-mode":"all","ha-sync-mode":"automatic"}`)
		c := n[0].client().declare("ha.to", nil)
		setShovel(n, sourceHere+fromFanout)
		n[0].awaitMirrors("shovel: s -> (local):/", 1)
		n[1].cutOff()
		c.broadcast("1")
		c.empties("ha.to", "1")
	})
}

// What a shovel has moved just before its node stops in order does not come again.
func TestShovelLeavesItsLastPosition(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		c := n[0].client().declare("events", rabbit.Table{"x-queue-type": "stream"}).declare("ha.to", nil)
		setShovel(n, sourceElsewhere+`,"src-queue":"events","src-delete-after":3`)
		c.publish("events", "1", "2")
		c.empties("ha.to", "1", "2")
		stopAll(n...)
		startAll(n...)
		c = n[0].client()
		c.publish("events", "3", "4")
		until(t, "the shovel has moved its three messages", func() bool { return n[0].shovelRecord() == nil })
		c.empties("ha.to", "3")
	})
}

// The new stream may be shorter or longer than the old one when the shovel finds it.
func TestShovelBeginsAStreamAnewThatWasReplaced(t *testing.T) {
	for _, source := range []string{sourceHere, sourceElsewhere} {
		inCluster(t, 1, "", func(t *testing.T, n []*member) {
			stream := rabbit.Table{"x-queue-type": "stream"}
			c := n[0].client().declare("events", stream).declare("ha.to", nil)
			c.publish("events", "old")
			setShovel(n, source+`,"src-queue":"events","src-predeclared":true`)
			for _, bodies := range [][]string{{"1", "2", "3"}, {"4"}, {"5"}, {"6", "7", "8"}} {
				_, err := c.QueueDelete("events", false, false, false)
				must.Succeed(t, err)
				c.declare("events", stream).publish("events", bodies...)
				c.empties("ha.to", bodies...)
			}
		})
	}
}

func TestFailingShovelShowsItsError(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		n[0].do(shovelOf(`,"src-predeclared":true`))
		for range 20 {
			time.Sleep(1300 * time.Millisecond)
			if s := n[0].shovelStatus(); s.State != bridge.Terminated || !strings.Contains(s.Reason, "no queue 'ha.from'") {
				t.Fatalf("the shovel is %s (%s)", s.State, s.Reason)
			}
		}
	})
}

func TestShovelKeepsItsPlaceInAStreamThatHasLostItsLastMessage(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		storeOnDisk(n, n[0].client().declare("events", rabbit.Table{"x-queue-type": "stream"}), "events", 3)
		n[0].rot(2)
		c := n[0].client().declare("ha.to", nil)
		setShovel(n, sourceHere+`,"src-queue":"events"`)
		shovelWith := func(destination string) *state.SetParameter {
			return &state.SetParameter{Vhost: "/", Component: parameter.ComponentShovel, Name: "s",
				Value: `{` + sourceHere + `,"src-queue":"events","dest-uri":"` + destination + `","dest-queue":"ha.to"}`}
		}
		n[0].do(shovelWith("amqp:///missing"))
		time.Sleep(time.Minute)
		c.publish("events", "meanwhile")
		n[0].do(shovelWith("amqp://"))
		c.empties("ha.to", "meanwhile")
	})
}

func TestLinkRefusesAStreamForItsQueue(t *testing.T) {
	onLoggedNode(t, "default_queue_type = stream", func(t *testing.T, m *member, log *recordedLog) {
		n := []*member{m}
		federateFanout(t, n, n[0].client().declare("ha.to", rabbit.Table{"x-queue-type": "classic"}))
		if left := n[0].queuesNamed("federation: "); len(left) > 0 || log.count("set the upstream's queue-type") == 0 {
			t.Errorf("the link has %q, or the log names no cure", left)
		}
	})
}

// Releases before 0.3 have left a quorum queue under the cluster's name, or under one that the cluster once had.
func TestShovelTakesOverItsQueueOfAnOldRelease(t *testing.T) {
	for _, site := range []string{"here", "former"} {
		inCluster(t, 1, "cluster_name = here", func(t *testing.T, n []*member) {
			old := "shovel: s -> " + site + ":/"
			c := n[0].client().declare("ha.to", roomForOne).declare(old, quorumArgs(nil))
			must.Succeed(t, c.QueueBind(old, "", "amq.fanout", false, nil))
			c.broadcast("1", "2", "3")
			setShovel(n, sourceHere+fromFanout)
			c.broadcast("4")
			c.empties("ha.to", "1", "2", "3", "4")
			until(t, "only the new queue is left", func() bool {
				return slices.Equal(n[0].queuesNamed("shovel: "), []string{"shovel: s -> (local):/"})
			})
		})
	}
}
