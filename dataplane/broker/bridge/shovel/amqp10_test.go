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
	"warren/dataplane/message/amqp10/wire"
)

const (
	toFar   = `"src-uri":"amqp://old@","src-queue":"q","dest-uri":"amqp://far?sasl=none","dest-address":"a"`
	fromFar = `"dest-uri":"amqp://","dest-queue":"q","src-uri":"amqp://far?sasl=none","src-address":"a"`
)

// meet starts a shovel, and plays its other broker up to the attach, which edit may change. Like Qpid Proton, it answers
// with the settle mode mixed.
func (s *site) meet(settings string, edit ...func(*wire.Attach)) *bt.Frames {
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
	f.Say(&wire.Open{MaxFrameSize: 512}, &wire.Begin{RemoteChannel: wire.Some[uint16](0), IncomingWindow: 100})
	a := bt.Hear[*wire.Attach](f)
	a.Receiver, a.SendMode = !a.Receiver, wire.SendMixed
	for _, e := range edit {
		e(a)
	}
	f.Say(a)
	return f
}

func hearTransfers(f *bt.Frames, n int) {
	for range n {
		bt.Hear[*wire.Transfer](f)
	}
	bt.HearNo[*wire.Transfer](f)
}

func TestDestinationSetsThePace(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		f, bare := s.meet(toFar), &wire.Flow{IncomingWindow: 100, Handle: wire.Some[uint32](0)}
		f.Say(bare)
		hearTransfers(f, 0)
		narrow := bt.Credit(0, 3)
		narrow.IncomingWindow = 1
		f.Say(narrow)
		hearTransfers(f, 1)
		f.Say(bare)
		hearTransfers(f, 2)
		f.Say(bt.Outcome(wire.KindAccepted, 1, 1<<30))
		s.old.Holds("q", "abcde")
		f.Say(bt.Outcome(wire.KindAccepted, math.MaxUint32, 0))
		s.old.Holds("q", "de")
		bt.Pass(31 * time.Second)
		s.is(bridge.Blocked, "granted no credit")
		drain := bt.Credit(3, 10)
		drain.Drain = true
		f.Say(drain)
		if got := bt.Hear[*wire.Flow](f); got.DeliveryCount.Value != 13 || got.LinkCredit.Value != 0 {
			t.Errorf("the drain is answered with %+v", got)
		}
		second := bt.Outcome(wire.KindAccepted, 3, 4)
		second.Settled = false
		f.Say(second)
		if !bt.Hear[*wire.Disposition](f).Settled {
			t.Error("the shovel does not settle")
		}
		s.old.Holds("q", "")
		s.is(bridge.Running, "")
	})
}

func TestDestinationsReasonIsShown(t *testing.T) {
	for want, outcome := range map[string]wire.Outcome{
		"refused it: amqp:not-allowed: quota": {State: wire.KindRejected, Error: wire.Errorf(wire.NotAllowed, "quota")},
		"its queue is full":                   {State: wire.KindRejected},
		"the outcome is modified":             {State: wire.KindModified},
		"without an outcome":                  {},
	} {
		withSite(t, func(t *testing.T, s *site) {
			f := s.meet(toFar)
			f.Say(bt.Credit(0, 1))
			hearTransfers(f, 1)
			f.Say(&wire.Disposition{Receiver: true, Settled: true, Outcome: outcome})
			s.old.Holds("q", "abcde")
			s.is(bridge.Blocked, want)
		})
	}
}

func TestSourcesNumbersWrap(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		const first = math.MaxUint32 - 1
		f := s.meet(fromFar, func(a *wire.Attach) { a.InitialDeliveryCount = first })
		bt.Hear[*wire.Flow](f)
		s.here.Queues.Hold(s.here.ID("q"))
		open := map[uint32]bool{}
		for i, body := range "abcd" {
			open[first+uint32(i)] = true
			f.Transfer(bt.Delivery(first+uint32(i)), wire.Header{Durable: true}.Section(), bt.Data(string(body)))
		}
		bt.HearNo[*wire.Disposition](f)
		for s.here.Queues.Release(s.here.ID("q")); len(open) > 0; {
			d := bt.Hear[*wire.Disposition](f)
			for id := uint64(d.First); id <= uint64(d.Last); id++ {
				delete(open, uint32(id))
			}
		}
		if got := bt.Hear[*wire.Flow](f); got.DeliveryCount.Value != 2 || got.LinkCredit.Value != 1000 {
			t.Errorf("the next credit is %+v", got)
		}
		s.here.Holds("q", "abcd")
	})
}

func TestSourceGetsUnusedCreditAgain(t *testing.T) {
	withSite(t, func(t *testing.T, s *site) {
		f := s.meet(fromFar + `,"src-prefetch-count":1`)
		for count, use := range []func(){
			func() { f.Transfer(wire.Transfer{DeliveryID: wire.Some[uint32](0), Aborted: true}, bt.Data("x")) },
			func() { f.Say(bt.Credit(2, 0)) },
			func() { f.Transfer(wire.Transfer{DeliveryID: wire.Some[uint32](1), Settled: true}, bt.Data("a")) },
		} {
			if got := bt.Hear[*wire.Flow](f); int(got.DeliveryCount.Value) != count || got.LinkCredit.Value != 1 {
				t.Fatalf("flow %d is %+v", count, got)
			}
			use()
		}
		bt.HearNo[*wire.Disposition](f)
		s.here.Holds("q", "a")
	})
}

func TestSourceThatCannotBeUsed(t *testing.T) {
	for want, edit := range map[string]func(*wire.Attach){
		"set the ack-mode on-publish": func(a *wire.Attach) { a.SendMode = wire.SendSettled },
		"wrong direction":             func(a *wire.Attach) { a.Receiver = true },
		"attach the link":             func(a *wire.Attach) { a.Source = nil },
		"has sent nothing for 1m0s":   func(*wire.Attach) {},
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
		bt.Hear[*wire.Flow](f)
		s.here.Queues.Hold(s.here.ID("q"))
		for i, body := range "abc" {
			f.Transfer(bt.Delivery(uint32(i)), wire.Header{Durable: true}.Section(), bt.Data(string(body)))
		}
		bt.Settle()
		s.here.Queues.Release(s.here.ID("q"))
		if got := bt.Hear[*wire.Flow](f); got.DeliveryCount.Value != 3 || got.LinkCredit.Value > 1 {
			t.Errorf("the next credit is %+v", got)
		}
		s.here.Holds("q", "abc")
		s.is(bridge.Running, "")
	})
}
