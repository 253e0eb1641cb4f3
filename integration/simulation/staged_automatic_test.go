package simulation

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/metadata/state"
)

// This file stages the deletions that the broker makes by itself, and gets their messages back.

func (n *Node) listDeleted() (all []info.DeletedObject) {
	must(n.c.t, n.Ask(func(ctx context.Context, node admin.Node) (err error) {
		all, err = admin.ListDeleted.All(ctx, node, admin.DeletedSelector{})
		return err
	}))
	return all
}

// keepsOnly checks that one deletion is kept, and returns the queue's name.
func (n *Node) keepsOnly(cause state.DeletionCause, messages uint64) string {
	n.c.t.Helper()
	all := n.listDeleted()
	if len(all) != 1 || all[0].Cause != string(cause) || all[0].Messages == nil || *all[0].Messages != messages {
		n.c.t.Fatalf("the deletions are %+v, want one with the cause %s and %d messages", all, cause, messages)
	}
	return all[0].Name
}

func (n *Node) undelete(queue string) (info.Undeletion, error) {
	return answer(n, time.Minute, admin.Undelete, admin.DeletedSelector{VHost: "/", Queue: queue})
}

// publishVia publishes persistent messages with the numbers 0…count-1 to an exchange, and waits for their confirms.
func publishVia(t *testing.T, ch *rabbit.Channel, exchange string, count int, headers rabbit.Table) {
	t.Helper()
	for i := range count {
		m := rabbit.Publishing{DeliveryMode: rabbit.Persistent, Headers: headers, Body: fmt.Append(nil, i)}
		d, err := ch.PublishWithDeferredConfirm(exchange, "", false, false, m)
		if err != nil || !d.Wait() {
			t.Fatalf("message %d was not confirmed: %v", i, err)
		}
	}
}

func TestStagedExpiredQueueReturnsAndStaysUntilItIsEmpty(t *testing.T) {
	inThree(t, usual, mirrored, func(t *testing.T, c *Cluster, leader, master, _ *Node) {
		ch := master.channel()
		for _, queue := range []string{"idle", "empty"} {
			declareQueue(t, ch, queue, rabbit.Table{"x-expires": int64(2000)})
		}
		publish(t, ch, "idle", 0, 5)
		must(t, ch.Publish("", "idle", false, false, rabbit.Publishing{Body: []byte("transient")}))
		time.Sleep(10 * time.Second)
		master.Kill()
		master.Start()
		result, err := leader.undelete(leader.keepsOnly(state.CauseExpired, 5))
		if err != nil || *result.Transient != 1 || *result.Missing != 0 || result.AbsentSeconds < 7 || result.AbsentSeconds > 60 {
			t.Fatalf("the undeletion gives %+v, %v", result, err)
		}
		time.Sleep(time.Minute)
		leader.holdsNumbers("idle", 0, 5)
		time.Sleep(time.Minute)
		if _, exists := leader.metadataNow().Queue("/", "idle"); exists {
			t.Error("the emptied queue does not expire")
		}
	})
}

func TestStagedAutoDeleteQueueIsKeptOnlyWithMessages(t *testing.T) {
	inThree(t, usual, mirrored, func(t *testing.T, c *Cluster, leader, master, _ *Node) {
		for queue, messages := range map[string]int{"replies": 0, "jobs": 5} {
			ch := master.channel()
			_, err := ch.QueueDeclare(queue, true, true, false, false, nil)
			must(t, err)
			_, err = ch.Consume(queue, "", false, false, false, false, nil)
			must(t, err)
			publish(t, ch, queue, 0, messages)
			must(t, ch.Close())
		}
		time.Sleep(time.Second)
		_, err := leader.undelete(leader.keepsOnly(state.CauseAutoDelete, 5))
		must(t, err)
		time.Sleep(time.Minute)
		leader.holdsNumbers("jobs", 0, 5)
	})
}

func TestStagedDelayedMessagesOfADeletedExchangeArriveWhenDue(t *testing.T) {
	for name, remove := range map[string]func(*rabbit.Channel) error{
		"deleted":      func(ch *rabbit.Channel) error { return ch.ExchangeDelete("later", false, false) },
		"auto-deleted": func(ch *rabbit.Channel) error { return ch.QueueUnbind("q", "", "later", nil) },
	} {
		t.Run(name, func(t *testing.T) {
			inThree(t, usual, mirrored, func(t *testing.T, c *Cluster, leader, master, _ *Node) {
				ch := master.channel()
				declare := func() {
					must(t, ch.ExchangeDeclare("later", state.DelayedExchange, true, true, false, false, rabbit.Table{"x-delayed-type": "fanout"}))
					must(t, ch.QueueBind("q", "", "later", false, nil))
				}
				declare()
				must(t, remove(ch)) // without messages, nothing is kept
				declare()
				publishVia(t, ch, "later", 5, rabbit.Table{"x-delay": int64(60_000)})
				must(t, remove(ch))
				time.Sleep(3 * time.Second)
				holding := leader.keepsOnly(state.CauseExchange, 5)
				if _, err := leader.undelete(holding); admin.CodeOf(err) != admin.CodeRefused {
					t.Fatalf("the undeletion without the exchange gives %v", err)
				}
				declare()
				result, err := leader.undelete(holding)
				if err != nil || result.DelayedFor != "later" {
					t.Fatalf("the undeletion gives %+v, %v", result, err)
				}
				leader.holdsNumbers("q")
				time.Sleep(time.Minute)
				leader.holdsNumbers("q", 0, 5)
				_, err = answer(leader, time.Minute, admin.DeleteQueue, admin.QueueDeletion{VHost: "/", Name: result.Name, IfEmpty: true})
				must(t, err)
			})
		})
	}
}

