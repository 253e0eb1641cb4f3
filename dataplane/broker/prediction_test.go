package broker

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/deadletter"
	"warren/dataplane/broker/queues/routing"
	"warren/dataplane/exchange"
	"warren/dataplane/exchange/loss"
	"warren/metadata/base/must"
	"warren/metadata/state"
)

func TestPredictedLossesOnRealQueues(t *testing.T) { playTopologies(t, 0, 10) }

// playTopologies checks predictions against a node: every loss was predicted, and every certain one has happened.
func playTopologies(t *testing.T, firstSeed, count uint64) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		var certain, possible, spared int
		for seed := firstSeed; seed < firstSeed+count; seed++ {
			p := &randomTopology{client: n[0].client(), node: n[0], Rand: rand.New(rand.NewPCG(seed, 0)), prefix: fmt.Sprint("s", seed, ".")}
			p.build()
			arrivals := p.chooseArrivals()
			outcome := p.predict(arrivals)
			lost, unexplained := p.play(arrivals)
			for _, l := range outcome.Losses {
				unexplained -= l.Messages
			}
			if unexplained > 0 {
				t.Errorf("seed %d: %d more messages are gone than predicted: %+v\n%s", seed, unexplained, outcome.Losses, strings.Join(p.log, "\n"))
			}
			for _, name := range p.queues {
				var most int64
				isCertain := false
				for _, l := range outcome.Losses {
					if l.Queue.Name == name {
						most, isCertain = most+l.Messages, isCertain || l.Certain
					}
				}
				switch {
				case lost[name].least > most, isCertain && lost[name].most == 0:
					t.Errorf("seed %d: %s has lost %+v messages; predicted: %+v\n%s", seed, name, lost[name], outcome.Losses, strings.Join(p.log, "\n"))
				case isCertain:
					certain++
				case lost[name].least > 0:
					possible++
				case most == 0:
					spared++
				}
			}
			must.Succeed(t, p.conn.Close())
		}
		t.Logf("queues with a certain loss: %d, with a possible one that happened: %d, rightly without any: %d", certain, possible, spared)
		if min(certain, possible, spared) == 0 {
			t.Error("the topologies lack a kind of outcome")
		}
	})
}

// randomTopology is a set of exchanges and queues on a node, whose names have a prefix.
type randomTopology struct {
	*client
	*rand.Rand
	node              *member
	prefix            string
	exchanges, queues []string
	expires, refuses  map[string]bool
	held              map[string]loss.Amount
	nacked            map[string]int64
	confirmed         map[string]bool // by message ID
	log               []string
}

func (p *randomTopology) oneOf(all ...string) string { return all[p.IntN(len(all))] }

func (p *randomTopology) key() string { return p.oneOf("a", "b", "a.b", p.oneOf(p.queues...)) }

func (p *randomTopology) build() {
	p.expires, p.refuses, p.confirmed = map[string]bool{}, map[string]bool{}, map[string]bool{}
	p.held, p.nacked = map[string]loss.Amount{}, map[string]int64{}
	for i := range 5 {
		p.exchanges, p.queues = append(p.exchanges, fmt.Sprint(p.prefix, "x", i)), append(p.queues, fmt.Sprint(p.prefix, "q", i))
	}
	types := map[string]string{}
	for _, name := range p.exchanges {
		types[name] = p.oneOf(exchange.Direct, exchange.Direct, exchange.Fanout, exchange.Topic, exchange.Topic, exchange.Headers, exchange.ConsistentHash,
			exchange.ModulusHash, exchange.Random, exchange.LocalRandom, exchange.Delayed, exchange.History)
		args := rabbit.Table{}
		if types[name] == exchange.Delayed {
			args["x-delayed-type"] = p.oneOf(exchange.Direct, exchange.Topic)
		}
		if p.IntN(4) == 0 {
			args["alternate-exchange"] = p.oneOf(p.exchanges...)
		}
		p.log = append(p.log, fmt.Sprint(name, " ", types[name], args))
		must.Succeed(p.t, p.ExchangeDeclare(name, types[name], true, false, false, false, args))
	}
	for _, name := range p.queues {
		p.buildQueue(name)
	}
	for i := range 10 {
		from, key, args := p.oneOf(p.exchanges...), p.key(), rabbit.Table{}
		needsQueue := i < len(p.exchanges) && types[p.exchanges[i]] == exchange.History // the broker counts the history as a target
		if needsQueue {
			from = p.exchanges[i]
		}
		switch types[from] {
		case exchange.Topic:
			key = p.oneOf(key, "#", "a.*", "*")
		case exchange.ConsistentHash:
			key = "1"
		case exchange.LocalRandom:
			key = ""
		case exchange.Headers:
			args["colour"] = p.oneOf("red", "blue")
		}
		to, bind := p.oneOf(p.queues...), p.QueueBind
		if p.IntN(5) == 0 && !needsQueue && types[from] != exchange.LocalRandom {
			to, bind = p.oneOf(p.exchanges...), p.ExchangeBind
		}
		p.log = append(p.log, fmt.Sprint(from, " -> ", to, " ", key, args))
		must.Succeed(p.t, bind(to, key, from, false, args))
	}
}

