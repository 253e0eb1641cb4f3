package simulation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

const (
	// livenessSpan is for how long the faults outside the majority last. Nothing may wait for their end.
	livenessSpan = 45 * time.Second
	// servedWithin is the promise for the nodes of a sound majority, and hangLimit that for the clients of all others.
	servedWithin = 10 * time.Second
	hangLimit    = 20 * time.Second
)

// linkFault is what happens to the link between two nodes until ctx ends.
type linkFault struct {
	name string
	do   func(ctx context.Context, set func(change func(p *Path, forward bool)), rng *rand.Rand)
}

func lasting(name string, change func(p *Path, forward bool, degree float64)) linkFault {
	return linkFault{name, func(_ context.Context, set func(func(*Path, bool)), rng *rand.Rand) {
		degree := rng.Float64()
		set(func(p *Path, forward bool) { change(p, forward, degree) })
	}}
}

var linkFaults = []linkFault{
	lasting("cut", func(p *Path, _ bool, _ float64) { p.Cut = true }),
	lasting("refused", func(p *Path, _ bool, _ float64) { p.Refuse = true }),
	lasting("one-way", func(p *Path, forward bool, degree float64) { p.Cut = forward == (degree < 0.5) }),
	lasting("lossy", func(p *Path, _ bool, degree float64) { p.Loss = 0.02 + degree/3 }),
	lasting("narrow", func(p *Path, _ bool, degree float64) { p.Bandwidth = 1e5 + 4e5*degree }),
	lasting("dropping full packets", func(p *Path, _ bool, _ float64) { p.SmallOnly = true }),
	{"flapping", func(ctx context.Context, set func(func(*Path, bool)), rng *rand.Rand) {
		longest := oneOf(rng, time.Second, 3*time.Second, 8*time.Second)
		for cut := true; ctx.Err() == nil; cut = !cut {
			set(func(p *Path, _ bool) { p.Cut = cut })
			_ = sleep(ctx, upTo(rng, longest))
		}
	}},
}

// breakOutside chooses a majority, and breaks links that do not lie within it. Either all links of an outsider have the
// same fault, as behind a bad port, or each has its own or none.
func (c *Cluster) breakOutside(rng *rand.Rand) (mend func()) {
	all := slices.Concat(c.Nodes, c.witnesses)
	rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	ctx, cancel := context.WithCancel(context.Background())
	var faults sync.WaitGroup
	var mends []func()
	for i := len(all)/2 + 1; i < len(all); i++ {
		alike, fault, seed := rng.IntN(3) == 0, oneOf(rng, linkFaults...), rng.Uint64()
		for j, other := range all[:i] {
			if !alike {
				fault, seed = oneOf(rng, linkFaults...), rng.Uint64()
				if j > 0 && rng.IntN(2) == 0 {
					continue
				}
			}
			a, b, do, own := all[i].Machine.Name, other.Machine.Name, fault.do, seeded(seed)
			c.Note(fmt.Sprintf("the link between %s and %s is %s from now on", a, b, fault.name))
			set := func(change func(*Path, bool)) {
				c.net.set(a, b, func(p *Path) { change(p, true) })
				c.net.set(b, a, func(p *Path) { change(p, false) })
			}
			faults.Go(func() { do(ctx, set, own) })
			mends = append(mends, func() { set(func(p *Path, _ bool) { *p = c.o.Path }) })
		}
	}
	return func() {
		cancel()
		faults.Wait()
		for _, mend := range mends {
			mend()
		}
	}
}

// steadyClient publishes to one queue and gets from it, always through the same node.
type steadyClient struct {
	node  *Node
	queue string
	body  []byte

	served           time.Time
	standstill, hang time.Duration // the longest
}

func (k *steadyClient) run(ctx context.Context) {
	for k.served = time.Now(); ctx.Err() == nil; _ = sleep(ctx, time.Second/2) {
		if conn, err := k.node.Dial(); err == nil {
			k.use(ctx, conn)
		}
	}
	k.standstill = max(k.standstill, time.Since(k.served))
}

