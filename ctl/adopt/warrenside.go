package adopt

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/definitions"
	"warren/ctl/definitions/check"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/bridge"
	"warren/dataplane/message/field"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// warrenSide is Warren's side of a virtual host that is being adopted. It implements side; rabbitSide is its counterpart for RabbitMQ.
type warrenSide struct {
	*Service
	vhost string
	skip  bool // imports leave out what Warren does not support
}

func (h warrenSide) dial(ctx context.Context) (*bridge.Connection, error) {
	return h.dialer().Dial(ctx, parameter.URI{IsLocal: true}, h.vhost, moverName)
}

func (h warrenSide) queues(ctx context.Context, figures bool) ([]queue, error) {
	return h.named(ctx, "", figures)
}

// named lists the queue with this name, or all queues if name is empty. With figures, it also gets their sizes and policies.
func (h warrenSide) named(ctx context.Context, name string, figures bool) (all []queue, err error) {
	err = admin.ListQueues.Each(ctx, h.Node(h.Self), admin.QueueQuery{VHost: h.vhost, Name: name, Figures: figures}, func(q info.Queue) error {
		// Internal queues do not move: a history queue holds only copies, and a table's rows are never consumed.
		if state.IsHistoryQueue(q.Name) || state.IsTable(q.Name) || name != "" && q.Name != name {
			return nil
		}
		one := queue{
			Name: q.Name, VHost: q.VHost, Type: textOf(q.Arguments, "x-queue-type"), Durable: q.Durable, AutoDelete: q.AutoDelete,
			Exclusive: q.Exclusive, Arguments: q.Arguments, Messages: q.Messages, Bytes: q.MessageBytes, Unacknowledged: q.MessagesUnacknowledged,
			paused: q.Paused, delayed: q.MessagesDelayed > 0, acceptsFormerArguments: q.FormerDeclarations > 0,
		}
		// overdue counts the unacknowledged messages that are past their time to live, and so expire when they are requeued.
		if q.ReturnLoss != nil {
			for _, messages := range q.ReturnLoss.Expired {
				one.overdue += messages
			}
		}
		if figures {
			one.Messages, one.letters = max(q.Messages, q.MessagesDLX), q.MessagesDLX > 0 // only an at-least-once queue counts its own dead letters
			one.uncounted, one.lost = q.State == "down" || q.State == "unknown", q.Lost
			_ = json.Unmarshal([]byte(q.EffectivePolicy), &one.Policy) // a queue without a policy has no definition
			// If the oldest message has outlived a policy's message-ttl, and is neither overdue nor delayed, it arrived before the policy
			// and has no time to live. All ready messages are then counted as such.
			if millis, _ := one.limit("message-ttl"); one.expiresByPolicy() && one.overdue == 0 && !one.delayed && exceedsTTL(q.OldestAge, millis) {
				one.predatesTTL = q.MessagesReady
			}
		}
		all = append(all, one)
		return nil
	})
	return all, err
}

// stalls reports whether a queue cannot confirm publishes because it lacks a majority of synchronised copies.
func (h warrenSide) stalls(name string) (stalls bool) {
	h.View(func(st *state.State) {
		q, exists := st.Queue(h.vhost, name)
		stalls = exists && q.Status == state.QueueRunning && q.Type.ByMajority() && q.SynchronisedCopies() < q.MinCopies()
	})
	return stalls
}

// nonEmptyMQTTTables names the internal queues that hold MQTT's tables, if count is not 0 for them or they cannot be counted.
func (h warrenSide) nonEmptyMQTTTables(ctx context.Context, count func(info.Queue) uint64) (filled []string, err error) {
	err = admin.ListQueues.Each(ctx, h.Node(h.Self), admin.QueueQuery{VHost: h.vhost, Figures: true}, func(q info.Queue) error {
		if state.IsTable(q.Name) && (count(q) > 0 || q.State == "down" || q.State == "unknown") {
			filled = append(filled, q.Name)
		}
		return nil
	})
	return filled, err
}

// mayHold reports whether the queue of this name, or with "" any queue, may have messages. Unacknowledged messages count,
// since the mover may have taken them all.
func (h warrenSide) mayHold(ctx context.Context, name string) bool {
	all, err := h.named(ctx, name, true)
	return err != nil || slices.ContainsFunc(all, queue.mayHold)
}

func (h warrenSide) consumers(ctx context.Context) (all []consumer, known bool, err error) {
	err = admin.ListConsumers.Each(ctx, h.Node(h.Self), admin.ObjectName{VHost: h.vhost}, func(c info.Consumer) error {
		all = append(all, consumer{Queue: struct{ Name string }{c.Queue}, Acks: c.Ack})
		return nil
	})
	return all, true, err
}

func (h warrenSide) links(context.Context) ([]link, error) { return h.Service.links(h.vhost), nil }

func (warrenSide) exchangeTypes(context.Context) ([]string, error) { return nil, nil }

