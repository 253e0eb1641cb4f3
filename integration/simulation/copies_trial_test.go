package simulation

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/metadata/state"
)

// A trial takes a new queue through one crash of its master and the return of that master's node. No disk loses anything, and the
// clients' node keeps running, so a trial knows exactly what its clients must get. This file has the steps that all trials share.

// trial is a trial while it is played. It begins and ends with all nodes running.
type trial struct {
	trialPlan
	c     *Cluster
	rng   *rand.Rand
	queue string
	// old is the node of the first master, mirror is a node that gets a mirror, and clients is the node to which the clients connect.
	old, mirror, clients *Node
	conn                 *rabbit.Connection
	published            int
}

// trialPlan has the choices that all trials have.
type trialPlan struct {
	allNodes     bool // every node gets a mirror, and not just one
	synchronised bool // the mirrors are filled before the crash, so that nothing has to return
	powerFailure bool // the old master's machine loses its power; otherwise its process is killed
	interlude    interlude
}

// interlude is what happens to the new master before the old one returns.
type interlude string

const (
	masterStays    interlude = "stays"
	masterMoves    interlude = "moves"
	masterRestarts interlude = "restarts"
	masterIsKilled interlude = "is killed"
)

// newTrial connects to the clients' node. nodes are the old master's, the mirror's and the clients'.
func (c *Cluster) newTrial(queue string, rng *rand.Rand, plan trialPlan, nodes ...*Node) *trial {
	c.Note(fmt.Sprintf("%s has its master on %s, a mirror on %s and clients on %s: %+v",
		queue, nodes[0].Name(), nodes[1].Name(), nodes[2].Name(), plan))
	c.witness.follow(queue)
	return &trial{trialPlan: plan, c: c, rng: rng, queue: queue, old: nodes[0], mirror: nodes[1], clients: nodes[2], conn: nodes[2].Connect()}
}

// channel is in confirm mode. It replaces a connection that an interlude has ended.
func (r *trial) channel() *rabbit.Channel {
	if r.conn.IsClosed() {
		r.conn = r.clients.Connect()
	}
	ch, err := r.conn.Channel()
	must(r.c.t, err)
	must(r.c.t, ch.Confirm(false))
	return ch
}

func (r *trial) declare(args rabbit.Table) {
	conn := r.old.Connect()
	defer conn.Close()
	ch, err := conn.Channel()
	must(r.c.t, err)
	declareQueue(r.c.t, ch, r.queue, args)
	r.c.Eventually(time.Minute, r.queue+" has its master on "+r.old.Name(), func() bool { return r.master() == r.old })
}

// declareLetters declares a queue for dead letters that loses nothing in a trial, and returns its name.
func (r *trial) declareLetters() string {
	letters := r.queue + "-letters"
	insist(r.clients, admin.SetPolicy, policyOf(letters, mirrored))
	declareQueue(r.c.t, r.channel(), letters, nil)
	return letters
}

// name returns the name of the message with a number. Its body begins with that name.
func (r *trial) name(number int) string { return fmt.Sprintf("%s/%d;", r.queue, number) }

// send publishes the next message, without waiting for its confirm.
func (r *trial) send(ch *rabbit.Channel, size int) *rabbit.DeferredConfirmation {
	name := r.name(r.published)
	r.published++
	body := name + strings.Repeat(".", max(0, size-len(name)))
	d, err := ch.PublishWithDeferredConfirm("", r.queue, false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: []byte(body)})
	must(r.c.t, err)
	return d
}

// publish sends messages that must all be confirmed.
func (r *trial) publish(count, size int) {
	ch := r.channel()
	var confirms []*rabbit.DeferredConfirmation
	for range count {
		confirms = append(confirms, r.send(ch, size))
	}
	if slices.ContainsFunc(confirms, func(d *rabbit.DeferredConfirmation) bool { return !d.Wait() }) {
		r.c.t.Fatalf("%s refuses a message", r.queue)
	}
}

// mirrors is how many mirrors the plan asks for.
func (r *trial) mirrors() int {
	if r.allNodes {
		return len(r.c.Nodes) - 1
	}
	return 1
}

