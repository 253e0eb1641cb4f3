package session

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"

	"warren/dataplane/base/info"
	"warren/dataplane/base/logs/logcategory"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/queueproxy"
	"warren/dataplane/broker/queues/routing"
	"warren/dataplane/door"
	"warren/dataplane/exchange"
	"warren/dataplane/origin"
	"warren/dataplane/queue"
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// topology is the part of a channel that declares, binds and deletes queues and exchanges.
type topology struct {
	service *Service
	sess    *Session
	vhost   string
	access  *access
	queues  *queueproxy.Channel
	// moverQueue is the queue that a mover, which copies messages from the old cluster during an adoption, has declared last. The mover's
	// messages go there regardless of their exchange (adoption.md, Moving messages).
	moverQueue *state.Queue
}

// propose has a command executed; the error is a *state.Error if it was refused.
func (c *topology) propose(ctx context.Context, cmd state.Command) (state.Result, error) {
	return c.service.cfg.Node.Propose(c.sess.asAuthor(ctx), cmd)
}

// ExchangeDeclare implements door.ChannelBackend. A passive declaration only finds the exchange. A new delayed or history exchange
// is declared together with its own queue, and arguments without effect are logged.
func (c *topology) ExchangeDeclare(ctx context.Context, d door.ExchangeDeclare) error {
	if d.Passive {
		if err := c.access.checkVHost(); err != nil {
			return err
		}
		return c.find(ctx, d.Name, state.KindExchange)
	}
	if err := c.access.exchange("configure", d.Name); err != nil {
		return err
	}
	_, exists := c.service.cfg.Routes.Exchange(c.vhost, d.Name)
	cmd, err := declare.Exchange(c.vhost, d, exists)
	if err != nil {
		return err
	}
	if !exists {
		// targets checks the permissions that an alternate exchange needs: to read this exchange, and to write to the alternate one.
		if err := c.access.targets(state.KindExchange, d.Name, d.Arguments["alternate-exchange"]); err != nil {
			return err
		}
	}
	if state.OwnQueue(d.Name, d.Type) != "" && !exists {
		err = c.declareWithQueue(ctx, cmd)
	} else {
		_, err = c.propose(ctx, cmd)
	}
	if err == nil && !exists {
		for _, note := range declare.IneffectiveOnExchange(d.Type, d.Arguments) {
			c.service.cfg.Log.Warn("exchange argument has no effect", "exchange", d.Name, "vhost", c.vhost,
				"argument", note.Argument, "reason", note.Reason)
		}
	}
	return refusal(err)
}

// declareWithQueue declares a delayed or history exchange and its own queue in one command.
func (c *topology) declareWithQueue(ctx context.Context, cmd *state.DeclareExchange) error {
	hold, err := declare.HoldingQueue(cmd, c.service.cfg.Declare, rand.Uint64())
	if err != nil {
		return err
	}
	both, err := state.NewImport([]state.Command{cmd, hold})
	if err == nil {
		_, err = c.propose(ctx, both)
	}
	return err
}

// ExchangeDelete implements door.ChannelBackend; deleting what does not exist is no error (RabbitMQ since 3.2).
func (c *topology) ExchangeDelete(ctx context.Context, d door.ExchangeDelete) error {
	if err := c.access.exchange("configure", d.Name); err != nil {
		return err
	}
	err := c.service.deleteExchange(ctx, c.queues, &state.DeleteExchange{Vhost: c.vhost, Name: d.Name, IfUnused: d.IfUnused}, c.sess.actor(), c.propose)
	if err == nil {
		c.warnOfDependents(d.Name)
	}
	return deletionRefusal(err)
}

// warnOfDependents logs the queues and exchanges that still send messages to an exchange which the client has deleted.
func (c *topology) warnOfDependents(exchange string) {
	var d info.ExchangeDependents
	c.service.cfg.Node.View(func(st *state.State) { d = routing.Dependents(st, c.vhost, exchange) })
	if warning := d.Warning(exchange); warning != "" {
		c.service.summarised.Warn("deleted exchange is still in use", "exchange", exchange, "vhost", c.vhost, "by", c.sess.actor().String(),
			"reason", warning)
	}
}

// ExchangeBind implements door.ChannelBackend.
func (c *topology) ExchangeBind(ctx context.Context, b door.Binding) error {
	return c.bind(ctx, b, state.KindExchange)
}

