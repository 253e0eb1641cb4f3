package management

import (
	"net/http"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
)

// policyKind holds the admin requests for either policies or operator policies. Its methods are the HTTP handlers that both kinds share.
type policyKind struct {
	operator bool
	all      admin.List[admin.ObjectName, info.Policy]
	set      admin.Action[info.Policy]
	clear    admin.Action[admin.ObjectName]
}

func userPolicies() policyKind {
	return policyKind{false, admin.ListPolicies, admin.SetPolicy, admin.ClearPolicy}
}

func operatorPolicies() policyKind {
	return policyKind{true, admin.ListOperatorPolicies, admin.SetOperatorPolicy, admin.ClearOperatorPolicy}
}

func (k policyKind) list(r *request) (any, error) {
	if err := r.loadVisibleVHosts(); err != nil {
		return nil, err
	}
	var out []info.Policy
	for _, vhost := range r.vhosts() {
		some, err := k.all.All(r.Context(), r.node(), admin.ObjectName{VHost: vhost})
		if err != nil {
			return nil, err
		}
		out = append(out, some...)
	}
	return list[info.Policy]{all: out}, nil
}

func (k policyKind) find(r *request) (info.Policy, bool, error) {
	all, err := k.all.All(r.Context(), r.node(), admin.ObjectName{VHost: r.path["vhost"], Name: r.path["name"]})
	i := slices.IndexFunc(all, func(p info.Policy) bool { return p.Name == r.path["name"] })
	if err != nil || i < 0 {
		return info.Policy{}, false, err
	}
	return all[i], true, nil
}

func (k policyKind) get(r *request) (any, error) {
	p, ok, err := k.find(r)
	if err == nil && !ok {
		err = notFound()
	}
	return p, err
}

func (k policyKind) put(r *request) (any, error) {
	p, err := r.policyOfBody()
	if err != nil {
		return nil, err
	}
	if err := r.mayChangePolicies(k); err != nil {
		return nil, err
	}
	_, existed, err := k.find(r)
	if err == nil {
		err = r.checkPrecondition(existed, "policy", p.Name)
	}
	if err != nil {
		return nil, err
	}
	return changed(existed), k.set.Do(r.Context(), r.node(), p)
}

func (k policyKind) remove(r *request) (any, error) {
	if err := r.mayChangePolicies(k); err != nil {
		return nil, err
	}
	return done, k.clear.Do(r.Context(), r.node(), admin.ObjectName{VHost: r.path["vhost"], Name: r.path["name"]})
}

// mayChangePolicies refuses changes of operator policies if management.restrictions.operator_policy_changes.disabled is set.
func (r *request) mayChangePolicies(k policyKind) error {
	if k.operator && r.api.cfg.OperatorPoliciesFixed {
		return &fault{status: http.StatusMethodNotAllowed, kind: "method_not_allowed",
			reason: "management.restrictions.operator_policy_changes.disabled keeps operator policies from being changed here"}
	}
	return nil
}

// vhosts returns the path's virtual host, or else the sorted names of all that the user may see. In that case loadVisibleVHosts must have
// run.
func (r *request) vhosts() []string {
	if name, one := r.path["vhost"]; one {
		return []string{name}
	}
	names := make([]string, 0, len(r.visible))
	for name := range r.visible {
		names = append(names, name)
	}
	slices.Sort(names)
	return names
}

func (r *request) globalParameters() ([]info.Parameter, error) {
	return admin.ListGlobalParameters.All(r.Context(), r.node(), admin.None{})
}

func (r *request) listGlobalParameters() (any, error) {
	all, err := r.globalParameters()
	return list[info.Parameter]{all: all}, err
}

func (r *request) findGlobalParameter() (info.Parameter, bool, error) {
	all, err := r.globalParameters()
	i := slices.IndexFunc(all, func(p info.Parameter) bool { return p.Name == r.path["name"] })
	if err != nil || i < 0 {
		return info.Parameter{}, false, err
	}
	return all[i], true, nil
}

func (r *request) getGlobalParameter() (any, error) {
	p, ok, err := r.findGlobalParameter()
	if err == nil && !ok {
		err = notFound()
	}
	return p, err
}

func (r *request) putGlobalParameter() (any, error) {
	b, err := r.body()
	if err == nil {
		err = b.requireKeys("value")
	}
	if err != nil {
		return nil, err
	}
	_, existed, err := r.findGlobalParameter()
	if err == nil {
		err = r.checkPrecondition(existed, "global parameter", r.path["name"])
	}
	if err != nil {
		return nil, err
	}
	return changed(existed), admin.SetGlobalParameter.Do(r.Context(), r.node(), info.Parameter{Name: r.path["name"], Value: info.JSON(b["value"])})
}

func (r *request) deleteGlobalParameter() (any, error) {
	return done, admin.ClearGlobalParameter.Do(r.Context(), r.node(), admin.ObjectName{Name: r.path["name"]})
}
