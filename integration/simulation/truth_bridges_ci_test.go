//go:build ci

package simulation

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// The stuck messages show although others pass them on their way to another queue.
func TestStagedStuckDelayedMessages(t *testing.T) {
	t.Parallel()
	inThree(t, usual, mirrored, func(t *testing.T, c *Cluster, leader, _, other *Node) {
		ch := other.channel()
		must(t, ch.ExchangeDeclare("later", "x-delayed-message", true, false, false, false, rabbit.Table{"x-delayed-type": "direct"}))
		_, err := ch.QueueDeclare("full", true, false, false, false, rabbit.Table{"x-max-length": int64(1), "x-overflow": "reject-publish"})
		must(t, err)
		must(t, ch.QueueBind("full", "full", "later", false, nil))
		must(t, ch.QueueBind("q", "q", "later", false, nil))
		for i := range 30 {
			must(t, ch.Publish("later", "q", false, false, rabbit.Publishing{Headers: rabbit.Table{"x-delay": int64(1000 * i)}}))
		}
		for range 2 {
			must(t, ch.Publish("later", "full", false, false, rabbit.Publishing{Headers: rabbit.Table{"x-delay": int64(5000)}}))
		}
		leader.finds()
		leader.finds("delayed_messages_stuck")
		_, err = ch.QueuePurge("full", false)
		must(t, err)
		leader.finds()
	})
}

