package simulation

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/info"
)

// streamAnew deletes the stream q and declares it again.
func (n *Node) streamAnew() {
	ch := n.channel()
	_, err := ch.QueueDelete("q", false, false, false)
	must(n.c.t, err)
	_, err = ch.QueueDeclare("q", true, false, false, false, rabbit.Table{"x-queue-type": "stream"})
	must(n.c.t, err)
}

// shows checks the bodies that a queue or, with an offset, a stream delivers.
func (n *Node) shows(queue string, args rabbit.Table, want string) {
	n.c.t.Helper()
	ch := n.channel()
	defer ch.Close()
	must(n.c.t, ch.Qos(1000, 0, false))
	in, err := ch.Consume(queue, "", false, false, false, false, args)
	must(n.c.t, err)
	var got []string
	for quiet := false; !quiet; {
		select {
		case d := <-in:
			got = append(got, string(d.Body))
		case <-time.After(3 * time.Second):
			quiet = true
		}
	}
	if strings.Join(got, " ") != want {
		n.c.t.Errorf("%s has %q, want %q", queue, got, want)
	}
}

// moveStreams moves the virtual host to the other cluster, and checks that the account has nothing left.
func (c *Cluster) moveStreams() {
	c.t.Helper()
	change := admin.AdoptionChange{
		VHost: "/", Back: c.awaitHome() == info.HomeWarren, Accept: []string{"streams", "stream-shovels"}, IgnoreClients: true,
	}
	must(c.t, c.Nodes[0].Ask(func(ctx context.Context, a admin.Node) error {
		_, err := admin.MoveAdoption.Ask(ctx, a, change)
		return err
	}))
	c.awaitHome()
	c.await(mending, "the account is complete", func() error {
		return c.Nodes[0].Ask(func(ctx context.Context, a admin.Node) error {
			account, err := admin.AdoptionAccount.Ask(ctx, a, admin.AdoptionQuery{VHost: "/"})
			if err == nil && (!account.Complete || account.Left > 0) {
				err = fmt.Errorf("it is %+v", account)
			}
			return err
		})
	})
}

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
