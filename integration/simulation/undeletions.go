package simulation

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

const (
	// deletedPause is the longest time for which a queue stays deleted on purpose, so that faults meet its kept copies.
	deletedPause = 8 * time.Second
	// undeletedExchange routes the errand's messages, so that a binding which does not return is noticed.
	undeletedExchange = "amq.direct"
)

// undeletions is an errand in which an operator deletes a queue or its virtual host again and again while a client uses the queue, and
// undeletes it. Every message that was confirmed and not returned must arrive. The only exception is a loss that the broker reports, in a
// history whose faults can take kept copies away.
//
// A deletion that got no answer may take effect at any later time. So whoever waits for the queue undeletes whatever is listed as deleted.
type undeletions struct {
	*errand
	queue     string
	arguments rabbit.Table
	pattern   string // of the policy in the errand's own virtual host
	scenario  *Scenario

	confirmedAt   map[string]time.Time // by the bodies in errand.owed
	undeletedAt   time.Time            // when the last undeletion or promotion ended
	strandedSince map[string]time.Time // by the names of the queues that are down after the last fault
	warned        bool                 // an undeletion has reported a loss, or its answer was lost
}

// runUndeletions runs one such errand after the other. It ends the last one even after the publishers have stopped.
func (s *clients) runUndeletions(rng *rand.Rand, sc *Scenario) {
	for round := 0; s.pace.rest(s.ctx, rng) == nil && len(s.h.Complaints()) == 0; round++ {
		e := &errand{clients: s, ctx: s.done, rng: rng, name: fmt.Sprint(errandPrefix, "of undeletions ", round), owed: map[string]bool{}}
		u := &undeletions{errand: e, queue: e.name + " queue", scenario: sc, confirmedAt: map[string]time.Time{}, strandedSince: map[string]time.Time{}}
		u.begin()
		for left := 1 + rng.IntN(4); left > 0 && s.ctx.Err() == nil; left-- {
			u.deleteUnderLoad()
			if rng.IntN(3) == 0 {
				u.collectAll()
			}
		}
		u.collectAll()
		u.destroy()
	}
}

// begin declares the queue, in the default virtual host or in one of the errand's own.
func (u *undeletions) begin() {
	u.vhost = oneOf(u.rng, "/", u.name+" vhost")
	u.pattern = oneOf(u.rng, ".", "^"+regexp.QuoteMeta(u.queue)+"$")
	u.arguments = rabbit.Table{"x-queue-type": oneOf(u.rng, "classic", "classic", "classic", "quorum", "quorum", "stream")}
	if u.vhost != "/" {
		u.step("the virtual host is added", u.addVHost)
	}
	u.on(u.c, fmt.Sprintf("the queue is declared in %q with %v", u.vhost, u.arguments), func(ctx context.Context, ch *rabbit.Channel) error {
		if err := u.declareQueue(ctx, ch); err != nil {
			return err
		}
		return ch.QueueBind(u.queue, u.queue, undeletedExchange, false, nil)
	})
}

func (u *undeletions) addVHost() error {
	return u.ask(u.c, func(ctx context.Context, node admin.Node) error {
		if err := admin.PutVHost.Do(ctx, node, info.VHost{Name: u.vhost}); err != nil {
			return err
		}
		policy := info.Policy{VHost: u.vhost, Name: "ha", Pattern: u.pattern, ApplyTo: "queues", Definition: info.JSON(mirrored)}
		if err := admin.SetPolicy.Do(ctx, node, policy); err != nil {
			return err
		}
		return admin.SetPermissions.Do(ctx, node, info.Permission{User: "guest", VHost: u.vhost, Configure: ".*", Write: ".*", Read: ".*"})
	})
}

func (u *undeletions) declareQueue(_ context.Context, ch *rabbit.Channel) error {
	_, err := ch.QueueDeclare(u.queue, true, false, false, false, u.arguments)
	return err
}

func (u *undeletions) isStream() bool { return u.arguments["x-queue-type"] == "stream" }

// deleteUnderLoad deletes and undeletes once, while a client works on a channel that outlives the deletion of a queue. Until that client
// has ended, it alone uses the errand's record of the messages.
func (u *undeletions) deleteUnderLoad() {
	ctx, stop := context.WithCancel(u.ctx)
	client := &errand{clients: u.clients, ctx: ctx, rng: fork(u.rng), name: u.name, vhost: u.vhost}
	var working sync.WaitGroup
	working.Go(func() {
		for ctx.Err() == nil {
			_ = client.connect(u.c, func(ctx context.Context, ch *rabbit.Channel) error { return u.work(ctx, ch, client.rng) })
			_ = sleep(ctx, 200*time.Millisecond) // after any error, the client connects again
		}
	})
	defer working.Wait()
	defer stop()

	_ = sleep(ctx, upTo(u.rng, time.Second)) // here and below, the next step ends with the context
	wholeVHost := u.vhost != "/" && u.rng.IntN(2) == 0
	u.remove(wholeVHost, false)
	if u.rng.IntN(3) > 0 {
		_ = sleep(ctx, upTo(u.rng, deletedPause))
	}
	if u.rng.IntN(4) == 0 { // the name is taken again, unless a fault prevents that
		if wholeVHost {
			_ = u.addVHost()
		}
		_ = u.connect(u.c, u.declareQueue)
	}
	u.step("all that was deleted is undeleted", u.undeleteAll)
	_ = sleep(ctx, 300*time.Millisecond+upTo(u.rng, time.Second))
}

