package management

import (
	"hash/fnv"
	"net/url"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/broker/declare"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/field"
	"warren/metadata/state"
)

// exchange is an exchange as the API returns it.
type exchange struct {
	info.Exchange
	CreatedBy    string         `json:"user_who_performed_action"`
	MessageStats *info.Messages `json:"message_stats,omitempty"`
	// The fields below are set only in the response about a single exchange.
	Incoming any `json:"incoming,omitempty"`
	Outgoing any `json:"outgoing,omitempty"`
}

// describeExchange returns x in the API's form, without statistics. CreatedBy is always RabbitMQ's name for its internal user.
func describeExchange(x info.Exchange) exchange {
	return exchange{Exchange: x, CreatedBy: "rmq-internal"}
}

func (r *request) listExchanges() (any, error) {
	if err := r.loadVisibleVHosts(); err != nil {
		return nil, err
	}
	var all []exchange
	for _, vhost := range r.vhosts() {
		some, err := admin.ListExchanges.All(r.Context(), r.node(), admin.ObjectName{VHost: vhost})
		if err != nil {
			return nil, err
		}
		for _, x := range some {
			all = append(all, describeExchange(x))
		}
	}
	// known lists the fields that are set without the expensive fillExchangeStats.
	known := []string{"name", "vhost", "type", "durable", "auto_delete", "internal", "arguments", "policy", "user_who_performed_action"}
	return list[exchange]{all: all, name: func(x *exchange) string { return x.Name }, complete: r.fillExchangeStats, known: known, sample: sampleRows(r, (*exchange).subject)}, nil
}

// fillExchangeStats fills in the message statistics of exchanges.
func (r *request) fillExchangeStats(all []exchange) error {
	traffic, err := r.traffic(true) // true: by exchange, not by virtual host
	for i := range all {
		all[i].MessageStats = traffic[[2]string{all[i].VHost, all[i].Name}]
	}
	return err
}

// findExchange looks up an exchange in the path's virtual host. The default exchange is named amq.default or "".
func (r *request) findExchange(name string) (info.Exchange, bool, error) {
	all, err := admin.ListExchanges.All(r.Context(), r.node(), admin.ObjectName{VHost: r.path["vhost"], Name: amqpExchangeName(name)})
	i := slices.IndexFunc(all, func(x info.Exchange) bool { return x.Name == amqpExchangeName(name) })
	if err != nil || i < 0 {
		return info.Exchange{}, false, err
	}
	return all[i], true, nil
}

// subject identifies the exchange's time series, from which a response gets the samples that the request asks for.
func (x *exchange) subject() subject {
	return subject{kind: admin.SeriesExchange, vhost: x.VHost, names: []string{x.Name}}
}

func (r *request) getExchange() (any, error) {
	x, ok, err := r.findExchange(r.path["name"])
	if err != nil {
		return nil, err
	}
	if !ok {
		return nil, notFound()
	}
	out := []exchange{describeExchange(x)}
	out[0].Incoming, out[0].Outgoing = []any{}, []any{}
	if err := r.fillExchangeStats(out); err != nil {
		return nil, err
	}
	return r.withSamples(out[0], out[0].subject())
}

// putExchange declares an exchange. The lookup before the declaration decides a precondition, and the response's status, which says
// whether the exchange is new.
func (r *request) putExchange() (any, error) {
	b, err := r.body()
	if err != nil {
		return nil, err
	}
	kind := "direct"
	var durable, autoDelete, internal bool
	var args info.Arguments
	if b.has("type") {
		kind, err = b.text("type")
	}
	if err == nil {
		durable, err = b.flag("durable")
	}
	if err == nil {
		autoDelete, err = b.flag("auto_delete")
	}
	if err == nil {
		internal, err = b.flag("internal")
	}
	if err == nil {
		err = b.read("arguments", &args)
	}
	if err != nil {
		return nil, err
	}
	_, existed, err := r.findExchange(r.path["name"])
	if err == nil {
		err = r.checkPrecondition(existed, "exchange", r.path["name"])
	}
	if err != nil {
		return nil, err
	}
	return changed(existed), r.change("declare_exchange", func(ch *amqpclient.Channel) error {
		return ch.ExchangeDeclare(door.ExchangeDeclare{
			Name: amqpExchangeName(r.path["name"]), Type: kind, Durable: durable, AutoDelete: autoDelete, Internal: internal, Arguments: field.TableOf(args),
		})
	})
}

