package simulation

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	azure "github.com/Azure/go-amqp"
	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/door/amqp10/convert"
)

const amqpPort = 5672

// linked are the routes and queues with clients of AMQP 1.0. Their exchange leads to one consumer of each version.
var linked = Topology{
	Routes: []Route{
		{Name: "amqp10", Exchange: "both", Queues: []string{"version 1.0", "version 0-9-1"}, AMQP10: true},
		{Name: "amqp10 quorum", Key: "voted links", Queues: []string{"voted links"}, AMQP10: true},
		{Name: "amqp10 pushing shovel", Key: "departing", Via: []string{"departing"}, Queues: []string{"departed"},
			Setup: shovelOverLink(`"src-uri":"amqp://","src-queue":"departing"`, "dest", "departed")},
		{Name: "amqp10 pulling shovel", Far: true, Key: "arriving", Via: []string{"arriving"}, Queues: []string{"arrived"},
			Setup: shovelOverLink(`"dest-uri":"amqp://","dest-queue":"arrived"`, "src", "arriving")},
	},
	Queues: []Queue{
		{Name: "version 1.0", AMQP10: true}, {Name: "version 0-9-1"}, {Name: "voted links", Members: 3, AMQP10: true},
		{Name: "departing", Bridged: true}, {Name: "departed", Far: true, Repeats: true},
		{Name: "arriving", Far: true, Bridged: true}, {Name: "arrived", Repeats: true, Room: shovelRoom},
	},
}

// shovelOverLink sets a shovel whose far end, src or dest, speaks AMQP 1.0.
func shovelOverLink(near, end, queue string) func(*Cluster) error {
	far := fmt.Sprintf(`"%s-protocol":"amqp10","%[1]s-uri":%[2]q,"%[1]s-address":"/queues/%[3]s"`, end, farURI, queue)
	return func(c *Cluster) error { return c.setParameter("shovel", "{"+near+","+far+"}") }
}

// beginSessions is speak for AMQP 1.0.
func (s *clients) beginSessions(ctx context.Context, rng *rand.Rand, use func(context.Context, *azure.Session)) {
	s.dialInTurn(ctx, rng, amqpPort, func(life context.Context, nc net.Conn) {
		conn, err := azure.NewConn(life, nc, &azure.ConnOptions{
			ContainerID: "simulation", SASLType: azure.SASLTypePlain("guest", "guest"), IdleTimeout: 20 * time.Second,
			WriteTimeout: 15 * time.Second, MaxFrameSize: oneOf[uint32](rng, 512, 65536),
		})
		if err != nil {
			return
		}
		defer conn.Close()
		if session, err := conn.NewSession(life, nil); err == nil {
			use(life, session)
		}
	})
}

// transfer is publish for AMQP 1.0.
func (s *clients) transfer(publisher string, r Route, rng *rand.Rand) {
	number, connection, target := 0, 0, convert.QueueAddress(r.Key)
	if r.Exchange != "" {
		target = "/exchanges/" + r.Exchange
	}
	s.beginSessions(s.ctx, rng, func(ctx context.Context, session *azure.Session) {
		connection++
		sender, err := session.NewSender(ctx, target, &azure.SenderOptions{Name: publisher})
		for err == nil {
			var messages []Message
			for range 1 + rng.IntN(5) {
				messages = append(messages, Message{fmt.Sprintf("%s.%d", publisher, connection), number})
				number++
			}
			if err = s.transferAll(ctx, sender, messages); err == nil {
				err = s.pace.rest(ctx, rng)
			}
		}
	})
}

func (s *clients) transferAll(ctx context.Context, sender *azure.Sender, messages []Message) error {
	receipts := make([]azure.SendReceipt, len(messages))
	for i, m := range messages {
		s.h.add(Event{Kind: Published, Message: m})
		var err error
		durable := &azure.Message{Header: &azure.MessageHeader{Durable: true}, Data: [][]byte{m.body()}}
		if receipts[i], err = sender.SendWithReceipt(ctx, durable, nil); err != nil {
			return err
		}
	}
	for i, m := range messages {
		state, err := receipts[i].Wait(ctx)
		if err != nil {
			return err
		}
		e := Event{Kind: Refused, Message: m}
		if _, accepted := state.(*azure.StateAccepted); accepted {
			e.Kind = Confirmed
		}
		s.h.add(e)
	}
	return nil
}

// receive is consume for AMQP 1.0. The client renews a credit when it settles a message.
func (s *clients) receive(q *Queue, rng *rand.Rand) {
	s.beginSessions(s.done, rng, func(ctx context.Context, on *azure.Session) {
		session, credit := s.h.session(), 1+rng.IntN(mostPrefetch)
		defer func() { s.h.add(Event{Kind: Lost, Session: session}) }()
		r, err := on.NewReceiver(ctx, convert.QueueAddress(q.Name), &azure.ReceiverOptions{Name: q.Name, Credit: int32(credit)})
		if err != nil {
			return
		}
		var reading sync.WaitGroup
		defer reading.Wait()
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		in := make(chan rabbit.Delivery)
		reading.Go(func() { forward(ctx, r, in) })
		s.work(ctx, q, session, credit, rng, sleepFor, func(ctx context.Context) ([]rabbit.Delivery, bool) {
			return gather(ctx, in, credit)
		})
	})
}

func forward(ctx context.Context, r *azure.Receiver, to chan<- rabbit.Delivery) {
	defer close(to)
	for m, err := r.Receive(ctx, nil); err == nil; m, err = r.Receive(ctx, nil) {
		select {
		case to <- rabbit.Delivery{
			Acknowledger: linkSettler{ctx, r, m}, Body: m.GetData(), Redelivered: !m.Header.FirstAcquirer,
			Headers: rabbit.Table{"x-delivery-count": m.Annotations["x-delivery-count"]},
		}:
		case <-ctx.Done():
			return
		}
	}
}

// linkSettler settles one transfer as a delivery of AMQP 0-9-1 is settled.
type linkSettler struct {
	ctx context.Context
	r   *azure.Receiver
	m   *azure.Message
}

// Ack implements rabbit.Acknowledger.
func (l linkSettler) Ack(uint64, bool) error { return l.r.AcceptMessage(l.ctx, l.m) }

// Nack implements rabbit.Acknowledger.
func (l linkSettler) Nack(tag uint64, _, requeue bool) error { return l.Reject(tag, requeue) }

// Reject implements rabbit.Acknowledger.
func (l linkSettler) Reject(_ uint64, requeue bool) error {
	if requeue {
		return l.r.ReleaseMessage(l.ctx, l.m)
	}
	return l.r.RejectMessage(l.ctx, l.m, nil)
}
