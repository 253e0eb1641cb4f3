package simulation

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/ctl/backup"
	"warren/ctl/backup/archive"
	"warren/dataplane/base/info"
	"warren/dataplane/message"
	snap "warren/dataplane/mirror/snapshot"
)

// Where messages enter. They leave only from backlog, through a consumer.
const (
	toBacklog = "backlog"
	toRetry   = "work"  // is rejected to wait, expires there and comes back, for ever
	toShovel  = "left"  // is shovelled to right, expires there and comes back, for ever
	toExpiry  = "brief" // expires to dead
	toDelay   = "later" // an exchange; is due in due
	toWorkers = "todo"  // a worker passes it to doing, and another back, for ever
)

var backupQueues = []string{toBacklog, toRetry, "wait", toShovel, "right", toExpiry, "dead", "due", toWorkers, "doing"}

// ledger is what the clients know of each message, by its number.
type ledger struct {
	mu        sync.Mutex
	entered   []string
	confirmed map[int]time.Time
	consumed  map[int]time.Time // before it was acknowledged
}

func (l *ledger) enter(to string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entered = append(l.entered, to)
	return len(l.entered) - 1
}

func (l *ledger) note(times map[int]time.Time, message int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, again := times[message]; !again {
		times[message] = time.Now()
	}
}

// promised are the messages that a backup between two times must have.
func (l *ledger) promised(began, ended time.Time) map[int]bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := map[int]bool{}
	for m, at := range l.confirmed {
		if gone, consumed := l.consumed[m]; at.Before(began) && (!consumed || gone.After(ended)) {
			all[m] = true
		}
	}
	return all
}

func declareMoves(t *testing.T, c *Cluster, policy string, quorum bool) {
	must(t, setPolicy(c.Nodes[0], policy))
	expiring := func(queue string) rabbit.Table {
		args := lettersTo(queue)
		args["x-message-ttl"] = 150
		return args
	}
	args := map[string]rabbit.Table{toRetry: lettersTo("wait"), "wait": expiring(toRetry), "right": expiring(toShovel), toExpiry: lettersTo("dead")}
	if quorum {
		args[toRetry]["x-queue-type"], args["dead"] = "quorum", rabbit.Table{"x-queue-type": "quorum"}
	}
	for i, name := range backupQueues {
		declareQueue(t, c.Nodes[i%len(c.Nodes)].channel(), name, args[name])
	}
	ch := c.Nodes[0].channel()
	must(t, ch.ExchangeDeclare(toDelay, "x-delayed-message", true, false, false, false, rabbit.Table{"x-delayed-type": "fanout"}))
	must(t, ch.QueueBind("due", "", toDelay, false, nil))
	must(t, order(c.Nodes[0], admin.SetParameter, admin.ParameterChange{
		VHost: "/", Component: "shovel", Name: "loop", Value: `{"src-uri":"amqp://","src-queue":"left","dest-uri":"amqp://","dest-queue":"right"}`,
	}))
}

// keepWorking runs a client on one connection after the other until ctx ends.
func keepWorking(ctx context.Context, c *Cluster, rng *rand.Rand, work func(*rabbit.Channel) error) {
	for ; ctx.Err() == nil; time.Sleep(200 * time.Millisecond) {
		conn, err := oneOf(rng, c.Nodes...).Dial()
		if err != nil {
			continue
		}
		if ch, err := conn.Channel(); err == nil {
			_ = work(ch) // a fault has ended the connection
		}
		_ = conn.CloseDeadline(time.Now().Add(time.Second))
	}
}

func (l *ledger) publisher(ctx context.Context, rng *rand.Rand) func(*rabbit.Channel) error {
	circling := 0
	return func(ch *rabbit.Channel) error {
		err := ch.Confirm(false)
		for ; err == nil && ctx.Err() == nil; time.Sleep(upTo(rng, 100*time.Millisecond)) {
			exchange, to := "", oneOf(rng, toBacklog, toBacklog, toExpiry, toDelay)
			circling++
			if circling <= 12 {
				to = []string{toRetry, toShovel}[circling%2]
			}
			number := l.enter(to)
			m := rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: fmt.Append(nil, number)}
			switch to {
			case toExpiry:
				m.Expiration = "1000"
			case toDelay:
				exchange, m.Headers = to, rabbit.Table{"x-delay": 1 + rng.Int64N(3000)}
			}
			var d *rabbit.DeferredConfirmation
			if d, err = ch.PublishWithDeferredConfirm(exchange, to, false, false, m); err == nil && d.Wait() {
				l.note(l.confirmed, number)
			}
		}
		return err
	}
}