func (r *request) deleteExchange() (any, error) {
	_, ok, err := r.findExchange(r.path["name"])
	if err == nil && !ok {
		err = notFound()
	}
	if err != nil {
		return nil, err
	}
	ifUnused, err := queryFlag(r.URL.Query(), "if-unused")
	if err != nil {
		return nil, err
	}
	name := amqpExchangeName(r.path["name"])
	cmd := &state.DeleteExchange{Vhost: r.path["vhost"], Name: name, IfUnused: ifUnused}
	denial := r.checkPermission(door.KindExchange, rights.Configure, name)
	return done, r.remove("delete_exchange", cmd, denial, func(ch *amqpclient.Channel) error {
		return ch.ExchangeDelete(door.ExchangeDelete{Name: name, IfUnused: ifUnused})
	})
}

// binding is a binding as the API returns it. PropertiesKey distinguishes bindings that have the same source and destination.
type binding struct {
	info.Binding
	PropertiesKey string `json:"properties_key"`
}

func describeBinding(b info.Binding) binding { return binding{b, propertiesKey(b)} }

// propertiesKey returns "~" for a binding without routing key and arguments, the escaped routing key for one without arguments, and
// otherwise KEY~HASH.
func propertiesKey(b info.Binding) string {
	if len(b.Arguments) == 0 {
		if b.RoutingKey == "" {
			return "~"
		}
		return escapeKey(b.RoutingKey)
	}
	text, err := b.Arguments.MarshalJSON()
	if err != nil {
		text = nil // cannot happen: a client's arguments can always be encoded as JSON
	}
	h := fnv.New32a()
	_, _ = h.Write(text) // never fails
	const digits = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz-_"
	hash := make([]byte, 0, 6)
	for sum, i := h.Sum32(), 0; i < 6; i++ {
		hash = append(hash, digits[sum&63])
		sum >>= 6
	}
	return escapeKey(b.RoutingKey) + "~" + string(hash)
}

// escapeKey escapes everything but letters, digits, - . and _, as RabbitMQ does.
func escapeKey(key string) string {
	return strings.NewReplacer("+", "%20", "*", "%2A", "~", "%7E").Replace(url.QueryEscape(key))
}

// bindings returns the bindings of the path's virtual host, or else of all visible ones.
func (r *request) bindings(filter admin.BindingFilter) ([]info.Binding, error) {
	if err := r.loadVisibleVHosts(); err != nil {
		return nil, err
	}
	var all []info.Binding
	for _, filter.VHost = range r.vhosts() {
		some, err := admin.ListBindings.All(r.Context(), r.node(), filter)
		if err != nil {
			return nil, err
		}
		all = append(all, some...)
	}
	return all, nil
}

// bindingsThat lists the visible bindings that the filter selects and for which keep, unless it is nil, is true.
func (r *request) bindingsThat(filter admin.BindingFilter, keep func(info.Binding) bool) (any, error) {
	all, err := r.bindings(filter)
	var out []binding
	for _, b := range all {
		if keep == nil || keep(b) {
			out = append(out, describeBinding(b))
		}
	}
	return list[binding]{all: out}, err
}

func (r *request) listBindings() (any, error) { return r.bindingsThat(admin.BindingFilter{}, nil) }

func (r *request) listQueueBindings() (any, error) {
	if err := r.needQueue(); err != nil {
		return nil, err
	}
	return r.bindingsThat(admin.BindingFilter{Kind: "queue", Destination: r.path["name"]}, nil)
}

// needExchange fails with 404 unless the exchange that the path names exists.
func (r *request) needExchange() error {
	_, ok, err := r.findExchange(r.path["name"])
	if err == nil && !ok {
		err = notFound()
	}
	return err
}

func (r *request) listBindingsFrom() (any, error) {
	if err := r.needExchange(); err != nil {
		return nil, err
	}
	source := amqpExchangeName(r.path["name"]) // The empty name of the default exchange selects all bindings.
	return r.bindingsThat(admin.BindingFilter{Source: source}, func(b info.Binding) bool { return b.Source == source })
}

func (r *request) listBindingsTo() (any, error) {
	if err := r.needExchange(); err != nil {
		return nil, err
	}
	return r.bindingsThat(admin.BindingFilter{Kind: "exchange", Destination: amqpExchangeName(r.path["name"])}, nil)
}