// addMirrors sets the policy, and waits until the mirrors follow the master.
func (r *trial) addMirrors() {
	definition := fmt.Sprintf(`{"ha-mode":"nodes","ha-params":[%q,%q]}`, r.old.Name(), r.mirror.Name())
	if r.allNodes {
		definition = plainAll
	}
	insist(r.clients, admin.SetPolicy, policyOf(r.queue, definition))
	r.clients.sees(r.queue, "has its mirrors", func(q info.Queue) bool { return len(q.Mirrors) == r.mirrors() })
	time.Sleep(2 * time.Second) // for their baselines
	if r.synchronised {
		insist(r.clients, admin.SyncQueue, admin.ObjectName{VHost: "/", Name: r.queue})
		r.awaitSynchronised()
	}
}

func (r *trial) awaitSynchronised() {
	r.c.await(5*mending, "every mirror is synchronised", func() error {
		if q := r.c.figures(r.queue); len(q.InSync) < r.mirrors() {
			return lacking(&q)
		}
		return nil
	})
}

// master returns the node of the queue's master, or nil while the queue is down.
func (r *trial) master() *Node { return r.c.masterNode(r.queue) }

// crash ends the old master's node.
func (r *trial) crash() {
	r.c.Note("crash of " + r.old.Name())
	if r.powerFailure {
		r.old.PowerOff()
	} else {
		r.old.Kill()
	}
}

// awaitSuccessor waits until another master serves.
func (r *trial) awaitSuccessor() {
	r.c.Eventually(mending, r.queue+" has a new master", func() bool {
		n := r.master()
		return n != nil && n != r.old && n.runs() && r.c.figures(r.queue).Known
	})
}

// playInterlude moves or restarts the new master. It never ends the clients' node. If the clients must stay connected, it also leaves out
// a restart that would cost their node its majority.
func (r *trial) playInterlude(staysConnected bool) {
	master := r.master()
	if master == nil {
		master = r.mirror // it has withdrawn
	}
	switch {
	case r.interlude == masterMoves:
		time.Sleep(2 * time.Second) // the other mirrors become synchronised with the new master
		if inSync := r.c.figures(r.queue).InSync; len(inSync) > 0 {
			if order(r.clients, admin.TransferQueue, admin.QueueOnNode{VHost: "/", Name: r.queue, Node: oneOf(r.rng, inSync...).Node}) == nil {
				r.c.situations.reach(moveBeforeReturn)
			}
		}
	case r.interlude == masterStays, master == r.clients, staysConnected && len(r.c.Nodes) < 5:
	default:
		r.c.Note(fmt.Sprintf("%s %s", master.Name(), r.interlude))
		if r.interlude == masterIsKilled {
			master.Kill()
		} else {
			_ = master.Stop() // without a majority it has to give up
		}
		time.Sleep(upTo(r.rng, 3*time.Second))
		master.startIfDown()
		r.c.situations.reach(restartBeforeReturn)
		time.Sleep(15 * time.Second)
	}
}

// awaitReturn starts the old master's node, and waits until that node has given all that it had.
func (r *trial) awaitReturn() {
	r.c.awaitNodes()
	r.c.awaitRefills(r.queue)
	r.c.expectNoLoss(r.queue)
	time.Sleep(5 * time.Second) // quarantined messages are given back
}

// takeAll empties a queue, and returns its messages.
func (r *trial) takeAll(queue string) (taken []rabbit.Delivery) {
	for ch := r.channel(); ; {
		d, ok, err := ch.Get(queue, true)
		must(r.c.t, err)
		if !ok {
			return taken
		}
		taken = append(taken, d)
	}
}

// expectTimes complains about a broken rule unless each published message is as often among the deliveries as allowed.
func (r *trial) expectTimes(rule string, deliveries []rabbit.Delivery, allowed func(number int) (least, most int)) {
	times := map[string]int{}
	for _, d := range deliveries {
		times[nameIn(d.Body)]++
	}
	var wrong []string
	for number := range r.published {
		if least, most := allowed(number); times[r.name(number)] < least || times[r.name(number)] > most {
			wrong = append(wrong, fmt.Sprintf("%s %d times instead of %d", r.name(number), times[r.name(number)], most))
		}
	}
	if len(wrong) > 0 {
		r.c.t.Errorf("%s\n%d of %d messages, such as %s", rule, len(wrong), r.published, strings.Join(wrong[:min(len(wrong), 3)], ", "))
	}
}

