package accounts

import (
	"strings"

	"warren/dataplane/door"
)

// This file lets the broker check a user's permissions after the user's connection has ended. MQTT needs that for a will, which may be
// published much later and by another node, and must be dropped if its user has lost the permission meanwhile.

// Grantor identifies the external service that granted a user's permissions, so that any node can ask it again after the login has ended.
// It contains no secret.
type Grantor struct {
	Service string `json:"service"`
	// Identity is the user's distinguished name for a directory, and the tags for an HTTP service.
	Identity string `json:"identity,omitempty"`
	// Address is the client's IP address, on which access to a virtual host may depend.
	Address string `json:"address,omitempty"`
}

// GrantorOf returns the Grantor of a user whose permissions come from an LDAP directory or an HTTP service, and nil for any other user.
func GrantorOf(user door.User) *Grantor {
	if r, ok := user.Rights.(*serviceRights); ok {
		return &Grantor{r.askedService.name, r.identity, user.Address}
	}
	return nil
}

// UnrevokedRights returns rights that allow everything which the service does not explicitly refuse now. Use them only to recheck a permission
// that the service has granted before, because they allow everything if the service cannot be asked.
func (c *Checker) UnrevokedRights(by Grantor, name string) door.Rights {
	switch s := c.serviceOf(by.Service).(type) {
	case *httpBackend:
		return remaining{s.rights(name, strings.Fields(by.Identity))}
	case *directory:
		if !s.cfg.OtherBind.AsUser() { // binding as the user would need the user's password
			return remaining{s.rights(directoryUser{name: name, dn: by.Identity, queries: s.cfg.OtherBind})}
		}
	}
	return remaining{}
}

// remaining is the result of UnrevokedRights. of is nil if the service cannot be asked without the user's password or token.
type remaining struct{ of *serviceRights }

// Allows implements door.Rights.
func (r remaining) Allows(q door.PermissionQuery) bool {
	if r.of == nil || r.of.askedService.watch.hangs() {
		return true
	}
	allowed, err := r.of.ask(q)
	return allowed || err != nil
}