// ExchangeUnbind implements door.ChannelBackend.
func (c *topology) ExchangeUnbind(ctx context.Context, b door.Binding) error {
	return c.unbind(ctx, b, state.KindExchange)
}

// QueueBind implements door.ChannelBackend.
func (c *topology) QueueBind(ctx context.Context, b door.Binding) error {
	return c.bind(ctx, b, state.KindQueue)
}

// QueueUnbind implements door.ChannelBackend.
func (c *topology) QueueUnbind(ctx context.Context, b door.Binding) error {
	return c.unbind(ctx, b, state.KindQueue)
}

// bind checks and adds a binding whose destination is of the given kind. A binding from a history exchange also replays that
// history.
func (c *topology) bind(ctx context.Context, b door.Binding, kind state.Kind) error {
	binding, err := c.checkedBinding(b, kind)
	if err != nil {
		return err
	}
	if b.Source == state.EventExchange {
		if err := c.provideEventExchange(ctx); err != nil {
			return err
		}
	}
	source, _ := c.service.cfg.Routes.Exchange(c.vhost, b.Source)
	if err := declare.CheckBinding(source.Type, b); err != nil {
		return cmp.Or(c.refuseIfMissing(b.Destination, kind), err) // in RabbitMQ's order
	}
	if kind == state.KindExchange && source.Type == exchange.LocalRandom {
		return door.Errorf(door.PreconditionFailed, "only queues can be bound to an exchange of the type %s", source.Type)
	}
	if kind == state.KindQueue && state.IsHoldingQueue(b.Destination) {
		c.service.cfg.Log.Warn("binding has no effect", "queue", b.Destination, "vhost", c.vhost, "reason", "no binding leads to Warren's own queues")
	}
	if source.Type == exchange.History {
		return c.bindWithHistory(ctx, binding)
	}
	_, err = c.propose(ctx, &state.Bind{Binding: binding, Owner: c.sess.owner()})
	return refusal(err)
}

// find answers a passive declaration: it returns nil once every serving node knows the queue or exchange. A name that this node
// lacks may have been declared through another node, so find catches up with the metadata before it refuses. An exchange that this
// node has may have been deleted, so find refreshes first. For a queue, the later call to its master shows that.
func (c *topology) find(ctx context.Context, name string, kind state.Kind) error {
	node := c.service.cfg.Node
	if kind == state.KindExchange && c.refuseIfMissing(name, kind) == nil {
		if err := node.Refresh(ctx); err != nil {
			return refusalOr(ctx, err)
		}
	}
	if c.refuseIfMissing(name, kind) != nil {
		if err := node.CatchUp(ctx); err != nil {
			return refusalOr(ctx, err)
		}
		if err := c.refuseIfMissing(name, kind); err != nil {
			return err
		}
	}
	return node.AwaitRoute(ctx, state.RouteOf(kind, c.vhost, name))
}

// refuseIfMissing returns the refusal for a queue or exchange that this node does not know, or for another connection's
// exclusive queue. Otherwise it returns nil.
func (c *topology) refuseIfMissing(name string, kind state.Kind) error {
	if kind == state.KindQueue {
		_, err := c.sess.queue(name)
		return err
	}
	if _, exists := c.service.cfg.Routes.Exchange(c.vhost, name); !exists {
		return door.Errorf(door.NotFound, "no exchange '%s' in vhost '%s'", name, c.vhost)
	}
	return nil
}

// unbind checks and removes a binding; one that does not exist is no error. The removal is marked as foreign unless MQTT or a
// mover makes it, so that an MQTT session can notice that it has lost a subscription.
func (c *topology) unbind(ctx context.Context, b door.Binding, kind state.Kind) error {
	binding, err := c.checkedBinding(b, kind)
	if err != nil {
		return err
	}
	by := c.sess.info
	// A client ID marks an MQTT client, and ProtocolFanOut the node's own session for MQTT subscribers without a queue.
	foreign := by.User.ClientID == "" && by.Protocol != info.ProtocolFanOut && !by.IsMover()
	_, err = c.propose(ctx, &state.Unbind{Binding: binding, Owner: c.sess.owner(), Foreign: foreign})
	if errors.Is(err, state.ErrNotFound) {
		return nil // as RabbitMQ since 3.2
	}
	return refusal(err)
}

// checkedBinding checks the permissions to add or remove a binding, and returns the binding in the form in which the metadata
// store it.
func (c *topology) checkedBinding(b door.Binding, kind state.Kind) (state.Binding, error) {
	if err := c.access.binding(b, kind); err != nil {
		return state.Binding{}, err
	}
	binding, err := declare.Binding(c.vhost, b, kind)
	c.service.cfg.Node.View(func(s *state.State) { binding = declare.StoredBinding(s, binding) })
	return binding, err
}

