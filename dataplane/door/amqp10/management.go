package amqp10

import (
	"cmp"
	"errors"
	"net/url"
	"strings"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp10/convert"
	"warren/dataplane/message"
	"warren/dataplane/message/amqp10wire"
)

// managementAddress is the address of a pair of links with the same name, over which RabbitMQ's clients declare queues, exchanges and
// bindings. The requests resemble HTTP: the property subject carries the method or the status, and the property to carries the path.
const managementAddress = "/management"

const (
	// maxUnreadAnswers limits the answers that wait for the client to read them.
	maxUnreadAnswers = 1024
	// maxRequest bounds the body of a request, in bytes.
	maxRequest = 128 << 10
)

// management handles the management requests of a session.
type management struct{ *session }

type response struct {
	status string
	body   any
}

var noContent = response{status: "204"}

func badRequest(format string, args ...any) error {
	return amqp10wire.Errorf(amqp10wire.InvalidField, format, args...)
}

// serve carries out a request, and queues the answer on the receiving link with the name pair.
func (m management) serve(pair string, request *amqp10wire.Message) error {
	var to *consumer
	for _, l := range m.links {
		if l, ok := l.(*consumer); ok && l.management && l.name == pair {
			to = l
		}
	}
	if to == nil || int64(to.pending.Len())+to.unwritten.Load() >= maxUnreadAnswers {
		return amqp10wire.Errorf(amqp10wire.PreconditionFailed,
			"nobody reads the answers: attach a receiver with the same name to %s, and give it credit", managementAddress)
	}
	m.flush()
	method := request.Properties.Text(amqp10wire.Subject)
	r, err := m.dispatch(method, request.Properties.Text(amqp10wire.To), request.Encoded(amqp10wire.KindValue))
	if err != nil {
		if r, err = refusal(method, err); err != nil {
			return err
		}
	}
	properties := amqp10wire.Properties{amqp10wire.Subject: r.status, amqp10wire.CorrelationID: request.Properties[amqp10wire.MessageID]}
	b := amqp10wire.Append(nil, amqp10wire.KindProperties.With(properties[:]...))
	b = amqp10wire.Append(b, amqp10wire.KindApplicationProperties.Of(amqp10wire.Map{{Key: "http:response", Value: "1.1"}}))
	answer := message.Message{Body: amqp10wire.Append(b, amqp10wire.KindValue.Of(withLongBools(r.body)))}
	m.delivering.chargeMemory(&answer)
	to.pending.Push(delivery{receipt: receipt{link: to}, message: answer})
	m.delivering.markBusy(to)
	return nil
}

// withLongBools makes an answer use the long encoding of booleans, as RabbitMQ does. RabbitMQ's JavaScript client reads the short form of
// true as false.
func withLongBools(v any) any {
	switch v := v.(type) {
	case bool:
		return amqp10wire.LongBool(v)
	case amqp10wire.Map:
		for i := range v {
			v[i].Value = withLongBools(v[i].Value)
		}
	case []any:
		for i := range v {
			v[i] = withLongBools(v[i])
		}
	}
	return v
}

// refusal converts the error of a request into the response that RabbitMQ gives. An error that ends the session is returned instead.
func refusal(method string, err error) (response, error) {
	wireErr := toWireError(err)
	r := response{"400", wireErr.Description}
	e, fromDoor := errors.AsType[*door.Error](err)
	if fromDoor {
		r.body = strings.ToValidUTF8(e.Text, "?")
	}
	switch {
	case fromDoor && e.Kind == door.ReservedName:
		r.status = "403"
	case endsSession(err):
		return r, err
	case wireErr.Condition == amqp10wire.NotFound && method != "POST":
		r.status = "404"
	case wireErr.Condition == amqp10wire.PreconditionFailed && method == "PUT":
		r.status = "409"
	}
	return r, nil
}

// dispatch dispatches a request by its method and path. section is the encoded body.
func (m management) dispatch(method, target string, section []byte) (response, error) {
	body, err := bodyOf(section)
	if err != nil {
		return response{}, err
	}
	path, query, _ := strings.Cut(target, "?")
	segments := strings.Split(path, "/")
	var name string
	// Replace the object's name in the path by "*", so that the switch can match the path. A binding's name is left encoded for unbind.
	if len(segments) > 2 && segments[1] != "auth" {
		name, segments[2] = segments[2], "*"
		if segments[1] != "bindings" {
			if name, err = url.PathUnescape(name); err != nil || checkNames(name) != nil || door.CleanName(name) != name {
				return response{}, badRequest("bad name in %.200q", path)
			}
		}
	}
	switch method + " " + strings.Join(segments, "/") {
	case "GET /queues/*":
		return m.describeQueue("200", name)
	case "PUT /queues/*":
		return m.declareQueue(name, body)
	case "DELETE /queues/*":
		return countResponse(m.channel.QueueDelete(m.ctx, door.QueueDelete{Name: name}))
	case "DELETE /queues/*/messages":
		return countResponse(m.channel.QueuePurge(m.ctx, name))
	case "PUT /exchanges/*":
		return noContent, m.declareExchange(name, body)
	case "DELETE /exchanges/*":
		return noContent, m.channel.ExchangeDelete(m.ctx, door.ExchangeDelete{Name: name})
	case "POST /bindings":
		return noContent, m.bind(body)
	case "GET /bindings":
		return m.listBindings(query)
	case "DELETE /bindings/*":
		return noContent, m.unbind(name)
	case "PUT /auth/tokens":
		return noContent, m.renewToken(body)
	}
	return response{}, badRequest("there is no operation %.20s %.200q", method, path)
}

