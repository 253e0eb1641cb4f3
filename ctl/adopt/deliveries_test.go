package adopt

import (
	"strings"
	"sync"
	"testing"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/broker/bridge"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/door"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
)

// refusedSweeper sweeps a queue that counts every return, as RabbitMQ's does, into one that is full until its message x is taken.
func (c *clusters) refusedSweeper(limit int) *messageMover {
	c.declare("q", bt.Limited(limit))
	c.here.Delete("q")
	c.here.Declare("q", bt.Full(1))
	c.here.Publish("", "q", "x")
	c.old.Publish("", "q", "ab")
	sweeper := c.carrier(true)
	sweeper.sweeping = true
	for b, conn := range map[*bt.Broker]**bridge.Connection{c.old: &sweeper.from, c.here: &sweeper.to} {
		dialer := bridge.Dialer{Local: bt.Local(b), Properties: map[string]any{door.ResendsProperty: false}}
		plain, err := dialer.Dial(c.t.Context(), parameter.URI{IsLocal: true}, "/", "")
		must.Succeed(c.t, err)
		c.t.Cleanup(plain.Close)
		*conn = plain
	}
	return sweeper
}

// retry is a repeated command, and all the attempts that the mover makes by itself afterwards.
func (c *clusters) retry(sweeper *messageMover, accepted bool) (account admin.NodeAdoption) {
	c.ledger.Answer(admin.AdoptionVersion{Retry: true, RiskDeliveries: accepted}, new(admin.NodeAdoption))
	for range 5 {
		_, _ = sweeper.moveRound(c.t.Context(), []string{"q"}, true) // the account has the failures
		bt.Pass(time.Minute)
	}
	c.ledger.Answer(admin.AdoptionVersion{Account: true}, &account)
	return account
}

func TestRepeatedCommandsLeaveAMessageDeliveries(t *testing.T) {
	for _, limit := range []int{lowDeliveryLimit, 20} {
		withClusters(t, func(t *testing.T, c *clusters) {
			sweeper := c.refusedSweeper(limit)
			for range 30 {
				c.retry(sweeper, false)
			}
			c.old.Holds("q", "ab")
			bt.Says(t, c.account("q"), "run the command with --accept delivery-limit")

			for range 30 {
				c.succeed(sweeper, parameter.Adoption{Here: true, Phase: parameter.Settled})
				c.retry(sweeper, false)
			}
			c.old.Holds("q", "ab")

			c.here.Get("q")
			c.retry(sweeper, true)
			c.here.Holds("q", "a")
		})
	}
}

func TestQueueGoesOnWhenItsSparedMessageIsConsumed(t *testing.T) {
	withClusters(t, func(t *testing.T, c *clusters) {
		sweeper := c.refusedSweeper(lowDeliveryLimit)
		c.retry(sweeper, false)
		c.here.Get("q")
		c.old.Get("q")
		c.retry(sweeper, false)
		c.old.Holds("q", "")
		c.here.Holds("q", "b")
	})
}

func TestMessageThatTheSourceDropsIsALoss(t *testing.T) {
	withClusters(t, func(t *testing.T, c *clusters) {
		sweeper := c.refusedSweeper(2)
		c.retry(sweeper, true)
		c.old.Holds("q", "b")
		c.here.Get("q")
		account := c.retry(sweeper, true)
		c.here.Holds("q", "b")
		bt.Says(t, account.Queues, "the source has dropped or dead-lettered 1 at its delivery limit")
		if notes := strings.Join(account.Notes, "\n"); account.Risks["q"] != "delivery-limit" || strings.Contains(notes, "expired") {
			t.Errorf("the risks are %v, and the notes %q", account.Risks, notes)
		}
	})
}

// succeed gives the carrier the empty ledger of a mover that has found this record.
func (c *clusters) succeed(mover *messageMover, found parameter.Adoption) {
	c.ledger = newLedger()
	c.ledger.begin(found)
	c.ledger.recordTakeover(found)
	c.ledger.list(c.listed, true)
	mover.ledger = c.ledger
}

