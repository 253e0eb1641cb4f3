package simulation

import (
	"context"
	"regexp"
	"slices"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
)

// keepNothing turns the keeping of deleted queues off. A node that has missed a deletion then quarantines its copy.
func keepNothing(c *config.Config) { c.KeepDeleted = 0 }

// roles waits until all nodes serve, and returns the leader of the metadata and two others.
func (c *Cluster) roles() (leader, a, b *Node) {
	c.t.Helper()
	for _, n := range c.Nodes {
		must(c.t, n.Connect().Close())
	}
	var status admin.Cluster
	must(c.t, c.Nodes[0].Ask(func(ctx context.Context, n admin.Node) (err error) {
		status, err = admin.ClusterStatus.Ask(ctx, n, admin.None{})
		return err
	}))
	i := slices.IndexFunc(status.Nodes, func(n info.Node) bool { return n.Leader })
	return c.Nodes[i], c.Nodes[(i+1)%len(c.Nodes)], c.Nodes[(i+2)%len(c.Nodes)]
}

// channel is in confirm mode, on a connection that lasts until the test ends.
func (n *Node) channel() *rabbit.Channel {
	n.c.t.Helper()
	ch, err := n.Connect().Channel()
	must(n.c.t, err)
	must(n.c.t, ch.Confirm(false))
	return ch
}

// fill declares a queue through a node and publishes so many messages to it.
func (c *Cluster) fill(through *Node, queue string, messages int) {
	c.t.Helper()
	ch := through.channel()
	_, err := ch.QueueDeclare(queue, true, false, false, false, nil)
	must(c.t, err)
	publish(c.t, ch, queue, 0, messages)
}

// logs returns at the moment when a node next logs something that matches.
func (c *Cluster) logs(pattern string) {
	c.t.Helper()
	wanted, from, over := regexp.MustCompile(pattern), len(c.log.text()), time.After(time.Minute)
	for !wanted.MatchString(c.log.text()[from:]) {
		select {
		case <-c.log.written:
		case <-over:
			c.t.Fatalf("no node logs %s", pattern)
		}
	}
}

// sees returns within a few milliseconds of when the node knows something of a queue.
func (n *Node) sees(queue, what string, ok func(info.Queue) bool) {
	n.c.t.Helper()
	for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(5*time.Millisecond + time.Since(began)/50) {
		_, queues, _ := n.view()
		if slices.ContainsFunc(queues, func(q info.Queue) bool { return q.Name == queue && ok(q) }) {
			return
		}
	}
	n.c.t.Fatalf("%s does not see that %s %s", n.Name(), queue, what)
}
