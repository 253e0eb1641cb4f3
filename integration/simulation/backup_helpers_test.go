package simulation

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/ctl/backup/archive"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/config"
	"warren/dataplane/link"
)

// tool is warren backup on the clients' machine. before, if not nil, runs before each of its requests.
type tool struct {
	node   *Node
	dir    string
	before func(request string, args any)
}

type toolConnection struct {
	*admin.Client
	before func(request string, args any)
}

func (c toolConnection) Call(ctx context.Context, request string, args any, row func(any) error) error {
	if c.before != nil {
		c.before(request, args)
	}
	return c.Client.Call(ctx, request, args, row)
}

func (b tool) dial(ctx context.Context, node, address string) (backup.Connection, error) {
	return b.from(b.node.c.client)(ctx, node, address)
}

// from has the tool run on a machine.
func (b tool) from(p *process) backup.Dial {
	return func(ctx context.Context, node, address string) (backup.Connection, error) {
		if node == "" {
			address = b.node.Machine.Name + ":25672"
		}
		conn, err := outsider{p}.Dial(ctx, address, link.ProtoAdmin)
		if err != nil {
			return nil, err
		}
		return toolConnection{admin.NewClient(conn), b.before}, nil
	}
}

func (b tool) tryCreate(ctx context.Context, o backup.CreateOptions) (*backup.CreateResult, error) {
	dir, err := archive.OpenForWriting(b.dir, true)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	if o.Dial == nil {
		o.Dial = b.dial
	}
	return backup.Create(ctx, dir, o)
}

// create makes a backup that must be complete.
func (b tool) create() *backup.CreateResult {
	t := b.node.c.t
	t.Helper()
	created, err := b.tryCreate(context.Background(), backup.CreateOptions{})
	must(t, err)
	if !created.Complete() {
		t.Fatalf("the backup lacks %v", created.Missing)
	}
	return created
}

func (b tool) tryRestore(ctx context.Context, o backup.RestoreOptions) (*backup.RestoreResult, error) {
	dir, err := archive.Open(b.dir)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	o.Dial = b.dial
	return backup.Restore(ctx, dir, o)
}

// restore makes a restore that must succeed wholly.
func (b tool) restore(o backup.RestoreOptions) *backup.RestoreResult {
	t := b.node.c.t
	t.Helper()
	restored, err := b.tryRestore(context.Background(), o)
	must(t, err)
	if problems := slices.Concat(restored.Losses, restored.Failures); len(problems) > 0 {
		t.Fatalf("the restore reports %q", problems)
	}
	return restored
}

// serving starts a cluster with roomy disks in the test's bubble.
func serving(t *testing.T, seed uint64, nodes int, settings ...func(*config.Config)) *Cluster {
	c := New(t, Options{
		Seed: seed, Nodes: nodes, Path: Path{Latency: 200 * time.Microsecond, Jitter: 200 * time.Microsecond}, Disk: Speed{Sync: time.Millisecond},
		DiskSize: 128 << 20, Configure: func(c *config.Config) {
			c.DiskFree = config.Limit{Absolute: 4 << 20}
			for _, set := range settings {
				set(c)
			}
		},
	})
	for _, n := range c.Nodes {
		n.Start()
	}
	for _, n := range c.Nodes {
		must(t, n.Connect().Close())
	}
	return c
}

// overwrite damages a file in place, and gives it its old time of modification again.
func overwrite(t testing.TB, path string, at int64) {
	t.Helper()
	before, err := os.Stat(path)
	must(t, err)
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	must(t, err)
	_, err = file.WriteAt([]byte("rot"), at)
	must(t, errors.Join(err, file.Close(), os.Chtimes(path, time.Time{}, before.ModTime())))
}

func declareQueue(t testing.TB, ch *rabbit.Channel, name string, args rabbit.Table) {
	t.Helper()
	_, err := ch.QueueDeclare(name, true, false, false, false, args)
	must(t, err)
}

func lettersTo(queue string) rabbit.Table {
	return rabbit.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue}
}

// publishSized publishes the numbers from…to-1, padded to a size, and waits for all their confirms at once.
func publishSized(t testing.TB, ch *rabbit.Channel, queue string, from, to, size int) {
	t.Helper()
	var confirms []*rabbit.DeferredConfirmation
	for i := from; i < to; i++ {
		body := fmt.Append(make([]byte, 0, size), i, " ")
		d, err := ch.PublishWithDeferredConfirm("", queue, false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: body[:size]})
		must(t, err)
		confirms = append(confirms, d)
	}
	if slices.ContainsFunc(confirms, func(d *rabbit.DeferredConfirmation) bool { return !d.Wait() }) {
		t.Fatalf("a message to %s was nacked", queue)
	}
}

// takeAll empties a queue.
func (n *Node) takeAll(queue string) (all []rabbit.Delivery) {
	n.c.t.Helper()
	conn := n.Connect()
	defer conn.Close()
	ch, err := conn.Channel()
	must(n.c.t, err)
	for {
		d, ok, err := ch.Get(queue, true)
		must(n.c.t, err)
		if !ok {
			return all
		}
		all = append(all, d)
	}
}

// holdsNumbers empties a queue, which must have had the numbers of the ranges from, to, from, to… in their order.
func (n *Node) holdsNumbers(queue string, ranges ...int) {
	n.c.t.Helper()
	var got, want []int
	for _, d := range n.takeAll(queue) {
		var i int
		_, err := fmt.Sscan(string(d.Body[:min(len(d.Body), 10)]), &i)
		must(n.c.t, err)
		got = append(got, i)
	}
	for r := range slices.Chunk(ranges, 2) {
		for i := r[0]; i < r[1]; i++ {
			want = append(want, i)
		}
	}
	if !slices.Equal(got, want) {
		n.c.t.Fatalf("queue %s has %d messages %v, want the ranges %v", queue, len(got), got, ranges)
	}
}

// nowInSync checks at once that every queue runs with so many synchronised mirrors.
func (n *Node) nowInSync(mirrors int) {
	n.c.t.Helper()
	_, queues, err := n.view()
	must(n.c.t, err)
	if i := slices.IndexFunc(queues, func(q info.Queue) bool { return len(q.InSync) != mirrors }); i >= 0 {
		n.c.t.Fatalf("want %d synchronised mirrors: %v", mirrors, lacking(&queues[i]))
	}
}