func (k *steadyClient) use(ctx context.Context, conn *rabbit.Connection) {
	end := func() { _ = conn.CloseDeadline(time.Now()) }
	defer end()
	defer context.AfterFunc(ctx, end)()
	ch, err := conn.Channel()
	if err != nil || ch.Confirm(false) != nil {
		return
	}
	publish := func() error {
		d, err := ch.PublishWithDeferredConfirm("", k.queue, false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: k.body})
		if err == nil && !d.Wait() {
			return errors.New("it is refused")
		}
		return err
	}
	get := func() error {
		_, _, err := ch.Get(k.queue, true)
		return err
	}
	for i := 0; sleep(ctx, time.Second/2) == nil; i++ {
		began, err := time.Now(), []func() error{publish, get}[i%2]()
		k.hang = max(k.hang, time.Since(began))
		if err != nil {
			return
		}
		k.standstill, k.served = max(k.standstill, time.Since(k.served)), time.Now()
	}
}

// lenient allows the promotion of unsynchronised mirrors, as the defaults do. Faults of the network alone must not lead to one.
const lenient = `{"ha-mode":"all","ha-sync-mode":"automatic"}`

// steadyQueues declares queues with masters on different nodes, and copies on all.
func (s *stage) steadyQueues(rng *rand.Rand) (names []string) {
	must(s.c.t, setPolicy(s.c.Nodes[0], lenient))
	for _, i := range rng.Perm(len(s.c.Nodes))[:min(3, len(s.c.Nodes))] {
		q, args := Queue{Name: fmt.Sprint(backlogPrefix, "at ", s.c.Nodes[i].Machine.Name)}, rabbit.Table{}
		if len(s.c.witnesses) == 0 && rng.IntN(2) == 0 {
			q.Members = len(s.c.Nodes)
		}
		q.addArguments(args)
		s.c.Nodes[i].withChannel(func(ch *rabbit.Channel) error {
			_, err := ch.QueueDeclare(q.Name, true, false, false, false, args)
			return err
		})
		names = append(names, q.Name)
	}
	return names
}

func (n *Node) withChannel(use func(*rabbit.Channel) error) {
	conn := n.Connect()
	defer conn.Close()
	ch, err := conn.Channel()
	must(n.c.t, err)
	must(n.c.t, use(ch))
}

// awaitAllNodes also waits for a node on probation, without which five nodes can be whole.
func (s *stage) awaitAllNodes() {
	for _, n := range s.c.Nodes {
		s.c.await(mending, n.Name()+" serves clients", func() error {
			conn, err := n.Dial()
			if err == nil {
				err = conn.Close()
			}
			return err
		})
	}
	s.awaitWhole()
}

// demandLiveness makes faults permanent outside one majority. Some majority must serve all queues, and no client may hang.
func (s *stage) demandLiveness(rng *rand.Rand) {
	s.awaitAllNodes()
	queues := s.steadyQueues(rng)
	s.awaitWhole()
	before := s.c.witness.lossyPromotions()
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	var all []*steadyClient
	for _, n := range s.c.Nodes {
		for _, q := range queues {
			k := &steadyClient{node: n, queue: q, body: make([]byte, oneOf(rng, 0, 2*mtu))}
			all = append(all, k)
			running.Go(func() { k.run(ctx) })
		}
	}
	s.approach(Strike{})
	mend := s.c.breakOutside(rng)
	time.Sleep(livenessSpan)
	cancel()
	running.Wait()
	s.judgeLiveness(all)
	s.c.Note("all links are mended")
	mend()
	s.serving("after the faults", s.t.publishers())
	s.awaitAllNodes()
	for _, q := range s.c.witness.lossyPromotions()[len(before):] {
		s.h.complain("%q has continued from an unsynchronised mirror, although only the network was faulty", q)
	}
	for _, q := range queues {
		s.c.Nodes[0].withChannel(func(ch *rabbit.Channel) error {
			_, err := ch.QueueDelete(q, false, false, false)
			return err
		})
	}
}

func (s *stage) judgeLiveness(all []*steadyClient) {
	stood := map[string]string{}
	for _, k := range all {
		if k.hang > hangLimit {
			s.h.complain("a client of %s was neither served by %q nor closed for %v", k.node.Name(), k.queue, k.hang)
		}
		if k.standstill > servedWithin {
			stood[k.node.Name()] = fmt.Sprintf("%q for %v", k.queue, k.standstill)
		}
	}
	if 2*len(stood) > len(s.c.Nodes)+len(s.c.witnesses) {
		s.h.complain("no majority has served; queues stood still: %v", stood)
	}
}
