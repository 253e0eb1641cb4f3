package server

import (
	"context"
	"fmt"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
	"warren/ctl/definitions/export"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/rights"
	"warren/metadata/state"
)

// This file handles the requests about the limits of virtual hosts and users, and about global parameters. The global parameter that holds
// the cluster's seal (state.SealParameter) cannot be set or cleared here, because only the commands of warren standby may change the seal.

func (a parameterAdmin) limitHandlers() []admin.Handler {
	return []admin.Handler{
		admin.HandleAction(admin.SetVHostLimits, a.setVHostLimits),
		admin.HandleList(admin.ListVHostLimits, a.listVHostLimits),
		admin.HandleAction(admin.SetUserLimits, a.setUserLimits),
		admin.HandleAction(admin.ClearUserLimits, a.clearUserLimits),
		admin.HandleList(admin.ListUserLimits, a.listUserLimits),
		admin.HandleAction(admin.SetGlobalParameter, a.setGlobalParameter),
		admin.HandleList(admin.ListGlobalParameters, a.listGlobalParameters),
		admin.HandleAction(admin.ClearGlobalParameter, func(ctx context.Context, p admin.ObjectName) error {
			if p.Name == state.SealParameter {
				return errSealParameter
			}
			return a.propose(ctx, &state.ClearGlobalParameter{Name: p.Name})
		}),
	}
}

// limits parses a definition of limits, which may have only the known keys.
func limits(text, what string, known ...string) ([]state.Limit, error) {
	all, err := check.Limits(text, what, known...)
	return all, refusal(err)
}

// setVHostLimits sets the limits of a virtual host, or clears them if the definition is empty. It checks the user's tag itself, because a
// policymaker can reach it through the runtime parameters.
func (a parameterAdmin) setVHostLimits(ctx context.Context, l admin.Limits) error {
	if by := rights.FromContext(ctx); by != nil && !by.Has(rights.Administrator) {
		return admin.Errorf(admin.CodeValidation,
			"only an administrator may change the limits of a virtual host; ask one, or give user '%s' the tag administrator", by.User().Name)
	}
	if l.Definition == "" {
		var now *state.Limits
		a.n.View(func(s *state.State) { now = s.VhostLimits(l.Owner) })
		if now == nil {
			return admin.Errorf(admin.CodeNotFound, "limits of vhost %s", l.Owner)
		}
		return a.propose(ctx, &state.SetVhostLimits{Vhost: l.Owner})
	}
	all, err := limits(l.Definition, "limits", state.LimitConnections, state.LimitQueues, state.LimitBytes)
	if err != nil {
		return err
	}
	return a.propose(ctx, &state.SetVhostLimits{Vhost: l.Owner, Limits: all})
}

func (a parameterAdmin) setUserLimits(ctx context.Context, l admin.Limits) error {
	all, err := limits(l.Definition, "user-limits", state.LimitConnections, state.LimitChannels)
	if err != nil {
		return err
	}
	return a.propose(ctx, &state.SetUserLimits{User: l.Owner, Limits: all})
}

// clearUserLimits removes one limit of a user, or all of them. In this request, Definition is not JSON but the limit's name or "all".
func (a parameterAdmin) clearUserLimits(ctx context.Context, l admin.Limits) error {
	return a.propose(ctx, &state.SetUserLimits{User: l.Owner, Clear: []string{l.Definition}, All: l.Definition == "all"})
}

func describeLimits(all []*state.Limits) (out []admin.Limits) {
	for _, l := range all {
		out = append(out, admin.Limits{Owner: l.Owner, Definition: export.Limits(l)})
	}
	return out
}

func (a parameterAdmin) listVHostLimits(_ context.Context, q admin.AccessQuery) (out []admin.Limits, err error) {
	a.n.View(func(s *state.State) {
		err = exists(s, q)
		switch {
		case err != nil:
		case !q.ByHost:
			out = describeLimits(s.AllVhostLimits())
		case s.VhostLimits(q.VHost) != nil:
			out = describeLimits([]*state.Limits{s.VhostLimits(q.VHost)})
		}
	})
	return out, err
}

func (a parameterAdmin) listUserLimits(_ context.Context, q admin.AccessQuery) (out []admin.Limits, err error) {
	a.n.View(func(s *state.State) {
		err = exists(s, q)
		switch {
		case err != nil:
		case !q.ByUser:
			out = describeLimits(s.AllUserLimits())
		default:
			out = []admin.Limits{{Owner: q.User, Definition: export.Limits(s.UserLimits(q.User))}}
		}
	})
	return out, err
}

func (a parameterAdmin) setGlobalParameter(ctx context.Context, p info.Parameter) error {
	if p.Name == state.SealParameter {
		return errSealParameter
	}
	cmd, err := check.Global(p.Name, string(p.Value))
	if err != nil {
		return refusal(err)
	}
	return a.propose(ctx, cmd)
}

// listGlobalParameters lists the global parameters that were set and, as RabbitMQ does, the cluster's ID.
func (a parameterAdmin) listGlobalParameters(context.Context, admin.None) (out []info.Parameter, _ error) {
	a.n.View(func(s *state.State) {
		for _, g := range s.Globals() {
			// An import mark records that definitions have been imported.
			if !admin.IsImportMark(g.Name) { // hidden, since a tool that removes unknown parameters would cause a new import
				out = append(out, info.Parameter{Name: g.Name, Value: info.JSON(g.Value)})
			}
		}
		out = append(out, info.Parameter{Name: "internal_cluster_id", Value: info.JSON(fmt.Sprintf("%q", "warren-cluster-id-"+s.ClusterID()))})
	})
	return out, nil
}
