package simulation

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"
)

// leastRate is 5 Mbit/s.
const leastRate = 625_000

// condition is a harmless state of network or disks, which has ended when last returns.
type condition struct {
	name string
	last func(s *stage, rng *rand.Rand)
}

var (
	networkConditions = []condition{{"a rate limit", (*stage).limitRates}, {"1 % of loss", (*stage).loseAFew}}
	diskConditions    = []condition{{"slow disks", (*stage).slowDisks}, {"a stall of all disks", (*stage).stallDisks}}
)

func (c *Cluster) oneOrAll(rng *rand.Rand) []*Node {
	return oneOf(rng, c.Nodes, []*Node{oneOf(rng, c.Nodes...)})
}

// limitRates has a publisher send faster than the limit lets it.
func (s *stage) limitRates(rng *rand.Rand) {
	limited, rate, incoming := s.c.oneOrAll(rng), leastRate*(1+rng.Float64()*rng.Float64()), rng.IntN(3) == 0
	for _, n := range limited {
		defer n.limitRate(rate, incoming)()
	}
	body := make([]byte, oneOf(rng, 20_000, 200_000, 1_000_000))
	through := oneOf(rng, limited...)
	if incoming {
		through = through.other(rng)
	}
	s.mustBeServed(through, func(ch *rabbit.Channel) error {
		q, err := ch.QueueDeclare(backlogPrefix+"flooded", true, false, false, false, rabbit.Table{"x-max-length": 1})
		for end := time.Now().Add(6*time.Second + upTo(rng, 6*time.Second)); err == nil && time.Now().Before(end); {
			due := time.After(time.Second * 2 / 3) // without a limited mirror, nothing else would slow the publisher
			err = publishConfirmed(ch, q.Name, body, 1_000_000/len(body))
			<-due
		}
		if err == nil {
			_, err = ch.QueueDelete(q.Name, false, false, false)
		}
		return err
	})
}

func (s *stage) loseAFew(rng *rand.Rand) {
	for _, n := range s.c.oneOrAll(rng) {
		defer s.c.paths(n.touches, func(p *Path, on bool) { p.Loss = map[bool]float64{true: 0.01}[on] })()
	}
	time.Sleep(5*time.Second + upTo(rng, 20*time.Second))
}

func (s *stage) slowDisks(rng *rand.Rand) {
	for _, n := range s.c.oneOrAll(rng) {
		n.disk.setSpeed(Speed{Sync: 50*time.Millisecond + upTo(rng, time.Second/2)})
		defer n.disk.setSpeed(s.c.o.Disk)
	}
	time.Sleep(5*time.Second + upTo(rng, 15*time.Second))
}

// stallDisks has all disks hang for up to a minute. The stalls begin and end within 3 s of each other.
func (s *stage) stallDisks(rng *rand.Rand) {
	const apart = 3 * time.Second
	span := 2*apart + upTo(rng, oneOf(rng, 10*time.Second, time.Minute-3*apart))
	var stalls sync.WaitGroup
	for _, n := range slices.Concat(s.c.Nodes, s.c.witnesses) {
		begin, end := oneOf(rng, 0, apart, upTo(rng, apart)), span+oneOf(rng, 0, apart, upTo(rng, apart))
		stalls.Go(func() {
			time.Sleep(begin)
			defer n.disk.hang()()
			time.Sleep(end - begin)
		})
	}
	stalls.Wait()
}

func publishConfirmed(ch *rabbit.Channel, queue string, body []byte, count int) error {
	var confirms []*rabbit.DeferredConfirmation
	for range count {
		d, err := ch.PublishWithDeferredConfirm("", queue, false, false, rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: body})
		if err != nil {
			return err
		}
		confirms = append(confirms, d)
	}
	if slices.ContainsFunc(confirms, func(d *rabbit.DeferredConfirmation) bool { return !d.Wait() }) {
		return errors.New("a message is not confirmed")
	}
	return nil
}

// mustBeServed runs a client that may wait, and that must meet no error.
func (s *stage) mustBeServed(n *Node, use func(*rabbit.Channel) error) {
	conn, err := n.Dial()
	if err != nil {
		s.h.complain("%s has refused a client: %v", n.Name(), err)
		return
	}
	defer conn.Close()
	ch, err := conn.Channel()
	if err == nil {
		err = cmp.Or(ch.Confirm(false), use(ch))
	}
	if err != nil {
		s.h.complain("a client of %s has failed: %v", n.Name(), err)
	}
}

// keepExclusiveQueue holds a message in an exclusive queue until ctx ends, and changes its bindings meanwhile.
func keepExclusiveQueue(ctx context.Context, ch *rabbit.Channel, rng *rand.Rand) error {
	q, err := ch.QueueDeclare("", false, false, true, false, nil)
	if err == nil {
		err = publishConfirmed(ch, q.Name, nil, 1)
	}
	for err == nil && sleep(ctx, upTo(rng, 8*time.Second)) == nil {
		err = cmp.Or(ch.QueueBind(q.Name, q.Name, "amq.direct", false, nil), ch.QueueUnbind(q.Name, q.Name, "amq.direct", nil))
	}
	if err != nil {
		return err
	}
	if _, kept, err := ch.Get(q.Name, true); !kept {
		return cmp.Or(err, errors.New("its exclusive queue has lost its message"))
	}
	return nil
}

// demandRestraint has one condition of the network come and one of the disks, together or in turn.
func (s *stage) demandRestraint(rng *rand.Rand) {
	s.awaitAllNodes()
	ctx, cancel := context.WithCancel(context.Background())
	var residents, conditions sync.WaitGroup
	for _, n := range s.c.Nodes {
		own := fork(rng)
		residents.Go(func() {
			s.mustBeServed(n, func(ch *rabbit.Channel) error { return keepExclusiveQueue(ctx, ch, own) })
		})
	}
	s.approach(Strike{})
	for _, k := range []condition{oneOf(rng, networkConditions...), oneOf(rng, diskConditions...)} {
		own := fork(rng)
		conditions.Go(func() {
			time.Sleep(upTo(own, 12*time.Second))
			s.c.Note(k.name + " begins")
			k.last(s, own)
			s.c.Note(k.name + " ends")
		})
	}
	conditions.Wait()
	s.serving("after the conditions", s.t.publishers())
	cancel()
	s.finish(&residents)
	for _, line := range s.c.overreactions() {
		s.h.complain("the cluster has overreacted: %s", line)
	}
}

// overreactions are the lines in which a node pauses, declares another down, or closes a client.
func (c *Cluster) overreactions() (lines []string) {
	for line := range strings.Lines(c.log.text()) {
		has := func(text string) bool { return strings.Contains(line, text) }
		if slices.ContainsFunc([]string{"node paused", "declaring nodes down", "incarnation ended", "CONNECTION_FORCED", "INTERNAL_ERROR"}, has) {
			lines = append(lines, line)
		}
	}
	return lines
}
