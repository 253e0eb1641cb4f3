//go:build ci

package integration

import (
	"context"
	"fmt"
	"maps"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/declare"
	"warren/integration/cluster"
	"warren/integration/harness"
)

// busyQueue is a queue with a publisher, two consumers, and clients that keep declaring it. It notes every loss, duplicate and error.
type busyQueue struct {
	t    *testing.T
	c    *cluster.Cluster
	name string
	stop context.CancelFunc
	all  sync.WaitGroup

	mu        sync.Mutex
	confirmed int
	delivered map[int]bool
	declared  int
	// declaring is held while a client declares, and guards declarations.
	declaring    sync.Mutex
	declarations []func(*amqp.Channel) error
}

func declarationOf(name string, durable bool, args amqp.Table) func(*amqp.Channel) error {
	args = maps.Clone(args)
	return func(ch *amqp.Channel) error {
		_, err := ch.QueueDeclare(name, durable, false, false, false, args)
		return err
	}
}

// startBusyQueue declares a transient queue, and starts its clients on three different nodes.
func startBusyQueue(t *testing.T, c *cluster.Cluster, name string) *busyQueue {
	ctx, stop := context.WithCancel(t.Context())
	q := &busyQueue{t: t, c: c, name: name, stop: stop, delivered: map[int]bool{}}
	t.Cleanup(q.all.Wait)
	q.admit(false, nil)
	harness.OnChannel(t, c.URI(1), q.declarations[0])
	for node := 1; node <= 3; node++ {
		_, declarer := harness.DialChannel(t, c, node)
		q.run(ctx, "a declaration", func() error { return q.declareInEachWay(declarer) })
	}
	for _, node := range []int{1, 3} {
		_, consumer := harness.DialChannel(t, c, node)
		err := consumer.Qos(20, 0, false)
		deliveries, failed := consumer.ConsumeWithContext(t.Context(), name, "", false, false, false, false, amqp.Table{"x-cancel-on-ha-failover": true})
		if err = harness.FirstOf(err, failed); err != nil {
			t.Fatal(err)
		}
		q.run(t.Context(), "a consumer", func() error { return q.take(deliveries) })
	}
	_, publisher := harness.DialChannel(t, c, 2)
	if err := publisher.Confirm(false); err != nil {
		t.Fatal(err)
	}
	q.run(ctx, "the publisher", func() error { return q.publish(publisher) })
	return q
}

// run repeats a client's step until ctx ends.
func (q *busyQueue) run(ctx context.Context, client string, step func() error) {
	q.all.Go(func() {
		for ctx.Err() == nil {
			if err := step(); err != nil && q.t.Context().Err() == nil {
				q.t.Errorf("%s has failed: %v", client, err)
				return
			}
		}
	})
}