// work takes a few messages, of which it acknowledges some and holds the others. It then publishes until its connection ends.
func (u *undeletions) work(ctx context.Context, ch *rabbit.Channel, rng *rand.Rand) error {
	for left := rng.IntN(4); left > 0 && len(u.owed) > 0 && !u.isStream(); left-- {
		d, found, err := ch.Get(u.queue, false)
		if err != nil {
			return err
		}
		if found && rng.IntN(2) == 0 {
			delete(u.owed, string(d.Body))
			_ = d.Ack(false) // the next call notices a closed channel
		}
	}
	const longestBurst = 4
	returned := ch.NotifyReturn(make(chan rabbit.Return, longestBurst))
	for ctx.Err() == nil {
		if err := u.publishBurst(ctx, ch, 1+rng.IntN(longestBurst), returned); err != nil {
			return err
		}
		_ = sleep(ctx, upTo(rng, oneOf(rng, 5*time.Millisecond, 800*time.Millisecond))) // the loop ends with the context
	}
	return nil
}

// publishBurst publishes so many mandatory messages at once, and notes those that a queue has confirmed.
func (u *undeletions) publishBurst(ctx context.Context, ch *rabbit.Channel, count int, returned <-chan rabbit.Return) error {
	bodies, confirms := make([]string, count), make([]*rabbit.DeferredConfirmation, count)
	for i := range count {
		var err error
		bodies[i] = fmt.Sprint(u.name, "/", u.sent)
		u.sent++
		m := rabbit.Publishing{DeliveryMode: rabbit.Persistent, Body: []byte(bodies[i])}
		if confirms[i], err = ch.PublishWithDeferredConfirm(undeletedExchange, u.queue, true, false, m); err != nil {
			return err
		}
	}
	unrouted := map[string]bool{}
	for i, confirm := range confirms {
		ok, err := confirm.WaitContext(ctx)
		if err != nil {
			return err
		}
		for len(returned) > 0 { // a return precedes its confirm
			unrouted[string((<-returned).Body)] = true
		}
		if ok && !unrouted[bodies[i]] {
			u.owed[bodies[i]], u.confirmedAt[bodies[i]] = true, time.Now()
			u.c.Note(bodies[i] + " is confirmed")
		}
	}
	return nil
}

// remove deletes the queue or its whole virtual host.
func (u *undeletions) remove(wholeVHost, forGood bool) {
	u.step(fmt.Sprintf("deleted (the whole virtual host: %t, for good: %t)", wholeVHost, forGood), func() error {
		return unlessGone(u.ask(u.c, func(ctx context.Context, node admin.Node) error {
			if wholeVHost {
				return admin.DeleteVHost.Do(ctx, node, admin.VHostDeletion{Name: u.vhost, ForGood: forGood})
			}
			_, err := admin.DeleteQueue.Ask(ctx, node, admin.QueueDeletion{VHost: u.vhost, Name: u.queue, ForGood: forGood})
			return err
		}))
	})
}

// unlessGone returns the error of a request, or nil if the request has failed because its object does not exist.
func unlessGone(err error) error {
	if code := admin.CodeOf(err); code == admin.CodeNotFound || code == admin.CodeNoSuchVHost {
		return nil
	}
	return err
}

// undeleteAll undeletes those of the errand's queues that a node lists as deleted. They return with their virtual host, or singly if the
// name of the virtual host is taken again.
func (u *undeletions) undeleteAll() error {
	var deleted []info.DeletedObject
	err := u.ask(u.c, func(ctx context.Context, node admin.Node) (err error) {
		deleted, err = admin.ListDeleted.All(ctx, node, admin.DeletedSelector{VHost: u.vhost})
		return err
	})
	deleted = slices.DeleteFunc(deleted, func(d info.DeletedObject) bool { return !strings.HasPrefix(d.Name, u.queue) })
	if slices.ContainsFunc(deleted, func(d info.DeletedObject) bool { return d.OfDeletedVHost }) {
		if err = u.undelete(admin.DeletedSelector{VHost: u.vhost}); admin.CodeOf(err) == admin.CodeRefused {
			err = u.addVHost() // the new virtual host may lack its policy and permissions
		}
	}
	for _, d := range deleted {
		if err == nil {
			err = u.undelete(admin.DeletedSelector{VHost: u.vhost, Queue: d.Name, ID: d.ID})
		}
	}
	return err
}

