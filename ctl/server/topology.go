package server

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/ctl/definitions/configured"
	"warren/ctl/definitions/export"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/queues/routing"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// topologyAdmin manages virtual hosts, and lists their exchanges and bindings.
type topologyAdmin struct {
	*adapter
	definitions definitionAdmin
}

func (a topologyAdmin) handlers() []admin.Handler {
	return []admin.Handler{
		admin.HandleList(admin.ListExchanges, a.listExchanges),
		admin.HandleQuery(admin.ExchangeDependents, a.exchangeDependents),
		admin.HandleList(admin.ListBindings, a.listBindings),
		admin.HandleList(admin.ListVHosts, a.listVHosts),
		admin.HandleAction(admin.PutVHost, a.putVHost),
		admin.HandleAction(admin.SetVHostTags, a.setVHostTags),
		admin.HandleAction(admin.SetEventExchange, a.setEventExchange),
		admin.HandleAction(admin.SetTracing, a.setTracing),
		admin.HandleAction(admin.PauseQueue, a.pauseQueue),
		admin.HandleAction(admin.ResumeQueue, func(ctx context.Context, q admin.ObjectName) error {
			return a.propose(ctx, &state.PauseQueue{Vhost: q.VHost, Queue: q.Name})
		}),
		admin.HandleAction(admin.Protect, func(ctx context.Context, p admin.Protection) error {
			return a.propose(ctx, &state.Protect{Vhost: p.VHost, Queue: p.Queue, On: p.On})
		}),
		admin.HandleAction(admin.DeleteVHost, func(ctx context.Context, v admin.VHostDeletion) error {
			cmd := &state.DeleteVhost{Name: v.Name, Permanent: v.ForGood}
			return accessRefusal(a.carryOut(ctx, cmd, func() error {
				if err := a.n.DeleteVHost(ctx, cmd, removalActor(ctx)); err != nil || !v.ForGood {
					return err
				}
				return a.forgetRemovedOfVHost(ctx, v.Name, 0)
			}))
		}),
	}
}

func (a topologyAdmin) listExchanges(_ context.Context, t admin.ObjectName) (out []info.Exchange, _ error) {
	a.n.View(func(s *state.State) {
		find := func(name string) (*state.Exchange, bool) { return s.Exchange(t.VHost, name) }
		for _, x := range namedOrAll(t.Name, find, func() []*state.Exchange { return s.Exchanges(t.VHost) }) {
			out = append(out, export.Exchange(x))
		}
	})
	return out, nil
}

func (a topologyAdmin) exchangeDependents(_ context.Context, x admin.ObjectName) (d info.ExchangeDependents, _ error) {
	a.n.View(func(s *state.State) { d = routing.Dependents(s, x.VHost, x.Name) })
	return d, nil
}

// listBindings lists the selected bindings, beginning with the implicit binding of each queue to the default exchange.
func (a topologyAdmin) listBindings(_ context.Context, f admin.BindingFilter) (out []info.Binding, _ error) {
	a.n.View(func(s *state.State) {
		queues, bindings := selectBindings(s, f)
		for _, q := range queues {
			out = append(out, info.Binding{
				VHost: f.VHost, Destination: q.Name, DestinationKind: string(state.KindQueue), RoutingKey: q.Name,
			})
		}
		for _, b := range bindings {
			out = append(out, export.Binding(b))
		}
	})
	return out, nil
}

// selectBindings returns the queues whose implicit bindings the filter selects, and the other selected bindings.
func selectBindings(s *state.State, f admin.BindingFilter) (queues []*state.Queue, _ []*state.Binding) {
	switch kind := state.Kind(f.Kind); {
	case kind != "":
		if q, exists := s.Queue(f.VHost, f.Destination); exists && kind == state.KindQueue {
			queues = append(queues, q)
		}
		return queues, s.BindingsTo(f.VHost, kind, f.Destination)
	case f.Source != "":
		return nil, s.BindingsFrom(f.VHost, f.Source)
	}
	return s.VhostQueues(f.VHost), s.Bindings(f.VHost)
}