func (q *busyQueue) declareInEachWay(ch *amqp.Channel) error {
	q.declaring.Lock()
	defer q.declaring.Unlock()
	for _, declare := range q.declarations {
		if err := declare(ch); err != nil {
			return err
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.declared++
	return nil
}

// publish sends the next twenty numbers, and waits for their confirms.
func (q *busyQueue) publish(ch *amqp.Channel) error {
	var confirms []*amqp.DeferredConfirmation
	first, _, _ := q.progress()
	for number := first; number < first+20; number++ {
		m := amqp.Publishing{DeliveryMode: amqp.Persistent, Priority: uint8(number % 3), Body: []byte(strconv.Itoa(number))}
		confirm, err := ch.PublishWithDeferredConfirm("", q.name, true, false, m)
		if err != nil {
			return err
		}
		confirms = append(confirms, confirm)
	}
	for i, confirm := range confirms {
		if !confirm.Wait() {
			return fmt.Errorf("message %d was not confirmed", first+i)
		}
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.confirmed += len(confirms)
	return nil
}

func (q *busyQueue) take(deliveries <-chan amqp.Delivery) error {
	d, open := <-deliveries
	if !open {
		return amqp.ErrClosed
	}
	number, _ := strconv.Atoi(string(d.Body))
	q.mu.Lock()
	again := q.delivered[number] || d.Redelivered
	q.delivered[number] = true
	q.mu.Unlock()
	if again {
		return fmt.Errorf("message %d was delivered again", number)
	}
	return d.Ack(false)
}

func (q *busyQueue) progress() (confirmed, delivered, declared int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.confirmed, len(q.delivered), q.declared
}

// admit adds a way in which the clients declare the queue.
func (q *busyQueue) admit(durable bool, args amqp.Table) {
	q.declaring.Lock()
	defer q.declaring.Unlock()
	q.declarations = append(q.declarations, declarationOf(q.name, durable, args))
}

// finish has the clients declare the queue in the newest way alone, and ends the tolerance of the others.
func (q *busyQueue) finish() {
	q.declaring.Lock()
	q.declarations = q.declarations[len(q.declarations)-1:]
	q.declaring.Unlock()
	q.c.Ctl(1, "alter_queue", q.name, "--finish")
}

// awaitWork waits until all clients have gone on.
func (q *busyQueue) awaitWork() {
	q.t.Helper()
	confirmed, delivered, declared := q.progress()
	cluster.Eventually(q.t, harness.Hang, "all clients go on", func() bool {
		c, d, n := q.progress()
		return q.t.Failed() || (c > confirmed+40 && d > delivered+40 && n > declared+3)
	})
}

// end stops the publisher and the declarations, and waits until every confirmed message has been delivered.
func (q *busyQueue) end() {
	q.stop()
	cluster.Eventually(q.t, harness.Hang, "every confirmed message is delivered", func() bool {
		confirmed, delivered, _ := q.progress()
		return q.t.Failed() || confirmed == delivered
	})
}

// startCelery runs a Celery worker and its client on the queue, which they declare as durable and without arguments. The returned
// function has them do a batch of tasks, for which the client declares the queue again.
func startCelery(t *testing.T, c *cluster.Cluster, queue string) (work func()) {
	program := exec.CommandContext(t.Context(), "/usr/bin/python3", "-B", "clients/python-celery/altered.py", c.URI(2), queue)
	var failures strings.Builder
	program.Stderr = &failures
	orders, err := program.StdinPipe()
	results, failed := program.StdoutPipe()
	if err = harness.FirstOf(err, failed, program.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = program.Wait() }) // its answers are judged
	return func() {
		t.Helper()
		var answer string
		fmt.Fprintln(orders)
		if _, err := fmt.Fscanln(results, &answer); err != nil || answer != "once" {
			_, _ = program.Process.Kill(), program.Wait()
			t.Fatalf("Celery answers %q, %v\n%s", answer, err, &failures)
		}
	}
}

// TestAlterQueueUnderLoad makes every kind of alteration while clients publish, consume, and declare in the old and the new way.
func TestAlterQueueUnderLoad(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 3)
	c.Ctl(1, "set_policy", "mirrored", "^jobs", `{"ha-mode":"all"}`)
	harness.DeclareQueue(t, c, 1, "dead")
	harness.OnChannel(t, c.URI(1), func(ch *amqp.Channel) error { return ch.QueueBind("dead", "", "amq.fanout", false, nil) })
	q, celery := startBusyQueue(t, c, "jobs"), startCelery(t, c, "jobs-celery")
	q.awaitWork()
	celery()
	harness.HasAll(t, c.Ctl(2, "alter_queue", "jobs", "--durable"), "Altered the queue")
	args := amqp.Table{}
	q.admit(true, args)

	for i, step := range []string{
		"x-max-priority=2", "x-single-active-consumer=true", "x-message-ttl=600000", "x-expires=600000", "x-max-length=10000000",
		"x-max-length-bytes=1000000000", "x-overflow=reject-publish", "x-dead-letter-exchange=amq.fanout", "x-dead-letter-routing-key=dead",
		"x-consumer-timeout=600000", "x-queue-type=quorum", "x-delivery-limit=5", "x-dead-letter-strategy=at-least-once",
		"x-delayed-retry-min=1000", "x-delayed-retry-type=all", "x-dead-letter-strategy", "x-queue-type=classic", "x-queue-mode=lazy",
		"x-single-active-consumer", "x-max-priority",
	} {
		key, text, isSet := strings.Cut(step, "=")
		option := "--unset"
		delete(args, key)
		if isSet {
			option, args[key] = "--set", declare.ParseArgument(key, text)
		}
		c.Ctl(1+i%3, "alter_queue", "jobs", option, step)
		q.admit(true, args)
		q.awaitWork()
		if i%2 == 1 {
			q.finish()
		}
	}
	q.end()

	// Celery never learns of the changes, so its queue keeps the first declaration throughout.
	for _, options := range []string{"--set x-max-priority=5 --set x-message-ttl=600000", "--type quorum", "--type classic --unset x-max-priority"} {
		c.Ctl(3, append([]string{"alter_queue", "jobs-celery"}, strings.Fields(options)...)...)
		celery()
	}
	harness.HasAll(t, c.Ctl(1, "why", "jobs-celery"), "It was declared in a former way by")
}

// TestAlterQueuePage runs the page's commands, and meets the refusals that it describes.
func TestAlterQueuePage(t *testing.T) {
	t.Parallel()
	const page = "operating/altering.md"
	c := cluster.Start(t, 3)
	e := &examples{t: t, here: c, dir: t.TempDir(), unused: blocksOfThePages(t), words: strings.NewReplacer()}
	c.Ctl(1, "set_policy", "mirrored", "^", `{"ha-mode":"all"}`)
	oldWorker, err := amqp.DialConfig(c.URI(2), amqp.Config{Properties: amqp.Table{"connection_name": "old worker"}})
	if err != nil {
		t.Fatal(err)
	}
	defer oldWorker.Close()
	old, ranked := declarationOf("jobs", true, amqp.Table{"x-message-ttl": 60000}), declarationOf("jobs", true, amqp.Table{"x-max-priority": 5})
	if err := old(harness.ChannelOf(t, oldWorker)); err != nil {
		t.Fatal(err)
	}
	newWorker := harness.Dial(t, c.URI(3))
	for range 3 {
		if ranked(harness.ChannelOf(t, newWorker)) == nil {
			t.Fatal("the new declaration is admitted before the change")
		}
	}
	harness.HasAll(t, c.Ctl(1, "why", "jobs"), "was refused 3 times", "alter_queue jobs --set x-max-priority=5 --unset x-message-ttl")
	harness.HasAll(t, e.shell("warren doctor || true"), "1 client cannot declare its queue")
	harness.HasAll(t, c.Log(3), "channel closed by the server", "inequivalent arg 'x-message-ttl'", "change the queue with rabbitmqctl alter_queue")

	command, table, _ := strings.Cut(e.take(page, 0), "\n")
	e.shell(strings.TrimPrefix(command, "$ "), table)
	for _, name := range []string{"orders-1", "orders-2"} {
		harness.DeclareQueue(t, c, 1, name)
		harness.PublishBodies(t, c, 1, name, 1, 80, 10)
	}
	harness.OnChannel(t, c.URI(1), declarationOf("events", false, nil))
	e.shell(e.take(page, 1), "Altered the queue", "Altered 2 of 2 queues")
	harness.OnChannel(t, c.URI(3), ranked)
	harness.OnChannel(t, c.URI(1), old)
	e.lists(c, "orders-2\tquorum\t80", "list_queues", "name", "type", "messages")
	if why := c.Ctl(1, "why", "jobs"); !strings.Contains(why, "'old worker'") || strings.Contains(why, "was refused") {
		t.Errorf("why says:\n%s", why)
	}

	// One queue that would lose messages stops the whole pattern.
	c.Ctl(1, "purge_queue", "orders-1")
	refused := c.Tool("rabbitmqctl", 1, "alter_queue", "--pattern", "^orders", "--set", "x-max-length=5")
	harness.RefusedWith(t, refused, 65, "would drop up to 75 messages of queue 'orders-")
	if arguments := c.Ctl(1, "list_queues", "arguments"); strings.Contains(arguments, "x-max-length") {
		t.Errorf("a queue was altered:\n%s", arguments)
	}

	// The former declarations outlive a restart of all nodes, as does a message in the queue that has become durable.
	harness.PublishBodies(t, c, 2, "events", 1, 3, 10)
	for node := 1; node <= 3; node++ {
		c.Kill(node)
	}
	c.StartNodes(1, 2, 3)
	e.lists(c, "events\t3", "list_queues", "name", "messages")
	harness.AwaitCopiesAt(t, c, 1, "jobs", "it runs again", harness.InSync(2))
	_, ch := harness.DialChannel(t, c, 1)
	if err := old(ch); err != nil {
		t.Fatal(err)
	}

	backups := t.TempDir()
	e.shell("warren backup create " + backups)
	e.shell(e.take(page, 2), "the next declaration is refused for 1 open connection")
	if old(ch) == nil {
		t.Error("the former declaration is admitted after the finish")
	}
	c.Ctl(1, "delete_queue", "jobs")
	e.shell("warren backup restore " + backups + " --queue jobs")
	harness.OnChannel(t, c.URI(2), old)
	harness.OnChannel(t, c.URI(2), ranked)
}

// TestAlterQueueGuards meets the refusals that need more than one queue or a user with few rights.
func TestAlterQueueGuards(t *testing.T) {
	t.Parallel()
	c := cluster.Start(t, 1)
	harness.OnChannel(t, c.URI(1), declarationOf("dead", true, amqp.Table{"x-max-length": 50}))
	letters := amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
	for _, name := range []string{"orders-1", "orders-2"} {
		harness.OnChannel(t, c.URI(1), declarationOf(name, true, letters))
		harness.PublishBodies(t, c, 1, name, 1, 45, 10)
	}
	// The dead letter queue has room for the excess of either queue, but not for that of both.
	harness.HasAll(t, c.Ctl(1, "alter_queue", "orders-1", "--set", "x-max-length=5", "--dry-run"), "This would alter")
	refused := c.Tool("rabbitmqctl", 1, "alter_queue", "--pattern", "^orders", "--set", "x-max-length=5")
	harness.RefusedWith(t, refused, 65, "would drop up to 30 messages of queue 'dead'")
	refused = c.Tool("rabbitmqctl", 1, "alter_queue", "orders-1", "--set", "x-dead-letter-exchange=typo")
	harness.RefusedWith(t, refused, 65, "exchange 'typo' does not exist")

	// With a binding to a fanout exchange, the messages can have any routing key, of which few name a queue.
	harness.OnChannel(t, c.URI(1), func(ch *amqp.Channel) error { return ch.QueueBind("orders-1", "", "amq.fanout", false, nil) })
	refused = c.Tool("rabbitmqctl", 1, "alter_queue", "orders-1", "--unset", "x-dead-letter-routing-key")
	harness.RefusedWith(t, refused, 65, "has no route for some or all")

	// A pattern may shorten the sources before it has raised the limit of their dead letter queue.
	c.Ctl(1, "alter_queue", "dead", "--set", "x-max-length=5")
	refused = c.Tool("rabbitmqctl", 1, "alter_queue", "--pattern", ".", "--set", "x-max-length=40")
	harness.RefusedWith(t, refused, 65, "would drop up to 5 messages of queue 'dead'")

	worker, err := amqp.DialConfig(c.URI(1), amqp.Config{Properties: amqp.Table{"connection_name": "payroll"}})
	if err != nil {
		t.Fatal(err)
	}
	defer worker.Close()
	if err := declarationOf("orders-2", true, letters)(harness.ChannelOf(t, worker)); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		if declarationOf("orders-2", true, nil)(harness.ChannelOf(t, worker)) == nil {
			t.Fatal("another declaration is admitted")
		}
	}
	c.Ctl(1, "alter_queue", "orders-2", "--set", "x-max-priority=5")
	c.Ctl(1, "protect_queue", "orders-1")
	for _, tag := range []string{"administrator", "management"} {
		c.Ctl(1, "set_user_tags", "guest", tag)
		for _, r := range [][3]string{
			{"GET", "queues/%2F/orders-2/ring"}, {"GET", "findings"}, {"POST", "queues/%2F/orders-2/alter", `{"finish":true,"dry_run":true}`},
		} {
			if status, body := harness.HTTPAPI(t, c, 1, r[0], r[1], r[2]); status != 200 || strings.Contains(body, "payroll") != (tag == "administrator") {
				t.Errorf("%s %s with the tag %s: %d %s", r[0], r[1], tag, status, body)
			}
		}
	}
	status, body := harness.HTTPAPI(t, c, 1, "POST", "queues/%2F/orders-1/alter", `{"set":{"x-max-length":0},"allow_overflow":true}`)
	if status != 400 || !strings.Contains(body, "protected from deletion") {
		t.Errorf("altering a protected queue answers %d %s", status, body)
	}
}