func consumer(ctx context.Context, queue string, handle func(rabbit.Delivery) error) func(*rabbit.Channel) error {
	return func(ch *rabbit.Channel) error {
		if err := ch.Qos(2, 0, false); err != nil {
			return err
		}
		in, err := ch.ConsumeWithContext(ctx, queue, "", false, false, false, false, nil)
		if err != nil {
			return err
		}
		for d := range in {
			if err := handle(d); err != nil {
				return err
			}
		}
		return nil
	}
}

// under runs do while a fault comes and goes.
func under(c *Cluster, rng *rand.Rand, within time.Duration, do func()) {
	var running sync.WaitGroup
	running.Go(do)
	time.Sleep(upTo(rng, within))
	harmless := slices.DeleteFunc(slices.Clone(Faults), func(f Fault) bool { return f.Traits&(Destructive|Planned) != 0 })
	f, n := oneOf(rng, harmless...), oneOf(rng, c.Nodes...)
	if len(c.Nodes) < 3 {
		f = oneOf(rng, Faults[:4]...) // the others need other nodes
	}
	c.Note(f.Name + ": " + n.Name())
	mend := f.Do(n, rng)
	time.Sleep(upTo(rng, oneOf(rng, time.Second/10, 6*time.Second)))
	c.Note("mend " + f.Name)
	mend()
	for _, n := range c.Nodes {
		n.ensure()
	}
	running.Wait()
}

// hesitant delays each request of a tool, so that the queues are seen at different times.
func hesitant(rng *rand.Rand) func(string, any) {
	var mu sync.Mutex
	return func(request string, _ any) {
		mu.Lock()
		delay := upTo(rng, oneOf(rng, time.Millisecond, 50*time.Millisecond))
		if request == string(admin.BackupSurvey) || request == string(admin.BackupMark) {
			delay = upTo(rng, 400*time.Millisecond)
		}
		mu.Unlock()
		time.Sleep(delay)
	}
}

func playBackups(t *testing.T, seed uint64) {
	rng := rand.New(rand.NewPCG(seed, 2))
	c, dir := serving(t, seed, []int{5, 3, 3}[seed%3]), t.TempDir()
	declareMoves(t, c, oneOf(rng, mirrored, fewer), seed%2 == 1)
	l := &ledger{confirmed: map[int]time.Time{}, consumed: map[int]time.Time{}}
	l.publishJobs(t, c.Nodes[0], oneOf(rng, 10, 4000))
	line := c.outpost("backups", Path{Latency: upTo(rng, 25*time.Millisecond), Bandwidth: []float64{50e3, 0, 500e3}[seed%3]})
	ctx, stop := context.WithCancel(context.Background())
	var clients sync.WaitGroup
	end := sync.OnceFunc(func() { stop(); c.close(); clients.Wait() })
	defer end()
	for _, work := range []func(*rabbit.Channel) error{
		l.publisher(ctx, fork(rng)),
		jobWorker(ctx, toWorkers, "doing"), jobWorker(ctx, "doing", toWorkers),
		consumer(ctx, toRetry, func(d rabbit.Delivery) error {
			time.Sleep(50 * time.Millisecond)
			return d.Reject(false)
		}),
		consumer(ctx, toBacklog, func(d rabbit.Delivery) error {
			time.Sleep(250 * time.Millisecond)
			number, _ := numberIn(d.Body)
			l.note(l.consumed, number)
			return d.Ack(false)
		}),
	} {
		own := fork(rng)
		clients.Go(func() { keepWorking(ctx, c, own, work) })
	}
	time.Sleep(1500 * time.Millisecond)
	promised := map[string]map[int]bool{} // by backup
	for attempts := 0; len(promised) < 2; attempts++ {
		if attempts == 20 {
			t.Fatal("no backup is complete")
		}
		b, began := tool{oneOf(rng, c.Nodes...), dir, hesitant(fork(rng))}, time.Now()
		under(c, rng, time.Second, func() {
			created, err := b.tryCreate(context.Background(), backup.CreateOptions{Dial: b.from(line)})
			c.Note(fmt.Sprintf("backup: %v", err))
			if err == nil && created.Complete() {
				promised[created.ID] = l.promised(began, time.Now())
			}
		})
		time.Sleep(upTo(rng, 2*time.Second))
	}
	end()
	for id, messages := range promised {
		l.checkFiles(t, dir, id, maps.Clone(messages))
	}
	id := oneOf(rng, slices.Sorted(maps.Keys(promised))...)
	l.check(t, restoreUnderFaults(t, rng, dir, id, oneOf(rng, 1, 2, 4)), promised[id])
}

