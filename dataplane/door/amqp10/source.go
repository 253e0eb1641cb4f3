package amqp10

import (
	"fmt"
	"math"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp10/convert"
	"warren/dataplane/message/amqp10wire"
	"warren/dataplane/message/field"
)

// The capabilities that a client can set on the source of a receiving link.
const (
	// volatileQueue turns a dynamic source into direct reply-to.
	volatileQueue amqp10wire.Symbol = "rabbitmq:volatile-queue"
	// JMS clients set these to mark a subscription, as opposed to browsing a queue.
	topic          amqp10wire.Symbol = "topic"
	temporaryTopic amqp10wire.Symbol = "temporary-topic"
)

// streamFilters maps RabbitMQ's stream filters to the equivalent consumer arguments.
var streamFilters = map[string]string{
	"rabbitmq:stream-offset-spec": "x-stream-offset", "rabbitmq:stream-filter": "x-stream-filter",
	"rabbitmq:stream-match-unfiltered": "x-stream-match-unfiltered",
}

var errFilters = unsupported("Filters on queues are", "read a stream instead")

var outcomes = amqp10wire.ArrayOf[amqp10wire.Symbol](
	"amqp:accepted:list", "amqp:rejected:list", "amqp:released:list", "amqp:modified:list")

// attach sets up a receiving link: it resolves the source to a queue, and starts a consumer on it.
func (l *consumer) attach(a, answer *amqp10wire.Attach) (err error) {
	if a.Source == nil {
		if a.Source, err = l.storedSource(); err != nil {
			return err
		}
		answer.Source = a.Source
	}
	s, d, source := l.session, &l.session.delivering, a.Source
	l.convert, l.maxSize = s.conn.cfg.Convert, a.MaxMessageSize
	l.management = source.Address == managementAddress && !source.Dynamic // the link receives the answers to management requests
	l.settled = a.SendMode == amqp10wire.SendSettled || l.management
	if l.settled {
		answer.SendMode = amqp10wire.SendSettled
	} else {
		answer.SendMode = amqp10wire.SendUnsettled
	}
	answer.SettleSecond, answer.MaxMessageSize = a.SettleSecond, a.MaxMessageSize
	source.DefaultOutcome, source.Outcomes = amqp10wire.KindReleased.With(), outcomes
	if l.management {
		answer.Properties = a.Properties
		return s.channel.AdmitLink() // such a link has no consumer, and only needs memory
	}
	d.attached++
	request := door.Consume{Tag: fmt.Sprintf("link-%d", d.attached), Credited: true}
	if request.Arguments, err = consumerArguments(a); err != nil {
		return err
	}
	if err := l.findQueue(source, &request); err != nil {
		return err
	}
	request.Queue, l.tag = l.queue, request.Tag
	request.Exclusive = source.Has(temporaryTopic) // a temporary topic is one queue, so several subscribers would split its messages
	others := len(d.byTag)
	d.byTag[l.tag] = l
	if err := s.channel.Consume(s.ctx, request, others); request.Exclusive && hasKind(err, door.InExclusiveUse) {
		return unsupported("A second subscriber of a temporary topic is", "subscribe to /topic/KEY")
	} else if err != nil {
		return err
	}
	if request.NoAck { // only direct reply-to sets NoAck
		l.queue = s.channel.Links().ReplyName(l.tag)
	}
	if source.Dynamic {
		setDynamicAddress(source, l.queue)
	}
	return nil
}

// findQueue finds or creates the queue of a source, and adapts the consume request to the queue's type.
func (l *consumer) findQueue(source *amqp10wire.Terminus, request *door.Consume) error {
	var q door.QueueDetails
	// from.first marks an address in RabbitMQ's first format (v1), such as /exchange/NAME/KEY. Only that format lets a source name an
	// exchange, to which the link then subscribes.
	from, err := parseAddress(source.Address)
	l.convert.KeyAsSubject = err == nil && from.first
	switch {
	case source.Dynamic && source.Has(volatileQueue):
		l.queue, request.NoAck = door.DirectReplyTo, true
		if !l.settled {
			return unsupported("Direct reply-to with outcomes is", "ask for the snd-settle-mode settled")
		}
		return nil
	case source.Dynamic:
		err = l.declareTemporary()
	case err != nil:
	case from.isQueue():
		q, err = l.findOrDeclareQueue(from)
	case !from.first || from.exchange == "":
		err = amqp10wire.Errorf(amqp10wire.InvalidField, "bad address %.200q: a source is /queues/NAME", source.Address)
	case len(source.Filter) > 0:
		return errFilters
	default:
		q, err = l.subscribe(source, from)
	}
	l.removesMessages, l.countsDeliveries = q.Type != "stream", q.Type == "quorum"
	switch {
	case err != nil:
	case !l.removesMessages:
		request.Prefetch = math.MaxUint16
	// The mode "copy" asks to browse, unless the link has a queue of its own or is a JMS subscription.
	case source.DistributionMode == "copy" && !l.temporary && !l.durable && !source.Has(topic) && !source.Has(temporaryTopic):
		return unsupported("Browsing a queue is", "read a stream instead")
	case len(source.Filter) > 0:
		return errFilters
	}
	return err
}

// consumerArguments converts a link's priority and filters into consumer arguments.
func consumerArguments(a *amqp10wire.Attach) (door.Table, error) {
	var args amqp10wire.Map
	if priority := a.Properties.Get("rabbitmq:priority"); priority != nil {
		args = append(args, amqp10wire.Entry{Key: "x-priority", Value: priority})
	}
	for _, filter := range a.Source.Filter {
		name, _ := amqp10wire.Text(filter.Key)
		if d, described := filter.Value.(amqp10wire.Described); described {
			if descriptor, named := amqp10wire.Text(d.Descriptor); named {
				name = descriptor
			}
			filter.Value = d.Value
		}
		if streamFilters[name] == "" {
			return nil, unsupported(fmt.Sprintf("The filter %.80q, like all selectors and filter expressions, is", name),
				"route with an exchange, or use rabbitmq:stream-filter")
		}
		args = append(args, amqp10wire.Entry{Key: streamFilters[name], Value: filter.Value})
	}
	return argumentsOf(args)
}

// argumentsOf converts a map into a field table. It refuses a map that AMQP 0-9-1 would refuse as the arguments of a method.
func argumentsOf(m amqp10wire.Map) (door.Table, error) {
	t := convert.Table(m)
	if len(t) < len(m) {
		return nil, amqp10wire.Errorf(amqp10wire.InvalidField, "a key occurs twice, is no short text, or has a value of a rare type")
	}
	encoded, err := field.AppendTable(nil, t)
	if err == nil {
		err = field.CheckArguments(encoded)
	}
	if err != nil {
		return nil, amqp10wire.Errorf(amqp10wire.InvalidField, "%v", err)
	}
	return t, nil
}
