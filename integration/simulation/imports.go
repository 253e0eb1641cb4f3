package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
)

const (
	importPrefix = "imported "
	// importsRoute is the route that goes with imports when those are played alone.
	importsRoute = "imports"
	// queuesPerImport is how many queues each import has. The last one is a quorum queue.
	queuesPerImport = 3
	// mostImports is how many imports a history has at most. Their queues stay until its end.
	mostImports = 5
)

// imported is an import of an exchange with queues that are bound to it, and of what became of it.
type imported struct {
	name      string
	answered  bool
	confirmed bool // a message that was published to the exchange right after the answer
}

func (im *imported) queue(i int) string { return fmt.Sprintf("%s.%d", im.name, i) }

func (im *imported) definitions() string {
	var queues, bindings []string
	for i := range queuesPerImport {
		args := "{}"
		if i == queuesPerImport-1 {
			args = `{"x-queue-type":"quorum"}`
		}
		queues = append(queues, fmt.Sprintf(`{"name":%q,"vhost":"/","durable":true,"auto_delete":false,"arguments":%s}`, im.queue(i), args))
		bindings = append(bindings, fmt.Sprintf(
			`{"source":%q,"vhost":"/","destination":%q,"destination_type":"queue","routing_key":"","arguments":{}}`, im.name, im.queue(i)))
	}
	exchange := fmt.Sprintf(`{"name":%q,"vhost":"/","type":"fanout","durable":true,"auto_delete":false,"arguments":{}}`, im.name)
	return fmt.Sprintf(`{"exchanges":[%s],"queues":[%s],"bindings":[%s]}`, exchange, strings.Join(queues, ","), strings.Join(bindings, ","))
}

// importDefinitions imports the text of a file of definitions.
func (n *Node) importDefinitions(text string) error {
	packed, err := admin.PackDefinitions([]byte(text))
	if err != nil {
		return err
	}
	return n.Ask(func(ctx context.Context, n admin.Node) error {
		report, err := admin.ApplyDefinitions.Ask(ctx, n, admin.DefinitionsFile{Packed: packed})
		if err == nil && !report.Imported {
			err = fmt.Errorf("refused: %+v", report.Lines[0])
		}
		return err
	})
}

// run makes the import once, and publishes a message through it.
func (im *imported) run(c *Cluster, rng *rand.Rand) {
	via := oneOf(rng, c.Nodes...)
	err := via.importDefinitions(im.definitions())
	c.Note(fmt.Sprintf("%s on %s: %v", im.name, via.Name(), err))
	im.answered = err == nil
	if !im.answered {
		return
	}
	conn, err := via.Dial()
	if err != nil {
		return
	}
	defer func() { _ = conn.CloseDeadline(time.Now().Add(2 * time.Second)) }()
	ch, err := conn.Channel()
	if err != nil || ch.Confirm(false) != nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	p := rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: []byte(im.name)}
	if d, err := ch.PublishWithDeferredConfirm(im.name, "", false, false, p); err == nil {
		im.confirmed, _ = d.WaitContext(ctx)
	}
}

// inspect checks that the import is there as a whole or, if it was not answered, not at all. Then it deletes the queues.
func (im *imported) inspect(c *Cluster) {
	c.t.Helper()
	n, queues, bindings := c.Nodes[0], 0, 0
	c.await(time.Minute, "the queues of "+im.name+" run", func() error {
		return n.Ask(func(ctx context.Context, a admin.Node) (err error) {
			queues, bindings, err = im.count(ctx, a)
			return err
		})
	})
	if queues+bindings == 0 && !im.answered {
		return
	}
	if queues != queuesPerImport || bindings != queuesPerImport {
		c.t.Errorf("%s has left %d queues and %d bindings, want %d of each", im.name, queues, bindings, queuesPerImport)
		return
	}
	conn := n.Connect()
	defer conn.Close()
	ch, err := conn.Channel()
	for i := 0; i < queuesPerImport && err == nil; i++ {
		var d rabbit.Delivery
		if d, _, err = ch.Get(im.queue(i), true); err != nil {
			break
		}
		if im.confirmed && string(d.Body) != im.name {
			c.t.Errorf("%s has %q in place of the message that was confirmed", im.queue(i), d.Body)
		}
		_, err = ch.QueueDelete(im.queue(i), false, false, false)
	}
	if err != nil {
		c.t.Errorf("read and delete the queues of %s: %v", im.name, err)
	}
}

// count fails while one of the queues is down or reports a loss.
func (im *imported) count(ctx context.Context, a admin.Node) (queues, bindings int, err error) {
	all, err := admin.ListQueues.All(ctx, a, admin.QueueQuery{VHost: "/", Figures: true})
	if err != nil {
		return 0, 0, err
	}
	for _, q := range all {
		if !strings.HasPrefix(q.Name, im.name+".") {
			continue
		}
		queues++
		if q.State == "down" || q.KnownLost() > 0 || q.LostMore {
			return 0, 0, fmt.Errorf("%s is %s; it reports %d lost messages, perhaps more: %t", q.Name, q.State, q.Lost, q.LostMore)
		}
	}
	bound, err := admin.ListBindings.All(ctx, a, admin.BindingFilter{VHost: "/"})
	for _, b := range bound {
		if b.Source == im.name {
			bindings++
		}
	}
	return queues, bindings, err
}
