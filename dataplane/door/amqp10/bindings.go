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

// bindingQuery names the bindings that differ only in their arguments.
type bindingQuery struct {
	door.Binding
	toExchange bool
	hash       string
	arguments  []door.Table // of each of them
}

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

// argumentsHash stands for a binding's arguments in its path.
func argumentsHash(args door.Table) string {
	if len(args) == 0 {
		return ""
	}
	sum := sha256.Sum256(amqp10wire.Append(nil, convert.Map[string](args)))
	return base64.RawURLEncoding.EncodeToString(sum[:12])
}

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

var segmentAsQuery = strings.NewReplacer(";", "&", "&", "%26", "+", "%2B")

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