func exactlyOnce(int) (least, most int) { return 1, 1 }

// holdingWorker is a consumer without a prefetch limit. It holds the first delivery of each message, and acknowledges any further one.
type holdingWorker struct {
	ch   *rabbit.Channel
	held []rabbit.Delivery // by the number of the message

	mu         sync.Mutex
	deliveries []rabbit.Delivery
}

// holdBacklog starts a worker, and returns when the worker holds all published messages. The worker ends with its channel.
func (r *trial) holdBacklog() *holdingWorker { return r.startWorker(r.published) }

// startWorker starts a worker that holds so many deliveries.
func (r *trial) startWorker(holds int) *holdingWorker {
	w := &holdingWorker{ch: r.channel()}
	deliveries, err := w.ch.Consume(r.queue, "", false, false, false, false, nil)
	must(r.c.t, err)
	for range holds {
		w.held = append(w.held, <-deliveries)
	}
	w.deliveries = slices.Clone(w.held)
	r.c.all.Go(func() {
		for d := range deliveries {
			w.mu.Lock()
			w.deliveries = append(w.deliveries, d)
			w.mu.Unlock()
			_ = d.Ack(false) // if the channel has closed, the message stays in the queue, where the trial finds it
		}
	})
	return w
}

// end closes the worker's channel, which must still be open, and returns all deliveries.
func (w *holdingWorker) end(r *trial) []rabbit.Delivery {
	if w.ch.IsClosed() {
		r.c.t.Fatalf("a worker has lost its channel, although its node has kept running")
	}
	must(r.c.t, w.ch.Close())
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.deliveries)
}

// masterNode returns the node of a queue's master, or nil while the queue is down.
func (c *Cluster) masterNode(queue string) *Node {
	q, _ := c.witness.record(queue)
	if i := slices.IndexFunc(c.Nodes, func(n *Node) bool { return n.Name() == masterOf(q) }); i >= 0 {
		return c.Nodes[i]
	}
	return nil
}

// figures describes a queue. The result is zero if the queue has no master that answers.
func (c *Cluster) figures(queue string) info.Queue {
	if n := c.masterNode(queue); n != nil && n.runs() {
		return (&damaged{}).queue(n, queue)
	}
	return info.Queue{}
}

// expect is await for a rule after whose breach the history can go on.
func (c *Cluster) expect(limit time.Duration, broken string, lacks func() error) {
	err := lacks()
	for began := time.Now(); err != nil && time.Since(began) < limit; err = lacks() {
		time.Sleep(min(50*time.Millisecond+time.Since(began)/4, 2*time.Second))
	}
	if err != nil {
		c.t.Errorf("%s\n%v", broken, err)
	}
}

// expectNoHolder checks that all holders of a queue are released.
func (c *Cluster) expectNoHolder(queue string) {
	c.expect(mending, "a holder that has nothing left to give is not released", func() error {
		if q, _ := c.witness.record(queue); len(holdersOf(q)) > 0 {
			return fmt.Errorf("%s has the holders %v", queue, holdersOf(q))
		}
		return nil
	})
}

// expectNoLoss checks that a queue whose nodes are all back with sound disks has no holder, and reports no loss.
func (c *Cluster) expectNoLoss(queue string) {
	c.expectNoHolder(queue)
	c.expect(mending, "a queue reports a loss, although all nodes are back with sound disks", func() error {
		switch q := c.figures(queue); {
		case !q.Known:
			return errors.New(queue + " has no figures")
		case q.Lost > 0 || q.LostMore:
			return fmt.Errorf("%s counts %d lost messages (unknown: %t)", queue, q.Lost, q.LostMore)
		}
		return nil
	})
	c.situations.reach(lossesChecked)
}

// holdersOf returns the nodes whose copies may hold messages that the queue lacks.
func holdersOf(q *state.Queue) (nodes []string) {
	for _, m := range q.Members {
		if m.Holder {
			nodes = append(nodes, m.Node)
		}
	}
	return nodes
}