func (u *undeletions) undelete(choice admin.DeletedSelector) error {
	return unlessGone(u.ask(u.c, func(ctx context.Context, node admin.Node) error {
		result, err := admin.Undelete.Ask(ctx, node, choice)
		// The whole result has a pointer, whose address would differ between two runs of one history.
		u.c.Note(fmt.Sprintf("%s: undelete %+v: %q with the warnings %q, %v", u.name, choice, result.Name, result.Warnings, err))
		if admin.CodeOf(err) == admin.CodeNotFound {
			return err
		}
		u.undeletedAt = time.Now()
		u.warned = u.warned || len(result.Warnings) > 0 || err != nil
		switch {
		case err != nil:
		case result.Renamed:
			u.c.situations.reach(undeletedUnderNewName)
		case choice.Queue == "":
			u.c.situations.reach(undeletedVHost)
		default:
			u.c.situations.reach(undeletedQueue)
		}
		return err
	}))
}

// collectAll consumes the queue, under all the names with which it has returned, until nothing is owed.
func (u *undeletions) collectAll() {
	u.step("all messages have arrived", func() error {
		if len(u.owed) == 0 {
			return nil
		}
		var queues []info.Queue
		err := errors.Join(u.undeleteAll(), u.ask(u.c, func(ctx context.Context, node admin.Node) (err error) {
			queues, err = admin.ListQueues.All(ctx, node, admin.QueueQuery{VHost: u.vhost, Figures: true})
			return err
		}))
		reported := u.warned
		for _, q := range queues {
			if strings.HasPrefix(q.Name, u.queue) {
				err = errors.Join(err, u.drainFrom(u.c, q.Name, u.isStream()))
				u.promoteIfStranded(&q)
				reported = reported || q.Lost > 0 || q.LostMore
			}
		}
		if err == nil && keptCopyGone.allows(reported && u.scenario.takesKeptCopies()) {
			u.excuseUndeleted()
		}
		if len(u.owed) > 0 {
			return fmt.Errorf("%q are missing (a loss is reported: %t; %v)", slices.Sorted(maps.Keys(u.owed)), reported, err)
		}
		return nil
	})
	u.warned = false
}

// promoteIfStranded asks for a promotion if a queue is still down long after the last fault. A history destroys a disk without regard to the
// errand's queue, whose mirrors may be synchronising just then. Under when-synced, the queue then waits for an operator.
func (u *undeletions) promoteIfStranded(q *info.Queue) {
	faultsAreOver := u.clients.ctx.Err() != nil
	if q.State != "down" || !faultsAreOver || !u.scenario.has(Destructive) {
		delete(u.strandedSince, q.Name)
		return
	}
	if u.strandedSince[q.Name].IsZero() {
		u.strandedSince[q.Name] = time.Now()
	}
	if time.Since(u.strandedSince[q.Name]) < recovery {
		return
	}
	err := u.ask(u.c, func(ctx context.Context, node admin.Node) error {
		plan, err := admin.PlanPromotion.Ask(ctx, node, admin.QueueOnNode{VHost: u.vhost, Name: q.Name})
		if err != nil {
			return err
		}
		u.c.outages.operatorPromotes(plan.Name)
		return admin.PromoteQueue.Do(ctx, node, plan)
	})
	u.c.Note(fmt.Sprintf("an operator promotes a copy of %s: %v", q.Name, err))
	if err == nil {
		u.undeletedAt = time.Now()
	}
}

// excuseUndeleted gives up the messages that the kept copies had. What was confirmed after the last undeletion stays owed.
func (u *undeletions) excuseUndeleted() {
	for body := range u.owed {
		if !u.confirmedAt[body].After(u.undeletedAt) {
			delete(u.owed, body)
			u.c.situations.reach(undeletedWithLoss)
		}
	}
}

// destroy ends the errand with --for-good, or with a deletion and forget_deleted. forgetDeleted removes whatever that leaves.
func (u *undeletions) destroy() {
	wholeVHost, forGood := u.vhost != "/", u.rng.IntN(2) == 0
	u.remove(wholeVHost, forGood)
	if forGood {
		return
	}
	choice := admin.DeletedSelector{VHost: u.vhost}
	if !wholeVHost {
		choice.Queue = u.queue
	}
	_ = sleep(u.ctx, upTo(u.rng, time.Second)) // the step ends with the context
	u.step("the deletion is forgotten", func() error { return u.ask(u.c, forgetting(choice)) })
}

// forgetting returns the request forget_deleted, which succeeds also if nothing of that name is kept.
func forgetting(choice admin.DeletedSelector) func(context.Context, admin.Node) error {
	return func(ctx context.Context, node admin.Node) error {
		_, err := admin.ForgetDeleted.All(ctx, node, choice)
		return unlessGone(err)
	}
}
