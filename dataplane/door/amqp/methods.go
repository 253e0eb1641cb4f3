package amqp

import (
	"context"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/codec"
)

// method handles everything but basic.publish, ack, nack and reject.
func (ch *channel) method(ctx context.Context, m codec.Method) error {
	switch m := m.(type) {
	case *codec.ExchangeDeclare, *codec.ExchangeDelete, *codec.ExchangeBind, *codec.ExchangeUnbind:
		return ch.exchangeMethod(ctx, m)
	case *codec.QueueDeclare, *codec.QueueDelete, *codec.QueuePurge, *codec.QueueBind, *codec.QueueUnbind:
		return ch.queueMethod(ctx, m)
	case *codec.BasicQos, *codec.BasicConsume, *codec.BasicCancel, *codec.BasicGet, *codec.BasicRecover, *codec.BasicRecoverAsync:
		return ch.basicMethod(ctx, m)
	case *codec.BasicCancelOk, *codec.ChannelFlowOk:
		return nil // answers to the server's own methods, for which the server does not wait
	case *codec.ChannelFlow:
		if !m.Active {
			return door.Errorf(door.NotImplemented, "active=false")
		}
		ch.out.reply(&codec.ChannelFlowOk{Active: true}, false)
		return nil
	case *codec.ConfirmSelect:
		return ch.confirmSelect(m)
	case *codec.TxSelect:
		return ch.txSelect()
	case *codec.TxCommit:
		return ch.txCommit(ctx)
	case *codec.TxRollback:
		return ch.txRollback()
	case *codec.AccessRequest:
		ch.out.reply(&codec.AccessRequestOk{Ticket: 1}, false)
		return nil
	}
	return door.Errorf(door.CommandInvalid, "unimplemented method")
}

// confirmSelect handles confirm.select, which a transactional channel may not use.
func (ch *channel) confirmSelect(m *codec.ConfirmSelect) error {
	if ch.tx != nil {
		return door.Errorf(door.PreconditionFailed, "cannot switch from tx to confirm mode")
	}
	ch.confirming = true
	ch.stats.confirm.Store(true)
	if !m.Nowait {
		ch.out.reply(&codec.ConfirmSelectOk{}, false)
	}
	return nil
}

// answer queues the reply ok unless err is set or the client has asked for no answer. It returns err.
func (ch *channel) answer(err error, noWait bool, ok codec.Method) error {
	if err == nil && !noWait {
		ch.out.reply(ok, false)
	}
	return err
}

// exchangeMethod handles the methods of the class exchange.
func (ch *channel) exchangeMethod(ctx context.Context, m codec.Method) error {
	switch m := m.(type) {
	case *codec.ExchangeDeclare:
		d := door.ExchangeDeclare{Name: m.Exchange, Type: m.Type, Passive: m.Passive, Durable: m.Durable,
			AutoDelete: m.AutoDelete, Internal: m.Internal, Arguments: m.Arguments}
		return ch.answer(ch.backend.ExchangeDeclare(ctx, d), m.NoWait, &codec.ExchangeDeclareOk{})
	case *codec.ExchangeDelete:
		err := ch.backend.ExchangeDelete(ctx, door.ExchangeDelete{Name: m.Exchange, IfUnused: m.IfUnused})
		return ch.answer(err, m.NoWait, &codec.ExchangeDeleteOk{})
	case *codec.ExchangeBind:
		b := door.Binding{Destination: m.Destination, Source: m.Source, RoutingKey: m.RoutingKey, Arguments: m.Arguments}
		return ch.answer(ch.backend.ExchangeBind(ctx, b), m.NoWait, &codec.ExchangeBindOk{})
	case *codec.ExchangeUnbind:
		b := door.Binding{Destination: m.Destination, Source: m.Source, RoutingKey: m.RoutingKey, Arguments: m.Arguments}
		return ch.answer(ch.backend.ExchangeUnbind(ctx, b), m.NoWait, &codec.ExchangeUnbindOk{})
	}
	return door.Errorf(door.CommandInvalid, "unimplemented method")
}

// queueName resolves the queue name of a method. An empty name means the queue that the channel declared last.
func (ch *channel) queueName(name string) (string, error) {
	if name != "" {
		return door.CleanName(name), nil
	}
	if ch.lastQueue == "" {
		return "", door.Errorf(door.NotFound, "no previously declared queue")
	}
	return ch.lastQueue, nil
}

// queueMethod handles the methods of the class queue.
func (ch *channel) queueMethod(ctx context.Context, m codec.Method) error {
	switch m := m.(type) {
	case *codec.QueueDeclare:
		return ch.queueDeclare(ctx, m)
	case *codec.QueueDelete:
		name, err := ch.queueName(m.Queue)
		if err != nil {
			return err
		}
		n, err := ch.backend.QueueDelete(ctx, door.QueueDelete{Name: name, IfUnused: m.IfUnused, IfEmpty: m.IfEmpty})
		return ch.answer(err, m.NoWait, &codec.QueueDeleteOk{MessageCount: n})
	case *codec.QueuePurge:
		name, err := ch.queueName(m.Queue)
		if err != nil {
			return err
		}
		n, err := ch.backend.QueuePurge(ctx, name)
		return ch.answer(err, m.NoWait, &codec.QueuePurgeOk{MessageCount: n})
	case *codec.QueueBind:
		b, err := ch.queueBinding(m.Queue, m.Exchange, m.RoutingKey, m.Arguments)
		if err != nil {
			return err
		}
		return ch.answer(ch.backend.QueueBind(ctx, b), m.NoWait, &codec.QueueBindOk{})
	case *codec.QueueUnbind:
		b, err := ch.queueBinding(m.Queue, m.Exchange, m.RoutingKey, m.Arguments)
		if err != nil {
			return err
		}
		return ch.answer(ch.backend.QueueUnbind(ctx, b), false, &codec.QueueUnbindOk{}) // queue.unbind has no no-wait flag
	}
	return door.Errorf(door.CommandInvalid, "unimplemented method")
}

// queueBinding makes the binding of queue.bind or queue.unbind. If both the queue and the routing key are empty, the name of the
// queue declared last stands for both (AMQP 0-9-1, queue.bind).
func (ch *channel) queueBinding(queue, exchange, key string, args door.Table) (door.Binding, error) {
	name, err := ch.queueName(queue)
	if err != nil {
		return door.Binding{}, err
	}
	if queue == "" && key == "" {
		key = name
	}
	return door.Binding{Destination: name, Source: exchange, RoutingKey: key, Arguments: args}, nil
}

func (ch *channel) queueDeclare(ctx context.Context, m *codec.QueueDeclare) error {
	// In a passive declaration, an empty name does not stand for the queue declared last.
	info, err := ch.backend.QueueDeclare(ctx, door.QueueDeclare{Name: m.Queue, Passive: m.Passive, Durable: m.Durable,
		Exclusive: m.Exclusive, AutoDelete: m.AutoDelete, Arguments: m.Arguments})
	if err != nil {
		return err
	}
	ch.lastQueue = info.Name
	return ch.answer(nil, m.NoWait, &codec.QueueDeclareOk{Queue: info.Name, MessageCount: info.Messages, ConsumerCount: info.Consumers})
}
