package origin

import (
	"errors"
	"testing"

	"warren/dataplane/queue/protocol"
	"warren/metadata/base/must"
)

func (r *rig) wantBlocked(key Channel) {
	r.t.Helper()
	if _, err := r.Publish(key, sized(200)); !errors.Is(err, ErrBlocked) {
		r.t.Fatalf("the publish returned %v, want ErrBlocked", err)
	}
}

func TestPublishesWaitForCredit(t *testing.T) {
	for _, window := range []protocol.Credit{{Count: 2, Bytes: 9999}, {Count: 99, Bytes: 400}} {
		r := newRig(t, Config{})
		r.windows.Publish = window
		r.relink()
		r.publish(one, 200, 200, 200, 200, 200)
		r.want("attached", "origin 1", "publish 1.1 1.2")
		r.receive(&protocol.Confirm{Credit: protocol.Credit{Count: 1, Bytes: 200}})
		r.want("publish 1.3")
		must.Value(r.Depth(one))(r.t)
		r.want("depth after 1.5")
	}
}

func TestPublishersAreUnblockedAtThreeQuartersOfTheLimit(t *testing.T) {
	for _, limits := range []Limits{{Publishes: 8}, {Bytes: 1600}} {
		r := newRig(t, Config{Limits: limits})
		r.publish(one, 200, 200, 200, 200, 200, 200, 200, 200)
		r.wantBlocked(one)
		r.wantBlocked(one)
		r.wantBlocked(two)
		r.CloseChannel(two)
		r.Outputs()
		r.answer(protocol.Result{Ref: 1, Last: 1})
		r.want("confirmed 1-1")
		r.answer(protocol.Result{Ref: 1, Last: 2})
		r.want("confirmed 2-2", "unblocked 1")
		r.wantKept(6, 1200)
	}
}

func TestFullLinkBlocksPublishersUntilHalfOfTheUnsentHasLeft(t *testing.T) {
	r := newRig(t, Config{Limits: Limits{Unsent: 800}})
	r.SetLinkRoom(master, 200)
	r.publish(one, 200, 200, 200, 200, 200)
	r.wantBlocked(one)
	r.want("origin 1", "publish 1.1")
	r.SetLinkRoom(self, 9999)
	r.want()
	r.SetLinkRoom(master, 200)
	r.want("publish 1.2")
	r.SetLinkRoom(master, 200)
	r.want("publish 1.3", "unblocked 1")
}

func TestEachPublishIsAnsweredOnce(t *testing.T) {
	r := newRig(t, Config{})
	r.publish(one, 200, 200, 200, 200, 200, 200)
	r.Outputs()
	r.answer(protocol.Result{Ref: 1, First: 3, Last: 3, Nack: true}, protocol.Result{Ref: 1, First: 2, Last: 4, Nack: true})
	r.want("nacked 3-3", "nacked 2-2", "nacked 4-4")
	r.wantKept(6, 600+3*protocol.Overhead)
	r.relink()
	r.want("origin 1", "attached", "publish 1.1 1.2 void 1.3 void 1.4 void 1.5 1.6")
	r.answer(protocol.Result{Ref: 1, Last: 99})
	r.want("confirmed 1-1", "confirmed 5-6")
	r.wantKept(0, 0)
}

func TestOriginOfAClosedChannelEndsWithItsLastAnswer(t *testing.T) {
	r := newRig(t, Config{})
	r.publish(one, 200, 200)
	r.publish(two, 200)
	r.CloseChannel(one)
	r.Outputs()
	r.answer(protocol.Result{Ref: 1, First: 1, Last: 1, Nack: true})
	r.want()
	r.answer(protocol.Result{Ref: 1, Last: 2})
	r.want("close 1")
	r.relink()
	r.want("origin 2", "attached", "publish 2.1")
}

func TestOnlyTheNodesOwnResendingChannelsSpareOtherMessages(t *testing.T) {
	for key, want := range map[Channel]bool{{0, protocol.ResendMark | 1}: true, {1, protocol.ResendMark | 1}: false, {0, 1}: false} {
		r := newRig(t, Config{})
		r.publish(key, 200)
		if got := r.Outputs()[0].Message.(*protocol.Attach).Origins[0].NoEviction; got != want {
			t.Errorf("channel %v spares: %t, want %t", key, got, want)
		}
	}
}

// onePermit lets one message at a time be under way.
type onePermit struct{ taken bool }

func (o *onePermit) Take(int64) FanOutPermit {
	if o.taken {
		return 0
	}
	o.taken = true
	return 1
}

func (o *onePermit) End(FanOutPermit) { o.taken = false }

func TestMessagesForManyQueuesTakeTurns(t *testing.T) {
	permits := &onePermit{}
	r, wide := newRig(t, Config{FanOutPermits: permits}), sized(200)
	wide.FansOut = true
	must.Value(r.Publish(one, wide))(r.t)
	r.publish(one, 200)
	must.Value(r.Publish(one, wide))(r.t)
	r.publish(one, 200)
	r.want("origin 1", "publish 1.1 1.2")
	r.relink()
	r.want("origin 1", "attached", "publish 1.1 1.2")
	r.answer(protocol.Result{Ref: 1, Last: 2})
	r.want("confirmed 1-2", "publish 1.3 1.4")

	r.PublishLetter(letterAt(1), wide, false, false)
	r.PublishLetter(letterAt(2), wide, false, false)
	r.want()
	r.answer(protocol.Result{Ref: 1, First: 3, Last: 3, Nack: true})
	r.want("nacked 3-3", "origin 2", "publish 2.1")
	r.ForgetLetter(letterAt(1))
	r.Resume()
	r.want("origin 3", "publish 3.1")
	r.answer(protocol.Result{Ref: 3, Last: 1})
	if permits.taken {
		t.Error("the permit of an answered letter was not given back")
	}
}
