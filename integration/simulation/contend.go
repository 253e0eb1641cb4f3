package simulation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/cluster/membership"
	"warren/dataplane/link"
)

// subject is a kind of object that operators contend for.
type subject struct {
	name  string
	verbs []Verb // the first takes the object away
	ask   func(*Node, Change) Outcome
}

var subjects = []subject{
	{"policy", []Verb{Clear, Clear, Set}, askPolicy},
	{"queue", []Verb{Remove, Declare, Declare}, askQueue},
	{"member", []Verb{Remove, Find, Set}, askMember},
}

// changesPerRound is how many changes an object gets. Each request without an answer doubles the orders to be tried.
const changesPerRound = 16

// contended is the object of a round.
func (s *clients) contended(round int) (subject, string) {
	of := subjects[(s.c.o.Seed/3+uint64(round))%uint64(len(subjects))]
	return of, fmt.Sprint(of.name, "-", round)
}

// contend changes objects through any node, as another operator does at the same time. The last change of a round takes its object away.
func (s *clients) contend(rng *rand.Rand) {
	for round := 0; sleep(s.ctx, upTo(rng, time.Second)) == nil && s.pace.rest(s.ctx, rng) == nil; {
		of, name := s.contended(round)
		c := Change{Name: name, Verb: oneOf(rng, of.verbs...), Value: rng.IntN(2), From: time.Since(s.h.began)}
		if now := len(s.h.Changes()) / changesPerRound; now > round {
			c.Verb, round = of.verbs[0], now
		}
		c.Outcome = of.ask(oneOf(rng, s.c.Nodes...), c)
		if c.Outcome != unsent {
			c.To = time.Since(s.h.began)
			s.h.change(c)
		}
	}
}

// tidy takes away what contend has left.
func (s *clients) tidy() {
	for round := range len(s.h.Changes())/changesPerRound + 1 {
		of, name := s.contended(round)
		s.c.Eventually(time.Minute, name+" is taken away", func() bool {
			got := of.ask(s.c.Nodes[0], Change{Name: name, Verb: of.verbs[0]})
			return got == Done || got == Absent
		})
	}
}

// outcome gives a node an operator's command.
func outcome[A any](n *Node, action admin.Action[A], args A) Outcome {
	failed := unsent
	switch err := n.Ask(func(ctx context.Context, to admin.Node) error {
		failed = Unknown
		return action.Do(ctx, to, args)
	}); {
	case err == nil:
		return Done
	case admin.CodeOf(err) == admin.CodeNotFound:
		return Absent
	}
	return failed
}

func askPolicy(n *Node, c Change) Outcome {
	if c.Verb == Set {
		return outcome(n, admin.SetPolicy, info.Policy{VHost: "/", Name: c.Name, Pattern: "^$", ApplyTo: "queues", Definition: `{"max-length":1}`})
	}
	return outcome(n, admin.ClearPolicy, admin.ObjectName{VHost: "/", Name: c.Name})
}

func askQueue(n *Node, c Change) Outcome {
	conn, err := n.Dial()
	if err != nil {
		return unsent
	}
	defer func() { _ = conn.CloseDeadline(time.Now().Add(2 * time.Second)) }()
	ch, err := conn.Channel()
	if err != nil {
		return unsent
	}
	if c.Verb == Declare {
		_, err = ch.QueueDeclare(c.Name, true, false, false, false, rabbit.Table{"x-max-length": c.Value})
	} else {
		_, err = ch.QueueDelete(c.Name, false, false, false)
	}
	var refused *rabbit.Error
	switch {
	case err == nil:
		return Done
	case errors.As(err, &refused) && strings.Contains(refused.Reason, "inequivalent"):
		return Differs
	}
	return Unknown
}

// askMember asks what join_cluster and forget_cluster_node ask, for a node that is never started.
func askMember(n *Node, c Change) Outcome {
	name, at := c.Name+"@client", n.Machine.Name+":25672"
	var err error
	known := true
	switch c.Verb {
	case Set:
		_, err = membership.Enter(context.Background(), outsider{n.c.client}, at, name, c.Name+":25672")
	case Find:
		known, err = membership.AskIsMember(context.Background(), outsider{n.c.client}, at, name)
	default:
		return outcome(n, admin.ForgetNode, admin.Removal{Force: true, Name: name})
	}
	switch {
	case err != nil:
		return Unknown
	case !known:
		return Absent
	}
	return Done
}

// outsider is a process that has the cluster's cookie, and is no member.
type outsider struct{ p *process }

// Dial implements membership.Dialer.
func (o outsider) Dial(ctx context.Context, addr string, proto link.Proto) (net.Conn, error) {
	return link.Dialer(o.p.Dial).Authenticated(ctx, addr, proto, []byte(cookie), nil)
}
