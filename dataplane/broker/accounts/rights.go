package accounts

import (
	"context"

	"warren/dataplane/amqp"
)

// serviceRights are the permissions of a user whom a service knows. Its approvals are cached.
type serviceRights struct {
	asked *asked
	name  string
	// identity is what else the service's answers depend on, besides the name.
	identity string
	decide   func(context.Context, amqp.Question) (bool, error)
	answers  answers
}

// Allows implements amqp.Rights.
func (r *serviceRights) Allows(q amqp.Question) bool {
	if r.answers.has(q) {
		return true
	}
	a := r.asked
	key := a.memory.key(a.name, "permission", r.name, r.identity, q.Kind, q.VHost, q.Permission, q.Name, q.RoutingKey,
		q.Address, q.ClientID)
	known, until := a.memory.get(key)
	if known == nil {
		era := a.memory.presentEra()
		if !r.ask(q) {
			return false
		}
		until = a.memory.put(key, &Account{Name: r.name}, era)
	}
	r.answers.add(q, until)
	return true
}

// ask asks the service, whose connection would be waited for in any case: a client that is gone does not cut it short.
func (r *serviceRights) ask(q amqp.Question) bool {
	ctx, cancel := context.WithTimeout(context.Background(), maxWait)
	defer cancel()
	about := []any{"service", r.asked.name, "user", r.name, "vhost", q.VHost, "permission", q.Permission, "kind", q.Kind, "name", q.Name}
	done, ok := r.asked.turn(ctx)
	if !ok {
		r.asked.log.Warn("permission refused: too many requests are waiting for the authorisation service", about...)
		return false
	}
	defer done()
	ok, err := r.decide(ctx, q)
	r.asked.note(err)
	if err != nil {
		r.asked.log.Warn("permission refused: the authorisation service is unavailable", append(about, "error", err)...)
	}
	return ok && err == nil
}

// clientIDVariable is the name under which RabbitMQ gives a service the client identifier of a question.
func clientIDVariable(q amqp.Question) string {
	if q.Kind == amqp.KindTopic {
		return "variable_map.client_id"
	}
	return "client_id"
}