// QueueDeclare implements door.ChannelBackend. It creates or finds the queue, and asks its master for the counts. If a queue that
// existed before is deleted between those steps, it is declared again, up to declareAttempts times.
func (c *topology) QueueDeclare(ctx context.Context, d door.QueueDeclare) (door.QueueInfo, error) {
	c.service.cfg.Traffic.Node.Count(info.QueueDeclared, 1)
	if isReplyName(d.Name) { // clients declare such a name to check whether the requester is still there
		if !c.service.awaitsReplies(ctx, d.Name) {
			return door.QueueInfo{}, noQueueError(d.Name, c.vhost)
		}
		return door.QueueInfo{Name: d.Name, Consumers: 1}, nil
	}
	for attempt := 1; ; attempt++ {
		created, err := c.provideQueue(ctx, d)
		if err != nil {
			return door.QueueInfo{}, err
		}
		about, gone, err := c.describeQueue(ctx, d)
		about.Created = created
		// The queue was created and deleted at once; declaring it again would undo the deletion. Only a mover needs the queue to exist for
		// its next messages.
		if gone && created && !c.sess.info.IsMover() {
			return door.QueueInfo{Name: d.Name}, nil
		}
		if !gone || d.Passive || attempt == declareAttempts {
			return about, err
		}
	}
}

// declareAttempts is how often a declaration is tried if its queue is deleted before the answer. That happens to an auto-delete
// queue that has just lost its last consumer.
const declareAttempts = 5

// provideQueue creates a queue, or finds it for a passive declaration.
func (c *topology) provideQueue(ctx context.Context, d door.QueueDeclare) (created bool, err error) {
	defer c.renewWhileWaiting(ctx, d.Name)() // keeps a queue with x-expires from expiring meanwhile
	if !d.Passive {
		return c.createQueue(ctx, d)
	}
	if err := c.access.checkVHost(); err != nil {
		return false, err
	}
	return false, c.find(ctx, d.Name, state.KindQueue)
}

// describeQueue returns the counts that answer a declaration, and makes the queue a mover's destination. With an error, gone says
// whether the queue has been deleted meanwhile.
func (c *topology) describeQueue(ctx context.Context, d door.QueueDeclare) (_ door.QueueInfo, gone bool, _ error) {
	q, err := c.sess.queue(d.Name)
	if err != nil {
		var e *door.Error
		return door.QueueInfo{}, errors.As(err, &e) && e.Code == door.NotFound, err
	}
	if c.sess.info.IsMover() {
		c.moverQueue = q
	}
	if q.Status == state.QueueDown && !q.AwaitsRecovery() {
		return door.QueueInfo{}, false, down(q)
	}
	// This check precedes the count, so that the count includes the messages that another copy has brought back.
	if err := c.refuseIfWholeRequired(ctx, q, d); err != nil {
		return door.QueueInfo{}, false, err
	}
	messages, consumers, err := c.queues.Depth(ctx, c.service.proxy(q))
	if err != nil {
		return door.QueueInfo{}, errors.Is(err, protocol.ErrDeleted) || errors.Is(err, origin.ErrClosed), callError(q, err)
	}
	return door.QueueInfo{Name: d.Name, Messages: uint32(messages), Consumers: uint32(consumers)}, false, nil
}

// refuseIfWholeRequired refuses a passive declaration with the argument queue.ArgIfWhole while lost messages may still come back. That needs
// another copy, so a queue with one member is never refused.
func (c *topology) refuseIfWholeRequired(ctx context.Context, q *state.Queue, d door.QueueDeclare) error {
	if !d.Passive || d.Arguments[queue.ArgIfWhole] != true || len(q.Members) < 2 {
		return nil
	}
	return c.service.refuseIfIncomplete(ctx, q)
}

// refuseIfIncomplete returns a refusal if q has lost messages that another copy may still bring back.
func (s *Service) refuseIfIncomplete(ctx context.Context, q *state.Queue) error {
	awaits, err := s.cfg.AwaitsCopy(ctx, q)
	if err != nil || !awaits {
		return refusal(err)
	}
	return door.Errorf(door.PreconditionFailed,
		"queue '%s' in vhost '%s' may get lost messages back from another copy", q.Name, q.Vhost)
}