// topology lists Warren's exchanges, queues and bindings that move.
func (h warrenSide) topology(ctx context.Context) (t topology, err error) {
	if t.Queues, err = h.queues(ctx, false); err != nil {
		return t, err
	}
	t.Exchanges, err = admin.ListExchanges.All(ctx, h.Node(h.Self), admin.ObjectName{VHost: h.vhost})
	for _, b := range h.bindings() {
		table, _ := field.DecodeTable(b.Arguments) // empty bytes mean no arguments
		t.Bindings = append(t.Bindings, binding{Binding: describe(b), table: table})
	}
	return t.movablePart(), err
}

func (h warrenSide) bindings() (all []*state.Binding) {
	h.View(func(s *state.State) { all = s.Bindings(h.vhost) })
	return all
}

func describe(b *state.Binding) info.Binding {
	return info.Binding{
		VHost: b.Vhost, Source: b.Source, Destination: b.Destination, DestinationKind: string(b.Kind), RoutingKey: b.RoutingKey,
		Arguments: field.DescribeTable(b.Arguments),
	}
}

// clients lists Warren's connections to the virtual host, except those of the HTTP API.
func (h warrenSide) clients(ctx context.Context) (all []client, err error) {
	err = admin.ListConnections.Each(ctx, h.Node(h.Self), admin.None{}, func(c info.Connection) error {
		if c.VHost == h.vhost && c.Protocol != info.ProtocolHTTP {
			all = append(all, client{Name: c.Name(), User: c.User, Protocol: c.Protocol, Properties: c.Properties})
		}
		return nil
	})
	return all, err
}

// entries converts the objects of t into definitions for an import.
func (t topology) entries() ([]admin.Definition, error) {
	text, err := json.Marshal(t)
	if err != nil {
		return nil, fmt.Errorf("encode definitions: %w", err)
	}
	return definitions.Parse(text)
}

// unsupportedObjects returns the exchanges and queues of t that Warren would refuse. It tries an import as a dry run, and bisects
// what is refused.
func (h warrenSide) unsupportedObjects(ctx context.Context, t topology) (map[object]bool, error) {
	all, err := t.entries()
	if err != nil || len(all) == 0 {
		return map[object]bool{}, err
	}
	r, err := h.Import(ctx, all, true, check.Options{}) // true: a dry run
	switch {
	case err != nil || r.Report.Refused == 0:
		return map[object]bool{}, err
	case len(all) == 1:
		return t.objects(), nil
	}
	// One half is rounded up and the other down, so that one exchange and one queue are separated too.
	x, q := (len(t.Exchanges)+1)/2, len(t.Queues)/2
	refused, errFirst := h.unsupportedObjects(ctx, topology{Exchanges: t.Exchanges[:x], Queues: t.Queues[:q]})
	more, errRest := h.unsupportedObjects(ctx, topology{Exchanges: t.Exchanges[x:], Queues: t.Queues[q:]})
	maps.Copy(refused, more)
	return refused, cmp.Or(errFirst, errRest)
}

// declare imports the objects of t into Warren.
func (h warrenSide) declare(ctx context.Context, t topology) error {
	all, err := t.entries()
	if err != nil {
		return err
	}
	r, err := h.Import(ctx, all, false, check.Options{SkipRefused: h.skip})
	if err == nil && !r.Report.Imported {
		return fmt.Errorf("the old cluster has definitions that Warren does not support: %s", r.Report.Refusals())
	}
	return err
}

// unbind deletes bindings in Warren. A binding that is gone already is no error.
func (h warrenSide) unbind(ctx context.Context, all []binding) error {
	stale := topology{Bindings: all}.objects()
	for _, b := range h.bindings() {
		if !stale[object{"binding", identity(describe(b))}] {
			continue
		}
		if _, err := h.Propose(ctx, &state.Unbind{Binding: *b}); err != nil && !errors.Is(err, state.ErrNotFound) {
			return fmt.Errorf("unbind '%s' from exchange '%s': %w", b.Destination, b.Source, err)
		}
	}
	return nil
}

func (h warrenSide) deleteExchange(ctx context.Context, name string) error {
	return h.remove(ctx, withdrawnDefinition{vhost: h.vhost, kind: kindExchange, name: name})
}

// deleteDiffering deletes Warren's queues whose properties differ from those in wanted, as a dry run of an import shows. It spares queues
// that are protected or may hold messages.
func (h warrenSide) deleteDiffering(ctx context.Context, wanted []queue) (deleted bool, err error) {
	if len(wanted) == 0 {
		return false, nil
	}
	all, err := topology{Queues: wanted}.entries()
	if err != nil {
		return false, err
	}
	trial, err := h.Import(ctx, all, true, check.Options{Adopted: true})
	if err != nil {
		return false, err
	}
	for _, q := range wanted {
		w := withdrawnDefinition{vhost: h.vhost, kind: kindQueue, name: q.Name}
		if !slices.Contains(trial.Differing, w.String()) || h.mayHold(ctx, q.Name) {
			continue
		}
		_, err := h.Propose(ctx, &state.DeleteQueue{Vhost: h.vhost, Name: q.Name})
		if err != nil && !errors.As(err, new(*state.Error)) { // a refusal, as of a protected queue, is no error
			return false, fmt.Errorf("replace %s, which has other properties in the old cluster: %w", w, err)
		}
		deleted = deleted || err == nil
	}
	return deleted, nil
}
