package simulation

import (
	"context"
	"errors"
	"fmt"

	rabbit "github.com/rabbitmq/amqp091-go"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// source picks this cluster or the far one.
func (e *errand) source() (c *Cluster, uri string) {
	if e.rng.IntN(2) == 0 {
		return e.c.far, farURI
	}
	return e.c, "amqp://"
}

// destination may have so little room that messages wait at the source until they are collected.
func (e *errand) destination() string {
	return e.declare(e.c, "to", oneOf(e.rng, nil, rabbit.Table{"x-max-length": 3, "x-overflow": "reject-publish"}))
}

// shovel sets the errand's shovel, with some settings of its source.
func (e *errand) shovel(uri, to, source string, args ...any) {
	destination := oneOf(e.rng, `"dest-queue":%q`, `"dest-queue":%q,"dest-add-forward-headers":true,"dest-add-timestamp-header":true`,
		`"dest-queue":%q,"dest-publish-properties":{"app_id":"errand"}`)
	e.set("shovel", `{"src-uri":%q,%s,"dest-uri":"amqp://",%s,"reconnect-delay":1}`,
		uri, fmt.Sprintf(source, args...), fmt.Sprintf(destination, to))
}

// moveBacklog has a shovel that removes itself when it has moved the queue's length, or a number.
func (e *errand) moveBacklog() {
	c, uri := e.source()
	from, to := e.declare(c, "from", nil), e.name+" to" // the shovel declares that
	if e.rng.IntN(2) == 0 {
		e.destination() // the shovel waits for room, and so meets more faults
	}
	count := e.send(c, "", from)
	byNumber, end := e.rng.IntN(2) == 0, `"queue-length"`
	if byNumber {
		end = fmt.Sprint(1 + e.rng.IntN(count))
	}
	e.shovel(uri, to, `"src-queue":%q,"src-delete-after":%s`, from, end)
	_ = e.pace.rest(e.ctx, e.rng) // the next steps end with the context
	if !byNumber {
		e.collect(to, nil)
		e.step("the shovel has removed itself", func() error {
			left, err := e.parameters(e.name + " ")
			if len(left) > 0 { // what it repeats after a fault needs room, too
				return errors.Join(errors.New("it is still there"), e.connect(e.c, func(_ context.Context, ch *rabbit.Channel) error {
					_, err := ch.QueuePurge(to, false)
					return err
				}))
			}
			return err
		})
		return
	}
	e.collect(to, func() { _ = e.drain(c, from) }) // what the shovel leaves is still in the source
}

// followExchange has a shovel from an exchange, which gets another key, and perhaps its source in the other cluster.
func (e *errand) followExchange() {
	to := e.destination()
	for i := range 1 + e.rng.IntN(3) {
		c, uri := e.source()
		key := fmt.Sprint(e.name, ".", i)
		e.shovel(uri, to, `"src-exchange":"amq.direct","src-exchange-key":%q`, key)
		e.send(c, "amq.direct", key)
	}
	e.collect(to, nil)
}

// copyStream has a shovel from a stream, which keeps its place through edits.
func (e *errand) copyStream() {
	c, uri := e.source()
	from, to := e.declare(c, "from", rabbit.Table{"x-queue-type": "stream"}), e.destination()
	start := oneOf(e.rng, `"first"`, "0", `"1D"`)
	for range 1 + e.rng.IntN(3) {
		e.send(c, "", from)
		e.shovel(uri, to, `"src-queue":%q,"src-consumer-args":{"x-stream-offset":%s},"src-prefetch-count":%d%s`,
			from, start, 1+e.rng.IntN(20), oneOf(e.rng, "", `,"src-delete-after":1000000`))
		e.collect(to, nil)
	}
}

// federateExchange has a link whose queue at the upstream is replaced, or which follows another exchange there. In the end, another
// policy may displace that of the link while messages wait.
func (e *errand) federateExchange() {
	own, to := e.name+" exchange", e.destination()
	e.on(e.c, "declare "+own, func(_ context.Context, ch *rabbit.Channel) error {
		return errors.Join(ch.ExchangeDeclare(own, "fanout", true, true, false, false, nil), ch.QueueBind(to, "", own, false, nil))
	})
	followed := own
	for i := range 1 + e.rng.IntN(3) {
		if i > 0 && e.rng.IntN(2) == 0 {
			followed = fmt.Sprint(own, i)
		}
		e.set("federation-upstream", `{"uri":%q,"exchange":%q,"expires":%d,"queue-type":%q,"reconnect-delay":1}`,
			farURI, followed, 86_400_000+i, oneOf(e.rng, "classic", "quorum"))
		if i == 0 {
			e.federate(own)
		}
		e.send(e.c.far, followed, "")
	}
	if e.rng.IntN(2) == 0 {
		e.displacePolicy(own)
	}
	e.collect(to, nil)
}

// federate has an exchange follow the errand's upstream, directly or by a set.
func (e *errand) federate(exchange string) {
	key, upstream := "federation-upstream", e.meant
	if e.rng.IntN(2) == 0 {
		key += "-set"
		e.set(key, `[{"upstream":%q}]`, e.name+" ")
	}
	policy := info.Policy{
		VHost: "/", Name: e.name + " ", Pattern: "^" + exchange + "$", ApplyTo: "exchanges",
		Definition: info.JSON(fmt.Sprintf(`{%q:%q}`, key, e.name+" ")),
	}
	e.meant = upstream
	e.step("federate "+exchange, func() error {
		return e.ask(e.c, func(ctx context.Context, a admin.Node) error { return admin.SetPolicy.Do(ctx, a, policy) })
	})
}

// displacePolicy sets a policy for mirroring that takes precedence over the policy of an exchange, and so ends the exchange's link.
func (e *errand) displacePolicy(exchange string) {
	policy := info.Policy{
		VHost: "/", Name: e.name + " mirrors", Pattern: "^" + exchange + "$", ApplyTo: "all", Priority: 1, Definition: info.JSON(`{"ha-mode":"all"}`),
	}
	e.step("displace the policy of "+exchange, func() error {
		return e.ask(e.c, func(ctx context.Context, a admin.Node) error { return admin.SetPolicy.Do(ctx, a, policy) })
	})
}
