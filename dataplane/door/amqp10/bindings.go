package amqp10

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/url"
	"strings"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp10/convert"
	"warren/dataplane/message/amqp10wire"
)

// bind handles POST /bindings on the management link. It binds a queue or an exchange, as the request's body describes.
func (m management) bind(body any) error {
	var b door.Binding
	var exchange string
	err := readFields(body, map[string]any{
		"source": &b.Source, "destination_queue": &b.Destination, "destination_exchange": &exchange,
		"binding_key": &b.RoutingKey, "arguments": &b.Arguments,
	})
	switch {
	case err != nil:
		return err
	case (b.Destination == "") == (exchange == ""):
		return badRequest("a binding needs either destination_queue or destination_exchange")
	case exchange == "":
		return m.channel.QueueBind(m.ctx, b)
	}
	b.Destination = exchange
	return m.channel.ExchangeBind(m.ctx, b)
}

// bindingQuery selects the bindings with one source, destination and routing key, which differ only in their arguments. hash, if given,
// identifies one of them; see argumentsHash.
type bindingQuery struct {
	door.Binding
	toExchange bool
	hash       string
	arguments  []door.Table // the arguments of each matching binding
}

// findBindings parses the query string of a request, and looks up the bindings that match it.
func (m management) findBindings(query string) (q bindingQuery, err error) {
	v, err := url.ParseQuery(query)
	if err != nil || !v.Has("src") || !v.Has("key") || v.Has("dstq") == v.Has("dste") {
		return q, badRequest("%.200q must have src, key, and either dstq or dste", query)
	}
	q.Source, q.Destination, q.RoutingKey = v.Get("src"), cmp.Or(v.Get("dstq"), v.Get("dste")), v.Get("key")
	q.toExchange, q.hash = v.Has("dste"), v.Get("args")
	if err = checkNames(q.Source, q.Destination, q.RoutingKey); err == nil {
		q.arguments, err = m.channel.Links().BindingArguments(m.ctx, q.Binding, q.toExchange)
	}
	return q, err
}

// argumentsHash returns a digest that identifies a binding's arguments in its management path.
func argumentsHash(args door.Table) string {
	if len(args) == 0 {
		return ""
	}
	sum := sha256.Sum256(amqp10wire.Append(nil, convert.Map[string](args)))
	return base64.RawURLEncoding.EncodeToString(sum[:12])
}

// listBindings handles GET /bindings. The location of each binding in the answer is the path for deleting it.
func (m management) listBindings(query string) (response, error) {
	q, err := m.findBindings(query)
	kind, list := "queue", []any{}
	if q.toExchange {
		kind = "exchange"
	}
	for _, args := range q.arguments {
		list = append(list, convert.Map[string](door.Table{
			"source": q.Source, "destination_" + kind: q.Destination, "binding_key": q.RoutingKey,
			"arguments": convert.Map[string](args),
			"location": fmt.Sprintf("/bindings/src=%s;dst%c=%s;key=%s;args=%s", convert.Escape(q.Source), kind[0],
				convert.Escape(q.Destination), convert.Escape(q.RoutingKey), argumentsHash(args)),
		}))
	}
	return response{"200", list}, err
}

// segmentAsQuery turns a path segment of the form a=1;b=2 into a query string.
var segmentAsQuery = strings.NewReplacer(";", "&", "&", "%26", "+", "%2B")

// unbind handles DELETE /bindings/SEGMENT. Deleting a missing binding is not an error.
func (m management) unbind(segment string) error {
	q, err := m.findBindings(segmentAsQuery.Replace(segment))
	for _, args := range q.arguments {
		if argumentsHash(args) == q.hash {
			q.Arguments = args
		}
	}
	switch {
	case err != nil || argumentsHash(q.Arguments) != q.hash: // the binding is gone already
		return err
	case q.toExchange:
		return m.channel.ExchangeUnbind(m.ctx, q.Binding)
	}
	return m.channel.QueueUnbind(m.ctx, q.Binding)
}
