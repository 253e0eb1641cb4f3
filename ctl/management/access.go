package management

import (
	"cmp"
	"slices"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/rights"
	"warren/dataplane/door"
)

// This file tells users what their own permissions allow, so that the console can say what it does not show, and leave out the buttons
// that would be refused.

// access is the answer of getAccess. Each field has names of virtual hosts.
type access struct {
	// Listed are the virtual hosts whose objects the user's lists have.
	Listed []string `json:"listed"`
	// Unlisted are those that only count in the user's totals. It is empty without the tag monitoring.
	Unlisted []string `json:"unlisted"`
	// Configurable are those in which the user may declare something.
	Configurable []string `json:"configurable"`
}

func (r *request) getAccess() (any, error) {
	err := r.loadMonitoredVHosts()
	out := access{Listed: []string{}, Unlisted: []string{}, Configurable: []string{}}
	for _, vhost := range slices.Sorted(slices.Values(r.vhosts())) {
		if !r.mayAccessVHost(vhost) {
			out.Unlisted = append(out.Unlisted, vhost)
			continue
		}
		out.Listed = append(out.Listed, vhost)
		if r.principal.MayConfigureSomething(vhost) {
			out.Configurable = append(out.Configurable, vhost)
		}
	}
	return out, err
}

func (r *request) getQueueAccess() (any, error) {
	may := r.permissionsFor(door.KindQueue)
	may["publish"] = r.checkPermission(door.KindExchange, rights.Write, "") == nil // through the default exchange
	return may, nil
}

func (r *request) getExchangeAccess() (any, error) { return r.permissionsFor(door.KindExchange), nil }

// permissionsFor says which permissions the user has for the queue or exchange of the path.
func (r *request) permissionsFor(kind string) map[string]bool {
	may := map[string]bool{}
	for _, permission := range []string{rights.Configure, rights.Write, rights.Read} {
		may[permission] = r.checkPermission(kind, permission, r.path["name"]) == nil
	}
	return may
}

// checkQueuePermission checks the user's permission for a queue in the path's virtual host. It is for handlers that use no AMQP
// connection, which would check that itself.
func (r *request) checkQueuePermission(permission, queue string) error {
	return r.checkPermission(door.KindQueue, permission, queue)
}

// checkBindingPermissions checks the user's permissions for both ends of a binding.
func (r *request) checkBindingPermissions(b info.Binding) error {
	kind := door.KindQueue
	if b.DestinationKind == "exchange" {
		kind = door.KindExchange
	}
	return cmp.Or(r.checkPermission(kind, rights.Write, b.Destination), r.checkPermission(door.KindExchange, rights.Read, b.Source))
}

// checkPermission checks the user's permission for a queue or an exchange in the path's virtual host.
func (r *request) checkPermission(kind, permission, name string) error {
	return r.check(door.PermissionQuery{Kind: kind, VHost: r.path["vhost"], Permission: permission, Name: name})
}

// check refuses, with the missing permission as the detail, unless the user may enter the query's virtual host and has the permission.
func (r *request) check(q door.PermissionQuery) error {
	if err := r.checkEntry(q.VHost); err != nil {
		return err
	}
	if err := r.principal.Check(q); err != nil {
		refused, _ := door.AsError(err)
		return accessRefused(refused.Text)
	}
	return nil
}

// checkEntry refuses a user who has no permissions in a virtual host. Even an administrator may have none.
func (r *request) checkEntry(vhost string) error {
	if !r.principal.MayEnter(vhost) {
		return accessRefused("user '" + r.user.Name + "' has no permissions in vhost '" + vhost + "'")
	}
	return nil
}