func TestStagedHistoryOfADeletedExchangeReturnsAsAnOrdinaryQueue(t *testing.T) {
	inThree(t, usual, mirrored, func(t *testing.T, c *Cluster, leader, master, _ *Node) {
		ch := master.channel()
		must(t, ch.ExchangeDeclare("news", state.HistoryExchange, true, false, false, false, nil))
		publishVia(t, ch, "news", 5, nil)
		must(t, ch.ExchangeDelete("news", false, false))
		_, err := leader.undelete(leader.keepsOnly(state.CauseExchange, 5))
		must(t, err)
		leader.holdsNumbers("history.news", 0, 5)
	})
}

func TestStagedQueueOfAClearedShovelIsKept(t *testing.T) {
	inThree(t, usual, mirrored, func(t *testing.T, c *Cluster, leader, master, _ *Node) {
		const shovel = `{"src-uri":"amqp://","src-exchange":"amq.fanout","dest-uri":"amqp://","dest-queue":"full"}`
		ch := master.channel()
		declareQueue(t, ch, "full", rabbit.Table{"x-max-length": int64(0), "x-overflow": "reject-publish"})
		must(t, order(leader, admin.SetParameter, admin.ParameterChange{VHost: "/", Component: "shovel", Name: "copy", Value: shovel}))
		time.Sleep(5 * time.Second)
		publishVia(t, ch, "amq.fanout", 5, nil)
		must(t, order(leader, admin.ClearParameter, admin.ParameterName{VHost: "/", Component: "shovel", Name: "copy"}))
		must(t, leader.Ask(func(ctx context.Context, node admin.Node) error {
			kept, err := admin.AwaitKeptBuffers.All(ctx, node, admin.RemovedJobs{VHost: "/", Shovel: "copy"})
			if len(kept) != 1 {
				err = errors.Join(err, fmt.Errorf("the command is told of the queues %+v", kept))
			}
			return err
		}))
		buffer := leader.keepsOnly(state.CauseJobRemoved, 5)
		_, err := leader.undelete(buffer)
		must(t, err)
		leader.holdsNumbers(buffer, 0, 5)
	})
}

func TestStagedUndeletionDoesNotWaitForAnAbsentMaster(t *testing.T) {
	inThree(t, usual, `{"ha-mode":"exactly","ha-params":2}`, func(t *testing.T, c *Cluster, leader, master, _ *Node) {
		master.seesInSync(1)
		publish(t, master.channel(), "q", 0, 5)
		_, err := answer(leader, time.Minute, admin.DeleteQueue, admin.QueueDeletion{VHost: "/", Name: "q"})
		must(t, err)
		master.Kill()
		time.Sleep(20 * time.Second)
		began := time.Now()
		result, err := leader.undelete("q")
		if took := time.Since(began); err != nil || len(slices.Concat(result.Down, result.Warnings)) > 0 || took > 5*time.Second {
			t.Fatalf("after %v, the undeletion gives %+v, %v", took, result, err)
		}
		leader.holdsNumbers("q", 0, 5)
	})
}

// A mirror is away while one queue is emptied and deleted, and another is deleted with its messages.
func TestStagedRetirementKnowsWhichMessagesOfDeletedQueuesExistOnlyOnANode(t *testing.T) {
	inThree(t, usual, mirrored, func(t *testing.T, c *Cluster, leader, master, away *Node) {
		ch := master.channel()
		declareQueue(t, ch, "alone", nil)
		publish(t, ch, "alone", 0, 5)
		publish(t, ch, "q", 0, 5)
		must(t, away.Stop())
		master.holdsNumbers("q", 0, 5)
		for _, queue := range []string{"q", "alone"} {
			_, err := ch.QueueDelete(queue, false, false, false)
			must(t, err)
		}
		away.Start()
		time.Sleep(10 * time.Second)
		must(t, away.Ask(func(ctx context.Context, node admin.Node) error {
			sets, err := admin.ListSalvage.All(ctx, node, admin.None{})
			if len(sets) != 1 || !sets[0].AccountedFor {
				t.Errorf("the finished work is quarantined as %+v", sets)
			}
			for n, want := range map[*Node]int{master: 1, leader: 0, away: 0} {
				if sole, err := admin.ListKeptOnlyOn.All(ctx, node, []string{n.Name()}); err != nil || len(sole) != want {
					t.Errorf("only %s keeps %+v, %v", n.Name(), sole, err)
				}
			}
			return err
		}))
	})
}
