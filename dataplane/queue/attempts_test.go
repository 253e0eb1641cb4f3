package queue_test

import (
	"fmt"
	"slices"
	"testing"

	"warren/dataplane/message"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
)

type inBody struct{}

func (inBody) Mark(m message.Message, n int) message.Message {
	m.Body = fmt.Appendf(nil, "%s-%d", m.Body, n)
	return m
}

// A message that comes back too often becomes a dead letter, or goes where there are none; each delivery says how often it came back.
func TestDeliveryLimit(t *testing.T) {
	for _, letters := range []bool{true, false} {
		r := newRig(t, queue.Options{Attempts: inBody{}})
		r.set(queue.Settings{DeadLetter: letters, DeliveryLimit: limit(2)})
		r.pub("b", 1, "m", "n")
		for i := range 3 {
			r.get("c", 1)
			r.requeue("c", 1, fmt.Sprint("m-", i))
		}
		r.stable()
		r.get("c", 1)
		want := []string{"b1 confirmed 1-2", "c1 m-0", "c1 m-1 again", "c1 m-2 again", "c1 n-0"}
		if letters {
			want = append(want, "letter m 6")
		} else {
			r.wantHeld("n")
		}
		r.want(want...)
	}
}

// A worker holds the messages m and n, and its channel is closed. With the limit 0, a return that counts drops the message.
func TestOrderlyStopOfAWorkerSparesWhatItHasPrefetched(t *testing.T) {
	for name, c := range map[string]struct {
		cancels, finishesLater bool
		left                   string
	}{
		"a crash":                        {false, true, ""},
		"an exception that cancels":      {true, false, "n"},
		"a stop that leaves tasks ahead": {true, true, "m n"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, queue.Options{Attempts: inBody{}})
			r.set(queue.Settings{DeliveryLimit: limit(0), CountDeliveries: true})
			r.consume("c", 1, origin.Consume{Tag: "worker"})
			r.pub("b", 1, "m", "n")
			if c.finishesLater {
				r.pub("b", 1, "o")
				r.ack("c", 1, "o-0")
			}
			if c.cancels {
				r.called(r.atts["c"].Cancel(ch(1), "worker"))
			}
			r.atts["c"].CloseChannel(ch(1))
			r.stable()
			r.wantHeld(c.left)
		})
	}
}

// A channel that closes gives its messages back once and in order, also if the master delivers after each thing that it hears of that.
func TestClosingCountsOnce(t *testing.T) {
	r := newRig(t, queue.Options{Attempts: inBody{}, SingleActive: true})
	r.pub("b", 1, "m", "n")
	r.stable()
	r.consume("b", 2, origin.Consume{Tag: "first", Prefetch: 1})
	r.consume("c", 1, origin.Consume{Tag: "next ", Prefetch: 1})
	r.seen = nil
	r.atts["b"].CloseChannel(ch(2))
	for _, o := range slices.Clone(r.atts["b"].Outputs()) {
		r.must(r.proc.Handle(nid("b"), o.Message))
		r.run()
	}
	r.want("c1 next m-1 again")
}

// What a shovel or a mover gives back has lost no attempt, also under the next master. A client's delivery still counts.
func TestCarryingIsNoAttempt(t *testing.T) {
	const carrier = 1 | protocol.ResendMark
	r := newRig(t, queue.Options{Attempts: inBody{}})
	r.set(queue.Settings{DeliveryLimit: limit(0), CountDeliveries: true})
	r.pub("b", 1, "m")
	r.stable()
	r.seen = nil
	for _, failover := range []bool{false, true} {
		r.get("c", carrier)
		if failover {
			counts := r.b.Counts
			r.failover("b", len(r.b.log), false)
			r.b.Counts = counts
		}
		r.atts["c"].CloseChannel(ch(carrier))
		r.run()
		r.wantHeld("m")
	}
	r.seen = nil
	r.get("c", 1)
	r.want("c1 m-0 again")
	r.requeue("c", 1, "m-0")
	r.wantHeld("")
}

// A delivery that is on its way when its channel closes reaches no client.
func TestDeliveryToAClosedChannelIsNoAttempt(t *testing.T) {
	r := newRig(t, queue.Options{Attempts: inBody{}})
	r.set(queue.Settings{DeliveryLimit: limit(0), CountDeliveries: true})
	r.pub("b", 1, "m")
	r.stable()
	_, err := r.atts["b"].Consume(ch(2), origin.Consume{Tag: "gone", Prefetch: 1})
	r.must(err)
	for _, o := range slices.Clone(r.atts["b"].Outputs()) {
		r.must(r.proc.Handle(nid("b"), o.Message))
	}
	underWay, _, err := r.proc.Flush(true, held)
	r.must(err)
	r.atts["b"].CloseChannel(ch(2))
	for _, o := range underWay {
		if o.Kind == queue.ToNode {
			r.atts[o.Node.Name].Handle(nid(r.master), o.Message)
		}
	}
	r.run()
	r.seen = nil
	r.get("c", 1)
	r.want("c1 m-0 again")
}

func (inBody) Annotate(properties, note []byte) []byte { return slices.Concat(properties, note) }
