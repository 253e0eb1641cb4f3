package simulation

import (
	"context"
	"fmt"
	"strings"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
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
