package node

import (
	"context"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/broker/accounts"
	"warren/dataplane/broker/config"
)

// Whether the services that know the users can be asked.

func (a *adapter) loginFaults(ctx context.Context, _ admin.None) (all []admin.LoginFault, _ error) {
	if a.serviceState().Witness {
		return nil, nil
	}
	faults, _ := a.n.Accounts.Faults(ctx)
	for _, f := range faults {
		all = append(all, admin.LoginFault{Service: f.Service, Text: f.Reason, Refuses: f.Reach != accounts.Nobody})
	}
	return all, nil
}

// loginFaultsOf asks any member. An older version does not try its services.
func (a *adapter) loginFaultsOf(ctx context.Context, name string) ([]admin.LoginFault, error) {
	all, err := admin.LoginFaults.All(ctx, a.member(name), admin.None{})
	if admin.CodeOf(err) == admin.CodeUnsupported {
		return nil, nil
	}
	return all, err
}

// loginRefusal is the refusal of a node on which nobody can log in.
func (a *adapter) loginRefusal(ctx context.Context) (admin.Refusal, bool) {
	faults, shut := a.n.Accounts.Faults(ctx)
	var names []string
	for _, f := range faults {
		names = append(names, f.Service)
	}
	text := "it cannot use its login service (" + strings.Join(names, ", ") + ")"
	return admin.Refusal{Kind: admin.RefusalLoginService, Text: text}, shut
}

// onlyOwnUsers says whether no login service knows users besides the cluster's own.
func onlyOwnUsers(cfg *config.Config) bool {
	for _, b := range cfg.Auth.Backends {
		if b.Authn != config.BackendInternal {
			return false
		}
	}
	return true
}