func TestSuccessorDoesNotVouchForWhatWasHeld(t *testing.T) {
	for _, row := range []struct {
		found parameter.Adoption
		risk  string
	}{
		{parameter.Adoption{Phase: parameter.Cutting}, "delivery-limit"},
		{parameter.Adoption{Phase: parameter.Copying, Withheld: []string{"q"}}, "delivery-limit"},
		{parameter.Adoption{Phase: parameter.Copying, Withheld: []string{"other"}}, ""},
	} {
		withClusters(t, func(t *testing.T, c *clusters) {
			mover := c.refusedSweeper(lowDeliveryLimit)
			c.here.Get("q")
			c.old.Get("q")
			c.succeed(mover, row.found)
			account := c.retry(mover, false)
			c.here.Holds("q", "b")
			if account.Risks["q"] != row.risk {
				t.Errorf("after %+v the account is %+v, want the risk %q", row.found, account, row.risk)
			}
		})
	}
}

// The end of a mover costs all that it holds of such messages.
func TestLastDeliveriesMoveOneByOne(t *testing.T) {
	withClusters(t, func(t *testing.T, c *clusters) {
		mover := c.refusedSweeper(1)
		c.here.Delete("q")
		c.here.Declare("q", nil)
		c.old.Publish("", "q", "cde")
		ch, consumer := c.old.Channel()
		_, err := ch.Consume("q", "", false, false, false, false, nil)
		must.Succeed(t, err)
		bt.Settle()
		must.Succeed(t, consumer.Close())
		mover.moved = func(int) {
			if c.ledger.tally("q").moved == 1 {
				c.here.Queues.Hold(c.here.ID("q"))
			}
		}
		var moving sync.WaitGroup
		moving.Go(func() { _, _ = mover.moveRound(t.Context(), []string{"q"}, false) }) // it ends with its connections
		bt.Settle()
		mover.close()
		c.here.Queues.Release(c.here.ID("q"))
		moving.Wait()
		c.old.Holds("q", "cde")
	})
}

func TestBrokenConnectionLeavesDeliveriesInDoubt(t *testing.T) {
	withClusters(t, func(t *testing.T, c *clusters) {
		mover := c.refusedSweeper(lowDeliveryLimit)
		source, err := mover.from.Channel()
		must.Succeed(t, err)
		c.old.Disconnect()
		bt.Settle()
		for range len(attemptPauses) + 1 {
			c.ledger.failed("q", mover.moveBatch(t.Context(), source, "q", 2, nil))
		}
		c.ledger.Answer(admin.AdoptionVersion{Retry: true}, new(admin.NodeAdoption))
		bt.Says(t, c.account("q"), "it is not tried again")
		bt.Says(t, c.account("q"), "they cannot be counted")
	})
}

func TestUnreadDeliveriesBehindAFreshOneAreSafe(t *testing.T) {
	for _, row := range []struct {
		read  deliveryCounts
		doubt bool
	}{
		{deliveryCounts{5, []int64{3, 0}}, false},
		{deliveryCounts{5, []int64{1}}, true},
		{deliveryCounts{0, []int64{0}}, true},
	} {
		var q tally
		row.read.recordUnreadRequeues(&q)
		if q.perhapsDroppedAtLimit != row.doubt {
			t.Errorf("behind %+v there is doubt: %t, want %t", row.read, q.perhapsDroppedAtLimit, row.doubt)
		}
	}
}

func TestTwoKindsOfLossNameBothRisks(t *testing.T) {
	both := tally{queue: queue{Name: "q", Durable: true}, moved: 2}
	both.missing, both.droppedAtDeliveryLimit = 1, 1
	if _, risk := both.row(); risk != "limits,delivery-limit" {
		t.Errorf("the risk is %q", risk)
	}
}
