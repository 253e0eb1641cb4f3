package shovel

import (
	"context"
	"math"
	"net"
	"syscall"
	"testing"
	"time"

	"warren/dataplane/broker/bridge"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/message/amqp10wire"
)

const (
	toFar   = `"src-uri":"amqp://old@","src-queue":"q","dest-uri":"amqp://far?sasl=none","dest-address":"a"`
	fromFar = `"dest-uri":"amqp://","dest-queue":"q","src-uri":"amqp://far?sasl=none","src-address":"a"`
)

// meet starts a shovel, and plays its other broker up to the attach, which edit may change. Like Qpid Proton, it answers
// with the settle mode mixed.
func (s *site) meet(settings string, edit ...func(*amqp10wire.Attach)) *bt.Frames {
	near, far := net.Pipe()
	s.network = func(context.Context, string, string) (nc net.Conn, _ error) {
		nc, near = near, nil
		if nc == nil {
			return nil, syscall.ECONNREFUSED
		}
		return nc, nil
	}
	s.start(settings)
	f := bt.Speak(s.t, far)
	f.Say(&amqp10wire.Open{MaxFrameSize: 512}, &amqp10wire.Begin{RemoteChannel: amqp10wire.Some[uint16](0), IncomingWindow: 100})
	a := bt.Hear[*amqp10wire.Attach](f)
	a.Receiver, a.SendMode = !a.Receiver, amqp10wire.SendMixed
	for _, e := range edit {
		e(a)
	}
	f.Say(a)
	return f
}

func hearTransfers(f *bt.Frames, n int) {
	for range n {
		bt.Hear[*amqp10wire.Transfer](f)
	}
	bt.HearNo[*amqp10wire.Transfer](f)
}

func TestDestinationSetsThePace(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		f, bare := s.meet(toFar), &amqp10wire.Flow{IncomingWindow: 100, Handle: amqp10wire.Some[uint32](0)}
		f.Say(bare)
		hearTransfers(f, 0)
		narrow := bt.Credit(0, 3)
		narrow.IncomingWindow = 1
		f.Say(narrow)
		hearTransfers(f, 1)
		f.Say(bare)
		hearTransfers(f, 2)
		f.Say(bt.Outcome(amqp10wire.KindAccepted, 1, 1<<30))
		s.old.Holds("q", "abcde")
		f.Say(bt.Outcome(amqp10wire.KindAccepted, math.MaxUint32, 0))
		s.old.Holds("q", "de")
		bt.Pass(31 * time.Second)
		s.is(bridge.Blocked, "granted no credit")
		drain := bt.Credit(3, 10)
		drain.Drain = true
		f.Say(drain)
		if got := bt.Hear[*amqp10wire.Flow](f); got.DeliveryCount.Value != 13 || got.LinkCredit.Value != 0 {
			t.Errorf("the drain is answered with %+v", got)
		}
		second := bt.Outcome(amqp10wire.KindAccepted, 3, 4)
		second.Settled = false
		f.Say(second)
		if !bt.Hear[*amqp10wire.Disposition](f).Settled {
			t.Error("the shovel does not settle")
		}
		s.old.Holds("q", "")
		s.is(bridge.Running, "")
	})
}

func TestDestinationsReasonIsShown(t *testing.T) {
	for want, outcome := range map[string]amqp10wire.Outcome{
		"refused it: amqp:not-allowed: quota": {State: amqp10wire.KindRejected, Error: amqp10wire.Errorf(amqp10wire.NotAllowed, "quota")},
		"its queue is full":                   {State: amqp10wire.KindRejected},
		"the outcome is modified":             {State: amqp10wire.KindModified},
		"without an outcome":                  {},
	} {
		withSite(t, func(t *testing.T, s *site) {
			f := s.meet(toFar)
			f.Say(bt.Credit(0, 1))
			hearTransfers(f, 1)
			f.Say(&amqp10wire.Disposition{Receiver: true, Settled: true, Outcome: outcome})
			s.old.Holds("q", "abcde")
			s.is(bridge.Blocked, want)
		})
	}
}

func TestSourcesNumbersWrap(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		const first = math.MaxUint32 - 1
		f := s.meet(fromFar, func(a *amqp10wire.Attach) { a.InitialDeliveryCount = first })
		bt.Hear[*amqp10wire.Flow](f)
		s.here.Queues.Hold(s.here.ID("q"))
		open := map[uint32]bool{}
		for i, body := range "abcd" {
			open[first+uint32(i)] = true
			f.Transfer(bt.Delivery(first+uint32(i)), amqp10wire.Header{Durable: true}.Section(), bt.Data(string(body)))
		}
		bt.HearNo[*amqp10wire.Disposition](f)
		for s.here.Queues.Release(s.here.ID("q")); len(open) > 0; {
			d := bt.Hear[*amqp10wire.Disposition](f)
			for id := uint64(d.First); id <= uint64(d.Last); id++ {
				delete(open, uint32(id))
			}
		}
		if got := bt.Hear[*amqp10wire.Flow](f); got.DeliveryCount.Value != 2 || got.LinkCredit.Value != 1000 {
			t.Errorf("the next credit is %+v", got)
		}
		s.here.Holds("q", "abcd")
	})
}

func TestSourceGetsUnusedCreditAgain(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		f := s.meet(fromFar + `,"src-prefetch-count":1`)
		for count, use := range []func(){
			func() {
				f.Transfer(amqp10wire.Transfer{DeliveryID: amqp10wire.Some[uint32](0), Aborted: true}, bt.Data("x"))
			},
			func() { f.Say(bt.Credit(2, 0)) },
			func() {
				f.Transfer(amqp10wire.Transfer{DeliveryID: amqp10wire.Some[uint32](1), Settled: true}, bt.Data("a"))
			},
		} {
			if got := bt.Hear[*amqp10wire.Flow](f); int(got.DeliveryCount.Value) != count || got.LinkCredit.Value != 1 {
				t.Fatalf("flow %d is %+v", count, got)
			}
			use()
		}
		bt.HearNo[*amqp10wire.Disposition](f)
		s.here.Holds("q", "a")
	})
}

func TestSourceThatCannotBeUsed(t *testing.T) {
	for want, edit := range map[string]func(*amqp10wire.Attach){
		"set the ack-mode on-publish": func(a *amqp10wire.Attach) { a.SendMode = amqp10wire.SendSettled },
		"wrong direction":             func(a *amqp10wire.Attach) { a.Receiver = true },
		"attach the link":             func(a *amqp10wire.Attach) { a.Source = nil },
		"has sent nothing for 1 min":  func(*amqp10wire.Attach) {},
	} {
		withSite(t, func(t *testing.T, s *site) {
			s.meet(fromFar+`,"reconnect-delay":0`, edit)
			bt.Pass(70 * time.Second)
			s.is(bridge.Terminated, want)
		})
	}
}

func TestSourceMayExceedItsCredit(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		f := s.meet(fromFar + `,"src-prefetch-count":1`)
		bt.Hear[*amqp10wire.Flow](f)
		s.here.Queues.Hold(s.here.ID("q"))
		for i, body := range "abc" {
			f.Transfer(bt.Delivery(uint32(i)), amqp10wire.Header{Durable: true}.Section(), bt.Data(string(body)))
		}
		bt.Settle()
		s.here.Queues.Release(s.here.ID("q"))
		if got := bt.Hear[*amqp10wire.Flow](f); got.DeliveryCount.Value != 3 || got.LinkCredit.Value > 1 {
			t.Errorf("the next credit is %+v", got)
		}
		s.here.Holds("q", "abc")
		s.is(bridge.Running, "")
	})
}