// bodyOf decodes the amqp-value section of a request. It returns nil if there is none.
func bodyOf(section []byte) (any, error) {
	if section == nil {
		return nil, nil
	}
	if len(section) > maxRequest {
		return nil, badRequest("a request has at most %d bytes", maxRequest)
	}
	v, _, err := amqp10wire.Decode(section)
	if err != nil {
		return nil, badRequest("cannot read the request: %v", err)
	}
	return v.(amqp10wire.Described).Value, nil
}

// readFields stores each entry of a request's map in the *bool, *string or *door.Table that fields has under its name.
func readFields(body any, fields map[string]any) (err error) {
	entries, ok := body.(amqp10wire.Map)
	if !ok {
		return badRequest("the body of the request must be a map")
	}
	for _, e := range entries {
		name, _ := amqp10wire.Text(e.Key)
		switch to := fields[name].(type) {
		case *bool:
			*to, ok = e.Value.(bool)
		case *string:
			*to, ok = amqp10wire.Text(e.Value)
			err = checkNames(*to)
		case *door.Table:
			args, isMap := e.Value.(amqp10wire.Map)
			ok = isMap || e.Value == nil
			*to, err = argumentsOf(args)
		default:
			ok = false
		}
		if !ok || err != nil {
			return cmp.Or(err, badRequest("the field %.80q is not known, or has the wrong type", name))
		}
	}
	return nil
}

// countResponse builds the response that reports how many messages were deleted.
func countResponse(messages uint32, err error) (response, error) {
	return response{"200", amqp10wire.Map{{Key: "message_count", Value: uint64(messages)}}}, err
}

func (m management) describeQueue(status, name string) (response, error) {
	q, err := m.channel.Links().FindQueue(m.ctx, name, true) // true: with the numbers of messages and consumers
	return response{status, convert.Map[string](door.Table{
		"name": name, "vhost": m.client.Info.VHost, "type": q.Type, "arguments": convert.Map[string](q.Arguments),
		"durable": q.Durable, "auto_delete": q.AutoDelete, "exclusive": q.Exclusive,
		"leader": q.Master, "replicas": amqp10wire.ArrayOf(q.Members...),
		"message_count": q.Messages, "consumer_count": uint32(q.Consumers),
	})}, err
}

func (m management) declareQueue(name string, body any) (response, error) {
	d := door.QueueDeclare{Name: name, Durable: true}
	err := readFields(body, map[string]any{
		"durable": &d.Durable, "exclusive": &d.Exclusive, "auto_delete": &d.AutoDelete, "arguments": &d.Arguments,
	})
	if err != nil || name == "" {
		return response{}, cmp.Or(err, badRequest("declare queue with empty name not allowed"))
	}
	q, err := m.channel.QueueDeclare(m.ctx, d)
	switch {
	case err != nil:
		return response{}, err
	case q.Created:
		return m.describeQueue("201", name)
	}
	return m.describeQueue("200", name)
}

func (m management) declareExchange(name string, body any) error {
	d := door.ExchangeDeclare{Name: name, Type: "direct", Durable: true}
	err := readFields(body, map[string]any{
		"type": &d.Type, "durable": &d.Durable, "auto_delete": &d.AutoDelete, "internal": &d.Internal,
		"arguments": &d.Arguments,
	})
	if err != nil {
		return err
	}
	return m.channel.ExchangeDeclare(m.ctx, d)
}

// renewToken replaces the connection's access token. If the token is refused, it closes the connection, as RabbitMQ does.
func (m management) renewToken(body any) error {
	token, ok := body.([]byte)
	if !ok {
		return badRequest("the token must be a binary")
	}
	err := m.client.Session.UpdateSecret(m.ctx, string(token), "management link")
	if err != nil {
		m.conn.fail(amqp10wire.Errorf(amqp10wire.UnauthorizedAccess, "%v", err))
	}
	return err
}