// mayDeclare checks a declaration against what this node knows. An existing queue must be equivalent to the declaration. For a new
// queue, the user needs the permissions for its dead letter exchange.
func (c *topology) mayDeclare(d door.QueueDeclare) error {
	if q, ok := c.service.cfg.Routes.Queue(c.vhost, d.Name); ok {
		d, _, err := c.service.resolve(c.vhost, d)
		if err != nil {
			return err
		}
		return refusal(declare.SameQueue(q, d, c.sess.owner()))
	}
	return c.access.targets(state.KindQueue, d.Name, d.Arguments["x-dead-letter-exchange"])
}

// awaitRecovery waits for a queue that is down but about to be recovered, because the metadata refuse to declare a queue that is
// down. Afterwards it checks the permission to configure again.
func (c *topology) awaitRecovery(ctx context.Context, name string) error {
	q, ok := c.service.cfg.Routes.Queue(c.vhost, name)
	if !ok || !q.AwaitsRecovery() {
		return nil
	}
	_, _, _ = c.queues.Depth(ctx, c.service.proxy(q)) // only to wait; the metadata then show the outcome
	if err := c.service.cfg.Node.CatchUp(ctx); err != nil {
		return err
	}
	return c.access.checkConfigure(name)
}

// createQueue checks and proposes a queue, and reports whether that has created it. An equivalent queue that exists already is no
// error. The arguments of a new queue that have no effect are logged.
func (c *topology) createQueue(ctx context.Context, d door.QueueDeclare) (created bool, _ error) {
	if err := c.access.checkConfigure(d.Name); err != nil {
		return false, err
	}
	if c.mayDeclare(d) != nil { // the queue that is in the way may have been deleted through another node
		if err := c.service.cfg.Node.CatchUp(ctx); err != nil {
			return false, err
		}
		if err := c.awaitRecovery(ctx, d.Name); err != nil {
			return false, err
		}
		if err := c.mayDeclare(d); err != nil {
			return false, c.sess.refuseDeclaration(d, err)
		}
	}
	cmd, err := c.service.QueueCommand(c.vhost, d, c.sess.owner())
	if err != nil {
		return false, err
	}
	// HomeNode, if set, is the node on whose behalf the connection declares its queues.
	if home := c.sess.info.User.HomeNode; home != "" {
		cmd.Node = home
	}
	var r state.Result
	if d.Exclusive {
		r, err = c.sess.declareExclusive(ctx, cmd)
	} else {
		r, err = c.propose(ctx, cmd)
	}
	if err != nil {
		return false, c.sess.refuseDeclaration(d, refusal(err))
	}
	c.sess.noteDeclared(r.Queue, cmd)
	if r.Created {
		for _, note := range declare.Ineffective(d.Arguments) {
			if d.ServerNamed && !c.service.firstOccurrence(note) { // a client may declare such a queue for each request
				continue
			}
			c.service.cfg.Log.Warn("queue argument has no effect", "queue", d.Name, "vhost", c.vhost,
				"argument", note.Argument, "reason", note.Reason, logcategory.Queue.Attr())
		}
	}
	return r.Created, nil
}

// QueueDelete implements door.ChannelBackend. Deleting a queue that does not exist is no error.
func (c *topology) QueueDelete(ctx context.Context, d door.QueueDelete) (uint32, error) {
	ctx, done := c.sess.whileAllowed(c.sess.asAuthor(ctx), d.Name, c.access.checkConfigure)
	defer done()
	if err := c.access.checkConfigure(d.Name); err != nil {
		return 0, err
	}
	if err := c.service.cfg.Node.CatchUp(ctx); err != nil { // the queue may have been declared through another node
		return 0, refusalOr(ctx, err)
	}
	q, err := c.sess.queue(d.Name)
	if err != nil {
		var e *door.Error
		if errors.As(err, &e) && e.Code == door.NotFound {
			return 0, nil // RabbitMQ since 3.2
		}
		return 0, err
	}
	n, _, err := c.service.deleteQueue(ctx, c.queues, q, Deletion{
		By: c.sess.actor(), IfUnused: d.IfUnused, IfEmpty: d.IfEmpty, byApplication: !c.sess.info.User.ByHTTP, owner: c.sess.owner(),
	})
	if errors.Is(err, protocol.ErrDeleted) || errors.Is(err, origin.ErrClosed) {
		return 0, nil // another client was faster
	}
	return uint32(n), refusalOr(ctx, callError(q, err))
}
