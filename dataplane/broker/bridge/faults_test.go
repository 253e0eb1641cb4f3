package bridge

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/broker/brokertest"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

const alphabet = "abcdefghijklmnopqrstuvwxyz"

// history is a job that moves the alphabet through an exchange to a queue with room for three messages, while things go wrong.
type history struct {
	from, to *bt.Broker
	jobs     *Runner
	window   int
	arrived  string
}

func (h *history) attempt(ctx context.Context, p *Progress) error {
	var ends []*Connection
	for _, b := range []*bt.Broker{h.from, h.to} {
		c, err := Dialer{Local: bt.Local(b)}.Dial(ctx, parameter.URI{IsLocal: true}, "/", "")
		if err != nil {
			return err
		}
		defer c.Close()
		ends = append(ends, c)
	}
	f := Flow{
		Queue: "q", Open: ends[1].Channel, Window: h.window, Count: -1, OnMoved: p.Moved, OnRefused: p.Refused,
		Address: func(d *amqpclient.Delivery) OutgoingMessage {
			d.Exchange = "x"
			return OutgoingMessage{Content: d.Content, Mandatory: true}
		},
	}
	var err error
	if f.Source, err = ends[0].Channel(); err != nil {
		return err
	}
	return f.Run(ctx)
}

// take makes room at the destination.
func (h *history) take(most int) {
	for range min(most, h.to.Queues.Len(h.to.ID("q"))) {
		h.arrived += string(h.to.Get("q").Body)
	}
}

// refuse has the destination make some trouble for a while, without closing the connection.
func (h *history) refuse(random *rand.Rand) {
	switch random.IntN(3) {
	case 0:
		h.to.Meta.Must(&state.DeleteExchange{Vhost: "/", Name: "x"})
	case 1:
		h.to.Do(func(ch *rabbit.Channel) error { return ch.QueueUnbind("q", "#", "x", nil) })
	}
	h.take(random.IntN(4))
	bt.Pass(time.Duration(random.Int64N(int64(2 * lastRetry))))
	h.to.Bind("q", "x", "#")
}

// interrupt ends the attempt, perhaps while confirms are owed.
func (h *history) interrupt(random *rand.Rand) {
	h.take(random.IntN(4))
	h.to.Queues.Hold(h.to.ID("q"))
	defer h.to.Queues.Release(h.to.ID("q"))
	bt.Pass(time.Duration(random.Int64N(int64(lastRetry))))
	[]func(){h.from.Disconnect, h.to.Disconnect, func() { h.jobs.Restart(Key{}) }}[random.IntN(3)]()
	bt.Pass(time.Duration(random.Int64N(int64(2 * finishTimeout))))
}

// play returns what has arrived in the end. The source drops what it gets back more often than the job is interrupted.
func play(t *testing.T, seed uint64, window, interruptions int) string {
	h := &history{from: bt.New(t, "from"), to: bt.New(t, "to"), jobs: NewRunner(slog.New(slog.DiscardHandler)), window: window}
	defer h.jobs.Close()
	h.from.Declare("q", bt.Limited(interruptions))
	h.from.Publish("", "q", alphabet)
	h.to.Declare("q", bt.Full(3))
	h.to.Bind("q", "x", "#")
	h.jobs.Set([]Job{{Retry: time.Second, Run: h.attempt}})
	bt.Settle()
	random := rand.New(rand.NewPCG(seed, 0))
	for i := range 12 {
		h.refuse(random)
		if i < interruptions {
			h.interrupt(random)
		}
	}
	for range 2 * len(alphabet) {
		bt.Pass(lastRetry)
		h.take(3)
	}
	h.from.Holds("q", "")
	return h.arrived
}

// Refusals of all kinds cost the source nothing. With a window of one, each message arrives once and in order.
func TestRandomRefusals(t *testing.T) {
	for seed := range uint64(4) {
		brokertest.Run(t, func(t *testing.T) {
			if got := play(t, seed, 1, 0); got != alphabet {
				t.Errorf("seed %d: %s arrived", seed, got)
			}
		})
	}
}

// An interruption loses nothing, and brings a window twice at most.
func TestRandomInterruptions(t *testing.T) {
	const window, interruptions = 4, 3
	for seed := range uint64(8) {
		brokertest.Run(t, func(t *testing.T) {
			got := play(t, seed, window, interruptions)
			if strings.Trim(alphabet, got) != "" || len(got) > len(alphabet)+window*interruptions {
				t.Errorf("seed %d: %s arrived", seed, got)
			}
		})
	}
}