// page is what a node answers to a GET at one of its HTTP ports.
func (n *Node) page(portAndPath string) string {
	t := n.c.t
	request, err := http.NewRequestWithContext(context.Background(), http.MethodGet, "http://"+n.Machine.Name+portAndPath, nil)
	must(t, err)
	request.SetBasicAuth("guest", "guest")
	response, err := (&http.Transport{DialContext: n.c.client.Dial, DisableKeepAlives: true}).RoundTrip(request)
	must(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	must(t, err)
	return string(body)
}

func TestStagedBridgesWithoutAMajority(t *testing.T) {
	t.Parallel()
	inThree(t, usual, mirrored, func(t *testing.T, c *Cluster, _, _, _ *Node) {
		must(t, shovel("amqp://", "from", "amqp://", "to")(c))
		must(t, c.setParameter("federation-upstream", `{"uri":"amqp://","exchange":"amq.fanout"}`))
		must(t, order(c.Nodes[0], admin.SetPolicy, info.Policy{
			VHost: "/", Name: "f", Pattern: "^amq.direct$", ApplyTo: "exchanges", Definition: info.JSON(`{"federation-upstream":"bridge"}`),
		}))
		shows := func(want map[string]int) {
			t.Helper()
			c.await(time.Minute, "the nodes show their shovels and links", func() error {
				var all string
				for _, n := range c.Nodes {
					all += n.page(":15672/api/shovels") + n.page(":15672/api/federation-links")
					for line := range strings.Lines(n.page(":15692/metrics")) {
						if strings.HasPrefix(line, "warren_bridge_running") {
							all += "metric" + line[strings.LastIndex(line, " "):]
						}
					}
				}
				for text, n := range want {
					if strings.Count(all, text) != n {
						return fmt.Errorf("%s is not %d times in %s", text, n, all)
					}
				}
				return nil
			})
		}
		healthy := map[string]int{`"dynamic","state":"running"`: 3, `"status":"running"`: 3, `"unknown"`: 0, "metric 1": 2, "metric": 2}
		shows(healthy)
		a, b, third := c.Nodes[0], c.Nodes[1], c.Nodes[2]
		mends := []func(){c.cutBetween(a, b), c.cutBetween(a, third), c.cutBetween(b, third)}
		shows(map[string]int{`"running"`: 0, `"unknown"`: 4, "the node is paused": 2, "metric 0": 2, "metric NaN": 4})
		for _, mend := range mends {
			mend()
		}
		shows(healthy)
	})
}

func TestStagedNodeThatRunsIsNotCalledStopped(t *testing.T) {
	t.Parallel()
	inThree(t, usual, mirrored, func(t *testing.T, c *Cluster, leader, _, other *Node) {
		says := func(summary, cause string) {
			t.Helper()
			c.await(20*time.Second, "the doctor says that it "+summary, func() error {
				d, err := leader.diagnose()
				for _, f := range d.Findings {
					if f.Summary == other.Name()+" "+summary && strings.Contains(f.Cause, cause) {
						return nil
					}
				}
				return fmt.Errorf("it finds %v, %v", d.Findings, err)
			})
		}
		must(t, order(other, admin.StopApp, admin.None{}))
		says("is stopped", "in good order")
		must(t, other.Stop())
		says("is stopped", "in good order")
		other.cookie = strings.ToUpper(cookie) + "x"
		other.Start()
		says("runs, but no link to it can be made", "the cookies of the two sides differ")
		other.Kill()
	})
}

// A shovel that waits for its destination loses its consumer, by a timeout or with its connection. Its source must not expire for that.
func TestStagedBlockedShovelKeepsItsSource(t *testing.T) {
	for name, args := range map[string]rabbit.Table{
		"timeout": {"x-expires": 10_000, "x-queue-type": "quorum", "x-consumer-timeout": 1000}, "closed": {"x-expires": 10_000},
	} {
		t.Run(name, func(t *testing.T) {
			stageOn(t, 1, func(t *testing.T, c *Cluster) {
				n := c.Nodes[0]
				must(t, n.Connect().Close())
				ch := n.channel()
				declareQueue(t, ch, "from", args)
				declareQueue(t, ch, "to", rabbit.Table{"x-max-length": 1, "x-overflow": "reject-publish"})
				sendTransient(t, ch, "", "from", nil)

				must(t, c.setParameter("shovel", `{"src-uri":"amqp://guest:guest@n1","src-queue":"from","dest-uri":"amqp://","dest-queue":"to"}`))
				time.Sleep(3 * time.Second)
				if name == "closed" {
					must(t, n.Ask(func(ctx context.Context, a admin.Node) error {
						_, err := admin.CloseConnections.Ask(ctx, a, admin.CloseQuery{User: "guest", Reason: "test"})
						return err
					}))
				}
				time.Sleep(3 * time.Minute)
				got := map[string]bool{}
				c.Eventually(time.Minute, "all messages arrive", func() bool {
					for _, d := range n.takeAll("to") {
						got[string(d.Body)] = true
					}
					return len(got) == 3
				})
			})
		})
	}
}

// A memory alarm of the far cluster holds up a shovel that pushes to it, and one that pulls from there.
func TestStagedShovelKeepsItsSourceThroughAnAlarm(t *testing.T) {
	for _, pulls := range []bool{false, true} {
		t.Run(fmt.Sprint("pulls ", pulls), func(t *testing.T) {
			stageOn(t, 1, func(t *testing.T, c *Cluster) {
				from, to, set := c.Nodes[0], c.addFar(1).Nodes[0], shovel("amqp://", "from", farURI, "to")
				if pulls {
					from, to, set = to, from, shovel(farURI, "from", "amqp://", "to")
				}
				must(t, from.Connect().Close())
				must(t, to.Connect().Close())
				ch := from.channel()
				declareQueue(t, ch, "from", rabbit.Table{"x-expires": 15_000, "x-queue-type": "quorum", "x-consumer-timeout": 1000})
				must(t, set(c))
				time.Sleep(3 * time.Second)
				to.ballast.Store(memoryLimit)
				time.Sleep(3 * time.Second)
				for i := range 20 {
					must(t, ch.Publish("", "from", false, false, rabbit.Publishing{Body: []byte(fmt.Sprint(i))}))
				}
				time.Sleep(3 * time.Minute)
				to.ballast.Store(0)
				got := map[string]bool{}
				c.Eventually(time.Minute, "all messages arrive", func() bool {
					for _, d := range to.takeAll("to") {
						got[string(d.Body)] = true
					}
					return len(got) == 20
				})
			})
		})
	}
}