// toPathDestination selects the bindings to the destination that the path names.
func (r *request) toPathDestination() admin.BindingFilter {
	if r.path["kind"] == "e" {
		return admin.BindingFilter{Kind: "exchange", Destination: amqpExchangeName(r.path["destination"])}
	}
	return admin.BindingFilter{Kind: "queue", Destination: r.path["destination"]}
}

// isFromPathSource reports whether a binding has the source that the path names.
func (r *request) isFromPathSource(b info.Binding) bool {
	return b.Source == amqpExchangeName(r.path["source"])
}

func (r *request) listBindingsBetween() (any, error) {
	if err := r.checkDestinationKind(); err != nil {
		return nil, err
	}
	return r.bindingsThat(r.toPathDestination(), r.isFromPathSource)
}

// checkDestinationKind fails with 404 unless the path's kind of destination is q (queue) or e (exchange).
func (r *request) checkDestinationKind() error {
	if kind := r.path["kind"]; kind != "q" && kind != "e" {
		return notFound()
	}
	return nil
}

// bind creates a binding to a queue or an exchange, and responds with its location.
func (r *request) bind() (any, error) {
	b, err := r.body()
	if err == nil {
		err = r.checkDestinationKind()
	}
	if err != nil {
		return nil, err
	}
	key, err := b.text("routing_key")
	if err != nil {
		return nil, err
	}
	var args info.Arguments
	if err := b.read("arguments", &args); err != nil {
		return nil, err
	}
	destination, source := r.path["destination"], amqpExchangeName(r.path["source"])
	err = r.change("bind", func(ch *amqpclient.Channel) error {
		if r.path["kind"] == "e" {
			return ch.ExchangeBind(door.Binding{Destination: amqpExchangeName(destination), RoutingKey: key, Source: source, Arguments: field.TableOf(args)})
		}
		return ch.QueueBind(door.Binding{Destination: destination, RoutingKey: key, Source: source, Arguments: field.TableOf(args)}, false)
	})
	if err != nil {
		return nil, err
	}
	id := propertiesKey(info.Binding{RoutingKey: key, Arguments: args})
	return created{url.PathEscape(destination) + "/" + url.PathEscape(id)}, nil
}

// findBinding finds the binding that the path names. Clients send its properties key escaped once, twice or not at all.
func (r *request) findBinding() (info.Binding, error) {
	if err := r.checkDestinationKind(); err != nil {
		return info.Binding{}, err
	}
	all, err := r.bindings(r.toPathDestination())
	if err != nil {
		return info.Binding{}, err
	}
	given := r.path["properties"]
	for _, b := range all {
		if r.isFromPathSource(b) && propertiesKey(b) == given {
			return b, nil
		}
	}
	for _, b := range all { // if the client sent the key exactly as the API returned it, the router has unescaped it
		if plain, err := url.PathUnescape(propertiesKey(b)); err == nil && r.isFromPathSource(b) && plain == given {
			return b, nil
		}
	}
	return info.Binding{}, notFound()
}

func (r *request) getBinding() (any, error) {
	b, err := r.findBinding()
	return describeBinding(b), err
}

func (r *request) unbind() (any, error) {
	b, err := r.findBinding()
	if err != nil {
		return nil, err
	}
	bound := door.Binding{Destination: b.Destination, RoutingKey: b.RoutingKey, Source: b.Source, Arguments: field.TableOf(b.Arguments)}
	stored, err := declare.Binding(r.path["vhost"], bound, state.Kind(b.DestinationKind))
	if err != nil {
		return nil, err
	}
	return done, r.remove("unbind", &state.Unbind{Binding: stored}, r.checkBindingPermissions(b), func(ch *amqpclient.Channel) error {
		if b.DestinationKind == "exchange" {
			return ch.ExchangeUnbind(bound)
		}
		return ch.QueueUnbind(bound)
	})
}

// getExchangeDependents says what the deletion of an exchange would break.
func (r *request) getExchangeDependents() (any, error) {
	x, ok, err := r.findExchange(r.path["name"])
	if err == nil && !ok {
		err = notFound()
	}
	if err != nil {
		return nil, err
	}
	d, err := admin.ExchangeDependents.Ask(r.Context(), r.node(), admin.ObjectName{VHost: x.VHost, Name: x.Name})
	return struct {
		info.ExchangeDependents
		Warning string `json:"warning"`
	}{d, d.Warning(x.Name)}, err
}
