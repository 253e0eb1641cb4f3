package server

import (
	"cmp"
	"context"
	"fmt"

	"warren/ctl/admin"
	"warren/ctl/definitions/check"
	"warren/ctl/definitions/export"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/accounts"
	"warren/dataplane/broker/auth/oauthtoken"
	"warren/dataplane/broker/auth/rights"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// parameterAdmin manages runtime parameters, global parameters and limits.
type parameterAdmin struct{ *adapter }

func (a parameterAdmin) handlers() []admin.Handler {
	return []admin.Handler{
		admin.HandleAction(admin.SetParameter, a.setParameter),
		admin.HandleList(admin.ListParameters, a.listParameters),
		admin.HandleAction(admin.ClearParameter, func(ctx context.Context, p admin.ParameterName) error {
			if p.Component == check.ComponentLimits {
				return a.setVHostLimits(ctx, admin.Limits{Owner: p.VHost})
			}
			if p.Component == state.ComponentAdoption {
				return admin.Errorf(admin.CodeRefused, "this parameter cannot be cleared; end the adoption with warren adopt finish")
			}
			if !a.hasVhost(p.VHost) {
				return noVhost(p.VHost)
			}
			return a.propose(ctx, &state.ClearParameter{Vhost: p.VHost, Component: p.Component, Name: p.Name})
		}),
	}
}

func (a parameterAdmin) setParameter(ctx context.Context, p admin.ParameterChange) error {
	if p.Component == check.ComponentLimits {
		return a.setVHostLimits(ctx, admin.Limits{Owner: p.VHost, Definition: p.Value})
	}
	set, err := check.Parameter(info.Parameter{VHost: p.VHost, Component: p.Component, Name: p.Name, Value: info.JSON(p.Value)})
	if err == nil && !a.hasSameValue(set) {
		err = parameter.CheckNoLoop(set.Component, set.Name, set.Value)
	}
	if err != nil {
		return refusal(err)
	}
	if by := rights.FromContext(ctx); by != nil {
		if err := a.checkAddressAccess(ctx, by, set); err != nil {
			return err
		}
	}
	return a.propose(ctx, set)
}

// checkAddressAccess checks the addresses in a shovel or upstream that a user sets. It refuses a local address whose virtual host the user may not
// enter, because local shovels log in without a password. Unless the user is an administrator, it also refuses an address that would log in
// with the node's own credentials.
func (a parameterAdmin) checkAddressAccess(ctx context.Context, by *rights.Principal, p *state.SetParameter) error {
	addresses, err := parameter.Addresses(p.Component, p.Value)
	if err != nil {
		return fmt.Errorf("addresses of %s '%s': %w", p.Component, p.Name, err)
	}
	for _, u := range addresses {
		vhost := p.Vhost // the default for an upstream whose address names none
		switch {
		case u.HasVHost:
			vhost = cmp.Or(u.VHost, "/")
		case p.Component == parameter.ComponentShovel:
			vhost = "/"
		}
		if u.IsLocal && !by.MayEnter(vhost) { // a local address names no host, and so means this cluster
			return admin.Errorf(admin.CodeValidation, `user "%s" may not connect to vhost "%s"`, by.User().Name, vhost)
		}
	}
	if by.Has(rights.Administrator) || a.hasSameValue(p) {
		return nil
	}
	for _, u := range addresses {
		if err := a.checkNotNodeCredentials(ctx, u); err != nil {
			return admin.Errorf(admin.CodeValidation, `only an administrator may set a %s with the address %s, and user "%s" is none: %v`,
				p.Component, u.Redacted(), by.User().Name, err)
		}
	}
	return nil
}

// hasSameValue reports whether the parameter already has this value. Setting it again gives the user no new access, so tools may reapply their
// whole configuration.
func (a parameterAdmin) hasSameValue(p *state.SetParameter) (same bool) {
	a.n.View(func(s *state.State) {
		old, exists := s.Parameter(p.Vhost, p.Component, p.Name)
		same = exists && old.Value == p.Value
	})
	return same
}

// checkNotNodeCredentials returns an error if an address would log in with credentials that belong to the node (accounts.CheckURICredentials). It also
// checks the user that an access token in the address names.
func (a parameterAdmin) checkNotNodeCredentials(ctx context.Context, u parameter.URI) error {
	err := accounts.CheckURICredentials(a.cfg.Config, u)
	user, password := u.Login("")
	if err != nil || !oauthtoken.IsToken(password) {
		return err
	}
	if account := a.n.Accounts.LogIn(ctx, user, password); account != nil {
		return accounts.CheckURIUser(a.cfg.Config, account.Name, password)
	}
	return nil
}

func (a parameterAdmin) listParameters(_ context.Context, q admin.AccessQuery) (out []info.Parameter, err error) {
	a.n.View(func(s *state.State) {
		if err = exists(s, q); err != nil {
			return
		}
		for _, v := range namedOrAll(q.VHost, s.Vhost, s.Vhosts) {
			if q.ByHost && v.Name != q.VHost {
				continue
			}
			for _, p := range export.VisibleParameters(s, v.Name) {
				out = append(out, export.Parameter(p))
			}
			if l := s.VhostLimits(v.Name); l != nil {
				out = append(out, info.Parameter{Component: check.ComponentLimits, Name: "limits", VHost: v.Name, Value: info.JSON(export.Limits(l))})
			}
		}
	})
	return out, err
}
