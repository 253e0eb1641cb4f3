package node

import (
	"cmp"
	"context"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/info"
	"warren/metadata/state"
)

func (a *adapter) topologyHandlers() []admin.Handler {
	return []admin.Handler{
		admin.ListExchanges.From(a.listExchanges), admin.ListBindings.From(a.listBindings), admin.ListVHosts.From(a.listVHosts),
		admin.PutVHost.By(a.putVHost), admin.SetVHostTags.By(a.setVHostTags), admin.SetEventExchange.By(a.setEventExchange),
		admin.SetTracing.By(a.setTracing),
		admin.Protect.By(func(ctx context.Context, p admin.Protection) error {
			return a.propose(ctx, &state.Protect{Vhost: p.VHost, Queue: p.Queue, On: p.On})
		}),
		admin.DeleteVHost.By(func(ctx context.Context, v admin.Named) error {
			return a.propose(ctx, &state.DeleteVhost{Name: v.Name})
		}),
	}
}

func (a *adapter) listExchanges(_ context.Context, t admin.Named) (out []info.Exchange, _ error) {
	a.n.View(func(s *state.State) {
		for _, x := range s.Exchanges(t.VHost) {
			out = append(out, exchangeInfo(x))
		}
	})
	return out, nil
}

func (a *adapter) listBindings(_ context.Context, t admin.Named) (out []info.Binding, _ error) {
	a.n.View(func(s *state.State) {
		for _, q := range s.VhostQueues(t.VHost) {
			out = append(out, info.Binding{
				VHost: t.VHost, Destination: q.Name, DestinationKind: string(state.KindQueue), RoutingKey: q.Name,
			})
		}
		for _, b := range s.Bindings(t.VHost) {
			out = append(out, bindingInfo(b))
		}
	})
	return out, nil
}

func (a *adapter) listVHosts(context.Context, admin.None) (out []info.VHost, _ error) {
	knowledge := a.knowledge()
	a.n.View(func(s *state.State) {
		var running []info.NodeText
		for _, n := range s.Nodes() {
			text := "running"
			switch {
			case !n.Status.Up(), unreachable(knowledge, n.Name):
				text = "nodedown"
			case knowledge.Stale:
				text = "stopped"
			}
			running = append(running, info.NodeText{Node: n.Name, Text: text})
		}
		for _, v := range s.Vhosts() {
			kind := v.DefaultQueueType
			if kind == "" {
				kind = cmp.Or(a.cfg.Config.QueueTypes.Default, "classic")
			}
			out = append(out, info.VHost{
				Name: v.Name, Description: v.Description, Tags: v.Tags, DefaultQueueType: kind, ClusterState: running, Protected: v.Protected,
				Tracing: v.Tracing,
			})
		}
	})
	return out, nil
}

func (a *adapter) putVHost(ctx context.Context, v info.VHost) error {
	if !slices.Contains([]string{"", "classic", "quorum", "stream"}, v.DefaultQueueType) {
		return admin.Errorf(admin.CodeRefused, "invalid_queue_type")
	}
	if a.hasVhost(v.Name) {
		return nil
	}
	if defaults, err := defaultsOf(a.cfg.Config)(v.Name); err != nil || len(defaults) > 0 {
		return a.importDefinitions(ctx, []admin.Definition{definition(admin.SectionVHosts, jsonObject{
			"name": v.Name, "description": v.Description, "tags": v.Tags, "default_queue_type": v.DefaultQueueType,
		})})
	}
	return a.propose(ctx, &state.PutVhost{
		Name: v.Name, Description: v.Description, Tags: v.Tags, DefaultQueueType: v.DefaultQueueType,
	})
}

func (a *adapter) setVHostTags(ctx context.Context, v info.VHost) error {
	var now *state.Vhost
	a.n.View(func(s *state.State) { now, _ = s.Vhost(v.Name) })
	if now == nil {
		return noVhost(v.Name)
	}
	return a.propose(ctx, &state.PutVhost{
		Name: now.Name, Description: now.Description, Tags: v.Tags, DefaultQueueType: now.DefaultQueueType,
	})
}