// restoreUnderFaults restores into a new cluster, and runs the restore again until it has finished.
func restoreUnderFaults(t *testing.T, rng *rand.Rand, dir, id string, nodes int) *Cluster {
	c := serving(t, rng.Uint64(), nodes)
	b, finished := tool{c.Nodes[0], dir, hesitant(fork(rng))}, false
	attempt := func() {
		r, err := b.tryRestore(context.Background(), backup.RestoreOptions{Selection: backup.Selection{ID: id}})
		c.Note(fmt.Sprintf("restore: %+v, %v", r, err))
		if err == nil && len(r.Losses) > 0 {
			t.Errorf("the restore reports %q", r.Losses)
		}
		finished = err == nil && len(r.Failures) == 0
	}
	under(c, rng, 2*time.Second, attempt)
	c.Eventually(mending, "the restore finishes", func() bool {
		if !finished {
			attempt()
		}
		return finished
	})
	return c
}

// checkFiles looks for the promised messages in a backup itself.
func (l *ledger) checkFiles(t *testing.T, path, id string, promised map[int]bool) {
	in := numbersInBackup(t, path, id)
	maps.DeleteFunc(promised, func(m int, _ bool) bool { return in[m] })
	l.lost(t, promised, "backup "+id)
}

func numbersInBackup(t *testing.T, path, id string) map[int]bool {
	in := map[int]bool{}
	dir, err := archive.Open(path)
	must(t, err)
	defer dir.Close()
	b, _, err := dir.Load(id)
	must(t, err)
	for _, q := range b.Queues {
		for _, block := range q.Blocks {
			data, err := dir.Read(block, nil)
			must(t, err)
			must(t, snap.Decode(data, block.Positions, func(_ uint64, m message.Message) {
				number, _ := numberIn(m.Body)
				in[number] = true
			}))
		}
	}
	return in
}

func (l *ledger) lost(t *testing.T, messages map[int]bool, where string) {
	for _, m := range slices.Sorted(maps.Keys(messages)) {
		t.Errorf("message %d, published to %s and confirmed before the backup, is not in %s", m, l.entered[m], where)
	}
}

// check empties the restored cluster. Only messages that move may come twice, and the backlog keeps its order.
func (l *ledger) check(t *testing.T, c *Cluster, promised map[int]bool) {
	if len(promised) < 10 {
		t.Fatalf("only %d messages were promised", len(promised))
	}
	c.await(mending, "all queues run", func() error {

		queues, err := c.agreed()
		if i := slices.IndexFunc(queues, func(q info.Queue) bool { return q.State == "down" }); i >= 0 {
			return lacking(&queues[i])
		}
		return err
	})
	time.Sleep(5 * time.Second) // failovers end, and what is delayed is due
	last := -1
	for began := time.Now(); len(promised) > 0 && time.Since(began) < 30*time.Second; time.Sleep(time.Second / 3) {
		for _, queue := range backupQueues {
			for _, d := range c.Nodes[0].takeAll(queue) {
				number, err := numberIn(d.Body)
				delete(promised, number)
				if err != nil || number >= len(l.entered) {
					t.Fatalf("nobody has published %q", d.Body)
				}
				if _, sure := l.confirmed[number]; sure && queue == toBacklog { // one without a confirm may arrive after later ones
					if number <= last {
						t.Errorf("message %d comes after %d", number, last)
					}
					last = number
				}
			}
		}
	}
	l.lost(t, promised, "the restored cluster")
}