func (a topologyAdmin) listVHosts(_ context.Context, only admin.ObjectName) (out []info.VHost, _ error) {
	// RabbitMQ lists a virtual host's state on each node, and here that is the node's own state. knowledge says which nodes this node
	// cannot reach (IsUnreachable), and whether it is out of touch with a majority (Stale).
	knowledge := a.prober.Visibility()
	a.n.View(func(s *state.State) {
		var running []info.NodeText
		for _, n := range s.Nodes() {
			text := "running"
			switch {
			case !n.Status.Up(), knowledge.IsUnreachable(n.Name):
				text = "nodedown"
			case knowledge.Stale:
				text = "stopped"
			}
			running = append(running, info.NodeText{Node: n.Name, Text: text})
		}
		for _, v := range namedOrAll(only.VHost, s.Vhost, s.Vhosts) {
			kind := v.DefaultQueueType
			if kind == "" {
				kind = cmp.Or(a.cfg.Config.QueueTypes.Default, "classic")
			}
			out = append(out, info.VHost{
				Name: v.Name, Description: v.Description, Tags: v.Tags, DefaultQueueType: kind, ClusterState: running, Protected: v.Protected,
				Tracing: v.Tracing, Quota: a.n.Quotas.Of(v.Name),
			})
		}
	})
	return out, nil
}

// putVHost creates a virtual host unless it exists. If the configuration has defaults for it, an import creates them in the same step.
func (a topologyAdmin) putVHost(ctx context.Context, v info.VHost) error {
	if !slices.Contains([]string{"", "classic", "quorum", "stream"}, v.DefaultQueueType) {
		return admin.Errorf(admin.CodeRefused, "invalid_queue_type")
	}
	if a.hasVhost(v.Name) {
		return nil
	}
	if defaults, err := configured.Defaults(a.cfg.Config)(v.Name); err != nil || len(defaults) > 0 {
		return a.definitions.importDefinitions(ctx, []admin.Definition{configured.Definition(admin.SectionVHosts, map[string]any{
			"name": v.Name, "description": v.Description, "tags": v.Tags, "default_queue_type": v.DefaultQueueType,
		})})
	}
	return a.propose(ctx, &state.PutVhost{
		Name: v.Name, Description: v.Description, Tags: v.Tags, DefaultQueueType: v.DefaultQueueType,
	})
}

func (a topologyAdmin) setVHostTags(ctx context.Context, v info.VHost) error {
	var now *state.Vhost
	a.n.View(func(s *state.State) { now, _ = s.Vhost(v.Name) })
	if now == nil {
		return noVhost(v.Name)
	}
	return a.propose(ctx, &state.PutVhost{
		Name: now.Name, Description: now.Description, Tags: v.Tags, DefaultQueueType: now.DefaultQueueType,
	})
}

// setEventExchange creates the event exchange, or deletes it with its bindings.
func (a topologyAdmin) setEventExchange(ctx context.Context, to admin.Switch) error {
	vhost := a.cfg.Config.EventExchangeVhost()
	if to.On {
		return a.propose(ctx, state.DeclareEventExchange(vhost))
	}
	_, err := a.n.Propose(ctx, &state.DeleteExchange{Vhost: vhost, Name: state.EventExchange})
	if errors.Is(err, state.ErrNotFound) {
		return nil
	}
	return refusal(err)
}

// setTracing turns the tracing of a virtual host on or off. It proposes no change if the setting already has that value.
func (a topologyAdmin) setTracing(ctx context.Context, to info.VHost) error {
	if err := a.n.CatchUp(ctx); err != nil {
		return refusal(err)
	}
	var now *state.Vhost
	a.n.View(func(s *state.State) { now, _ = s.Vhost(to.Name) })
	if now != nil && now.Tracing == to.Tracing {
		return nil
	}
	return a.propose(ctx, &state.SetTracing{Vhost: to.Name, On: to.Tracing})
}

// ensureEventExchange creates the event exchange if the configuration asks for it. It tries until it succeeds or ctx ends.
func (a topologyAdmin) ensureEventExchange(ctx context.Context) {
	if !a.cfg.Config.EventExchange {
		return
	}
	for backoff := (retry.Backoff{First: 50 * time.Millisecond, Max: time.Minute}); backoff.Wait(ctx); {
		if !a.n.Joined() {
			continue
		}
		err := a.setEventExchange(ctx, admin.Switch{On: true})
		if err == nil || ctx.Err() != nil {
			return
		}
		a.cfg.Log.Warn("event exchange not created; trying again", "node", a.cfg.Node, "error", err)
	}
}
