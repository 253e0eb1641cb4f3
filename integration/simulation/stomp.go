package simulation

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/door/stomp/stomptest"
)

const stompPort = 61613

// spoken are the routes and queues with clients of STOMP. The exchange both leads to one consumer of each protocol.
var spoken = Topology{
	Routes: []Route{
		{Name: "stomp", Exchange: "both", Queues: []string{"frames", "methods"}, STOMP: true},
		{Name: "stomp transactions", Key: "voted frames", Queues: []string{"voted frames"}, Transactions: true, STOMP: true},
	},
	Queues: []Queue{{Name: "frames", STOMP: true}, {Name: "methods"}, {Name: "voted frames", Members: 3, STOMP: true}},
}

// watchedConn ends when the broker's heart-beats stay away.
type watchedConn struct {
	net.Conn
	ended func()
}

// Read implements net.Conn.
func (c watchedConn) Read(b []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(15 * time.Second)); err != nil {
		return 0, err
	}
	n, err := c.Conn.Read(b)
	if err != nil {
		_ = c.Close() // a write may wait for the same broker
		c.ended()
	}
	return n, err
}

// dialInTurn runs one connection to a port after the other, each to another node, until ctx ends.
func (s *clients) dialInTurn(ctx context.Context, rng *rand.Rand, port int, use func(life context.Context, nc net.Conn)) {
	for ctx.Err() == nil {
		dialling, cancel := context.WithTimeout(ctx, 5*time.Second)
		nc, err := s.c.client.Dial(dialling, "tcp", fmt.Sprint(oneOf(rng, s.c.Nodes...).Machine.Name, ":", port))
		cancel()
		if err == nil {
			life, end := context.WithCancel(ctx)
			use(life, watchedConn{nc, end})
			end()
			_ = nc.Close() // either side may have done so
		}
		_ = sleep(ctx, time.Duration(100+rng.IntN(400))*time.Millisecond)
	}
}

// speak is dialInTurn for a client of STOMP that has logged in.
func (s *clients) speak(ctx context.Context, rng *rand.Rand, use func(context.Context, *stomptest.Client)) {
	s.dialInTurn(ctx, rng, stompPort, func(life context.Context, nc net.Conn) {
		life, end := context.WithCancel(life)
		c := stomptest.New(nc)
		var beating sync.WaitGroup
		if _, err := c.LogIn(ctx, "heart-beat", "7000,10000"); err == nil {
			beating.Go(func() {
				for sleep(life, 5*time.Second) == nil && c.Beat() == nil {
				}
				_ = nc.SetWriteDeadline(time.Now().Add(2 * time.Second)) // it is closed next anyway
			})
			use(life, c)
		}
		end()
		_ = c.Close() // the broker may have done so
		beating.Wait()
	})
}

// sendFrames is publish for STOMP. Each message's receipt is its number.
func (s *clients) sendFrames(publisher string, r Route, rng *rand.Rand) {
	number, connection := 0, 0
	destination := "/amq/queue/" + r.Key
	if r.Exchange != "" {
		destination = "/exchange/" + r.Exchange
	}
	s.speak(s.ctx, rng, func(ctx context.Context, c *stomptest.Client) {
		connection++
		for err := error(nil); err == nil; {
			var messages []Message
			for range 1 + rng.IntN(5) {
				messages = append(messages, Message{fmt.Sprintf("%s.%d", publisher, connection), number})
				number++
			}
			if r.Transactions {
				err = s.sendTransaction(c, destination, messages, rng.IntN(4) == 0)
			} else {
				err = s.sendWithReceipts(c, destination, messages)
			}
			if err == nil {
				err = s.pace.rest(ctx, rng)
			}
		}
	})
}

func (s *clients) tellSend(c *stomptest.Client, destination string, m Message, headers ...string) error {
	s.h.add(Event{Kind: Published, Message: m})
	return c.Tell("SEND", m.body(), append(headers, "destination", destination, "persistent", "true")...)
}

func (s *clients) sendWithReceipts(c *stomptest.Client, destination string, messages []Message) error {
	waiting := map[string]Message{}
	for _, m := range messages {
		waiting[strconv.Itoa(m.Number)] = m
		if err := s.tellSend(c, destination, m, "receipt", strconv.Itoa(m.Number)); err != nil {
			return err
		}
	}
	for range messages {
		f, err := c.Answer(s.ctx)
		switch {
		case err == nil:
			s.h.add(Event{Kind: Confirmed, Message: waiting[f.Header.Get("receipt-id")]})
		case errors.As(err, new(stomptest.Refusal)) && f.Header.Get("message") == "Message refused":
			s.h.add(Event{Kind: Refused, Message: waiting[f.Header.Get("receipt-id")]})
		default:
			return err
		}
	}
	return nil
}

func (s *clients) sendTransaction(c *stomptest.Client, destination string, messages []Message, abort bool) error {
	err := c.Tell("BEGIN", nil, "transaction", "t")
	for _, m := range messages {
		err = errors.Join(err, s.tellSend(c, destination, m, "transaction", "t"))
	}
	end, became := "COMMIT", Confirmed
	if abort {
		end, became = "ABORT", RolledBack
	}
	if err := errors.Join(err, c.Ask(s.ctx, end, nil, "transaction", "t")); err != nil {
		return err
	}
	for _, m := range messages {
		s.h.add(Event{Kind: became, Message: m})
	}
	return nil
}

// subscribe is consume for STOMP.
func (s *clients) subscribe(q *Queue, rng *rand.Rand) {
	s.speak(s.done, rng, func(ctx context.Context, c *stomptest.Client) {
		session, prefetch := s.h.session(), 1+rng.IntN(mostPrefetch)
		defer func() { s.h.add(Event{Kind: Lost, Session: session}) }()
		if c.Ask(ctx, "SUBSCRIBE", nil, "destination", "/amq/queue/"+q.Name, "id", "1", "ack", "client-individual",
			"prefetch-count", strconv.Itoa(prefetch)) != nil {
			return
		}
		s.work(ctx, q, session, prefetch, rng, sleepFor, func(ctx context.Context) (ds []rabbit.Delivery, open bool) {
			frames, open := gather(ctx, c.Messages, prefetch)
			for _, f := range frames {
				attempts, _ := strconv.ParseInt(f.Header.Get("x-delivery-count"), 10, 64)
				ds = append(ds, rabbit.Delivery{
					Acknowledger: frameSettler{c, f.Header.Get("ack")}, Body: f.Body, Redelivered: f.Header.Get("redelivered") == "true",
					Headers: rabbit.Table{"x-delivery-count": attempts},
				})
			}
			return ds, open
		})
	})
}

// frameSettler settles one MESSAGE as a delivery of AMQP is settled.
type frameSettler struct {
	c  *stomptest.Client
	id string
}

// Ack implements rabbit.Acknowledger.
func (f frameSettler) Ack(uint64, bool) error { return f.c.Tell("ACK", nil, "id", f.id) }

// Nack implements rabbit.Acknowledger.
func (f frameSettler) Nack(tag uint64, _, requeue bool) error { return f.Reject(tag, requeue) }

// Reject implements rabbit.Acknowledger.
func (f frameSettler) Reject(_ uint64, requeue bool) error {
	return f.c.Tell("NACK", nil, "id", f.id, "requeue", strconv.FormatBool(requeue))
}