// buildQueue declares a queue, and fills it within its limits.
func (p *randomTopology) buildQueue(name string) {
	args, room := rabbit.Table{}, 3
	switch p.IntN(4) {
	case 0, 1:
		room = p.IntN(6)
		args["x-max-length"] = int32(room)
	case 2:
		room = 1 + p.IntN(5)
		args["x-max-length-bytes"] = int32(room * largestBody)
	}
	args["x-overflow"] = p.oneOf("drop-head", "drop-head", "drop-head", "reject-publish", "reject-publish-dlx")
	if p.IntN(4) == 0 {
		args["x-message-ttl"], p.expires[name], room = int32(1000), true, 0
	}
	if p.IntN(5) > 0 {
		args["x-dead-letter-exchange"] = p.oneOf(append([]string{"", "missing"}, p.exchanges...)...)
		if p.IntN(3) > 0 {
			args["x-dead-letter-routing-key"] = p.key()
		}
	}
	_, hasLetters := args["x-dead-letter-exchange"]
	p.refuses[name] = args["x-overflow"] == "reject-publish" || (args["x-overflow"] == "reject-publish-dlx" && !hasLetters)
	p.declare(name, args)
	held := p.IntN(room + 1)
	p.held[name] = loss.Amount{Messages: int64(held), Bytes: int64(held * largestBody)}
	p.log = append(p.log, fmt.Sprint(name, " ", args, " holds ", held))
	p.publishAmount(name, p.held[name])
}

const largestBody = 8

// publishAmount publishes bodies of different sizes.
func (p *randomTopology) publishAmount(queue string, a loss.Amount) {
	for ; a.Messages > 0; a.Messages-- {
		size := min(largestBody, a.Bytes-(a.Messages-1))
		a.Bytes -= size
		id := fmt.Sprint(p.Uint64())
		confirm, err := p.PublishWithDeferredConfirm("", queue, false, false, rabbit.Publishing{
			MessageId: id, Body: make([]byte, size), Headers: rabbit.Table{"colour": p.oneOf("red", "blue")},
		})
		must.Succeed(p.t, err)
		if next(p.t, confirm.Done()); confirm.Acked() {
			p.confirmed[id] = true
		} else {
			p.nacked[queue]++
		}
	}
}

func (p *randomTopology) chooseArrivals() (all []loss.Arrival) {
	for range 1 + p.IntN(3) {
		n := 1 + p.Int64N(8)
		amount := loss.Amount{Messages: n, Bytes: n + p.Int64N(n*(largestBody-1)+1)}
		all = append(all, loss.Arrival{Queue: loss.Name{VHost: "/", Name: p.oneOf(p.queues...)}, Amount: amount})
	}
	p.log = append(p.log, fmt.Sprint("arrivals: ", all))
	return all
}

func (p *randomTopology) predict(arrivals []loss.Arrival) (outcome loss.Outcome) {
	p.node.View(func(s *state.State) {
		t := loss.Topology{Reach: func(to loss.Address) map[string]bool {
			reached := routing.ReachableQueues(s, to)
			for _, name := range p.queues {
				if to.Exchange == "" && !to.HasKey {
					reached[name] = false
				}
			}
			return reached
		}}
		t.Queue = func(name loss.Name) *loss.Queue {
			q, exists := s.Queue(name.VHost, name.Name)
			if !exists || state.IsHistoryQueue(q.Name) {
				return nil
			}
			args, _ := declare.Arguments(q.Arguments)
			facts := deadletter.DescribeQueue(q.Vhost, declare.SettingsOf(q, args))
			facts.Current, facts.Expires = p.held[q.Name], p.expires[q.Name]
			return facts
		}
		outcome = t.Predict(arrivals...)
	})
	return outcome
}

// toll is how many messages a queue has lost. A dead letter that would close a cycle may have reached another queue as well.
type toll struct{ least, most int64 }

// play publishes one arrival after the other, and lets everything expire that does. It returns what the queues have counted as lost, and
// how many confirmed messages are in none of them.
func (p *randomTopology) play(arrivals []loss.Arrival) (tolls map[string]toll, vanished int64) {
	for _, a := range arrivals {
		p.publishAmount(a.Queue.Name, a.Amount)
		time.Sleep(time.Duration(len(p.queues)+1) * time.Second) // on the clock of testing/synctest
	}
	tolls = map[string]toll{}
	for _, name := range p.queues {
		_, err := p.node.Masters.Figures(p.t.Context(), []*state.Queue{p.node.queue(name)}, func(_ *state.Queue, f info.Figures) error {
			d := f.Discarded
			least := int64(d.Expired + d.OverLength - d.DeadLettered + d.NoExchange + d.Unroutable)
			if p.refuses[name] {
				least += int64(d.Refused) - p.nacked[name]
			}
			tolls[name] = toll{least, least + int64(d.Cycle)}
			return nil
		})
		must.Succeed(p.t, err)
		for found := true; found; {
			var d rabbit.Delivery
			d, found, err = p.Get(name, true)
			must.Succeed(p.t, err)
			delete(p.confirmed, d.MessageId)
		}
	}
	return tolls, int64(len(p.confirmed))
}
