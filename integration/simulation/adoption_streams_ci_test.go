//go:build ci

package simulation

import (
	"fmt"
	"strings"
	"testing"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// Both clusters append to a stream, and one declares it anew. Each move brings what is lacking, once.
func TestStagedAdoptedStreamsDiverge(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n, old, first := c.Nodes[0], c.addFar(1).Nodes[0], rabbit.Table{"x-stream-offset": "first"}
		old.streamAnew()
		old.store("a", "b")
		c.adopt()
		c.moveStreams()
		old.store("late")
		n.store("c", "d")
		c.moveStreams()
		old.shows("q", first, "a b late c d")
		c.moveStreams()
		n.shows("q", first, "a b c d late")
		n.streamAnew()
		n.store("x", "y")
		c.moveStreams()
		old.shows("q", first, "a b late c d x y")
	})
}

// The old cluster's shovel has not got rid of the stream's messages yet when it is cleared.
func TestStagedAdoptedShovelSkipsNothingOfItsStream(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n, old := c.Nodes[0], c.addFar(1).Nodes[0]
		old.streamAnew()
		must(t, old.importDefinitions(`{"parameters":[{"vhost":"/","component":"shovel","name":"s","value":{
			"src-uri":"amqp://","src-queue":"q","dest-uri":"amqp://","dest-queue":"out","dest-predeclared":true}}]}`))
		old.store("a", "b")
		c.adopt()
		c.moveStreams()
		_, err := n.channel().QueueDeclare("out", true, false, false, false, nil)
		must(t, err)
		c.Eventually(mending, "the shovel runs", func() bool {
			q, err := n.channel().QueueDeclarePassive("out", true, false, false, false, nil)
			return err == nil && q.Messages > 0
		})
		n.shows("out", nil, "a b")
	})
}

// The shovel has not passed its messages on when it goes back, and the old cluster would start it at the stream's end.
func TestStagedShovelGoesBackWithItsPosition(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n, old := c.Nodes[0], c.addFar(1).Nodes[0]
		old.streamAnew()
		old.store("before")
		c.adopt()
		c.moveStreams()
		_, err := n.channel().QueueDeclare("out", true, false, false, false, rabbit.Table{
			"x-max-length": int64(1), "x-overflow": "reject-publish",
		})
		must(t, err)
		must(t, n.importDefinitions(`{"parameters":[{"vhost":"/","component":"shovel","name":"s","value":{
			"src-uri":"amqp://","src-queue":"q","dest-uri":"amqp://","dest-queue":"out","dest-predeclared":true}}]}`))
		c.Eventually(mending, "the shovel runs", func() bool {
			q, err := n.channel().QueueDeclarePassive("q", true, false, false, false, nil)
			return err == nil && q.Consumers > 0
		})
		n.store("a", "b")
		c.moveStreams()
		seen := map[string]bool{}
		ch := old.channel()
		c.Eventually(mending, "the last message arrives", func() bool {
			d, _, err := ch.Get("out", true)
			must(t, err)
			seen[string(d.Body)] = true
			return seen["b"]
		})
		if !seen["a"] || seen["before"] {
			t.Errorf("arrived: %v", seen)
		}
	})
}

func TestStagedMoveSparesWhatOnlyALimitedStreamOfTheDestinationHas(t *testing.T) {
	for key, limit := range map[string]any{"x-max-length-bytes": 1000, "x-max-age": "1h"} {
		t.Run(key, func(t *testing.T) {
			stageOn(t, 1, func(t *testing.T, c *Cluster) {
				n, old := c.Nodes[0], c.addFar(1).Nodes[0]
				declareQueue(t, old.channel(), "q", rabbit.Table{"x-queue-type": "stream", key: limit})
				old.store("a")
				c.adopt()
				for range 3 {
					c.moveStreams()
				}
				old.store("late")
				err := n.askToMove(admin.AdoptionChange{Back: true, Accept: []string{"streams"}})
				says(t, []string{fmt.Sprint(err)}, "q (1) (--accept limits)")
				must(t, n.askToMove(admin.AdoptionChange{Back: true, Accept: []string{"streams", "limits"}}))
				c.awaitHome()
			})
		})
	}
}

// A queue has become a stream since the switch. The way back says so at once, and works when the old queue is deleted.
func TestStagedStreamDoesNotGoBackIntoAQueue(t *testing.T) {
	stageOn(t, 1, func(t *testing.T, c *Cluster) {
		n, old := c.Nodes[0], c.addFar(1).Nodes[0]
		must(t, old.Connect().Close())
		must(t, old.importDefinitions(`{`+queueDefinition+`}`))
		c.adopt()
		c.moveStreams()
		n.streamAnew()
		n.store("a")
		if err := n.moveAwayFrom(info.HomeWarren); err == nil || !strings.Contains(err.Error(), "queues of another type") {
			t.Fatalf("the way back begins with %v", err)
		}
		_, err := old.channel().QueueDelete("q", false, false, false)
		must(t, err)
		c.moveStreams()
		old.shows("q", rabbit.Table{"x-stream-offset": "first"}, "a")
	})
}
